//! What procedures read from a daemon, alike for all products.

use std::{collections::BTreeSet, io, pin::Pin, time::Duration};

use harness_capabilities::ChangeError;
use harness_lab::{Address, Node, remedy::chain};
use openssl::{
    ssl::{Ssl, SslContext, SslMethod},
    x509::X509,
};
use tokio_openssl::SslStream;

use super::{Product, RestDaemon};
use crate::systems::{
    certificate::fingerprint,
    procedures::{dumped_elements, unreadable},
};

impl<P: Product> RestDaemon<P> {
    pub(crate) async fn own_elements(
        &self,
        node: &Node,
        limit: Duration,
    ) -> Result<BTreeSet<i64>, ChangeError> {
        let own = self.own_dqlite(node, limit).await;
        dumped_elements(own.map_err(|error| unreadable(chain(&error)))?, limit).await
    }

    /// The fingerprint of the certificate that the node presents, and of the one in its file if they differ.
    pub(crate) async fn own_certificate(
        &self,
        node: &Node,
        limit: Duration,
    ) -> Result<String, ChangeError> {
        let read = async {
            let address = Address::Tcp(self.socket(node));
            let plain = node
                .transport
                .connect(&address, limit)
                .await
                .map_err(io::Error::other)?;
            let context = SslContext::builder(SslMethod::tls_client())?.build();
            let mut stream = SslStream::new(Ssl::new(&context)?, plain)?;
            Pin::new(&mut stream)
                .connect()
                .await
                .map_err(io::Error::other)?;
            let served = stream.ssl().peer_certificate();
            let served = fingerprint(
                &served.ok_or_else(|| io::Error::other("it presents no certificate"))?,
            )?;
            let stored = fingerprint(&X509::from_pem(&self.pem(node, "cluster.crt").await?)?)?;
            io::Result::Ok(match served == stored {
                true => served,
                false => format!("{served} in memory and {stored} on disk"),
            })
        };
        tokio::time::timeout(limit, read)
            .await
            .map_err(unreadable)?
            .map_err(unreadable)
    }
}
