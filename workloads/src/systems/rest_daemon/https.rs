//! The REST interface on a daemon's HTTPS port, as another node reaches it.

use std::{io, net::SocketAddr, time::Duration};

use harness_lab::{Address, Node};
use hyper::{Method, StatusCode, body::Bytes};

use super::{
    Product, RestDaemon,
    rest::{self, RestError},
    tls::{Credentials, TlsClient},
};
use crate::systems::{
    certificate::KeyPair,
    http::{self, HttpError},
};

/// The certificate that the caller presents.
#[derive(Clone, Copy)]
pub(crate) enum Identity<'a> {
    /// That of the daemon on the caller's node.
    OfNode,
    Other(&'a KeyPair),
}

pub(crate) struct HttpsRequest<'a> {
    pub from: &'a Node,
    pub identity: Identity<'a>,
    pub to: &'a Node,
    pub address: SocketAddr,
    /// The file in the state folder of `to` that has the certificate which the listener must present.
    pub presents: &'a str,
    pub method: &'a Method,
    pub path: &'a str,
    pub body: &'a [u8],
}

impl<P: Product> RestDaemon<P> {
    pub(crate) async fn https(
        &self,
        request: HttpsRequest<'_>,
        timeout: Duration,
    ) -> Result<(StatusCode, Bytes), RestError> {
        let spec = http::HttpRequest {
            method: request.method,
            path: request.path,
            host: &request.address.to_string(),
            body: request.body,
            answer_limit_bytes: rest::ANSWER_LIMIT_BYTES,
            precondition: None,
        };
        let exchange = async {
            let address = Address::Tcp(request.address);
            let plain = request.from.transport.connect(&address, timeout).await;
            let plain = plain.map_err(HttpError::Connect)?;
            let client = self.client_for(&request).await.map_err(http::cut)?;
            let stream = client.connect(plain).await.map_err(http::cut)?;
            http::exchange(stream, spec, &http::Headers::new()).await
        };
        let answer = tokio::time::timeout(timeout, exchange).await;
        let response = answer.map_err(|_| HttpError::TimedOut(timeout))??;
        Ok((response.status(), response.into_body()))
    }

    async fn client_for(&self, request: &HttpsRequest<'_>) -> io::Result<TlsClient> {
        let (certificate, key) = match request.identity {
            Identity::OfNode => (
                self.pem(request.from, "server.crt").await?,
                self.pem(request.from, "server.key").await?,
            ),
            Identity::Other(pair) => (pair.certificate.clone().into(), pair.key.clone().into()),
        };
        TlsClient::new(Credentials {
            certificate,
            key,
            peer: self.pem(request.to, request.presents).await?,
        })
    }
}
