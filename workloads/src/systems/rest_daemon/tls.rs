//! TLS from a node, with the certificates in its state folder.
//!
//! The files are read for each connection, because a join, a removal or a wipe replaces them. They are parsed only
//! when they have changed: that costs more than the handshake, and clients without a leader connect many times.

use std::{
    collections::HashMap,
    io,
    pin::Pin,
    sync::{Arc, Mutex},
};

use harness_core::sync::Lock;
use openssl::{
    pkey::PKey,
    ssl::{Ssl, SslContext, SslMethod, SslVerifyMode, SslVersion},
    x509::X509,
};
use tokio_openssl::SslStream;

use crate::sql::SqlStream;

/// The curves for the key exchange, the cheapest first. A machine's OpenSSL may be set to prefer P-384, which costs the
/// controller milliseconds for each connection.
const CURVES: &str = "P-256:X25519:P-384:P-521";

/// A node's files, in PEM.
#[derive(PartialEq, Eq)]
pub(super) struct Credentials {
    pub certificate: Vec<u8>,
    pub key: Vec<u8>,
    /// The certificate that the peer must present.
    pub peer: Vec<u8>,
}

pub(super) struct TlsClient {
    credentials: Credentials,
    context: SslContext,
    peer_der: Vec<u8>,
}

impl TlsClient {
    pub(super) fn new(credentials: Credentials) -> io::Result<Self> {
        let mut context = SslContext::builder(SslMethod::tls_client())?;
        context.set_min_proto_version(Some(SslVersion::TLS1_3))?;
        context.set_groups_list(CURVES)?;
        let certificate = X509::from_pem(&credentials.certificate)?;
        context.set_certificate(&certificate)?;
        let key = PKey::private_key_from_pem(&credentials.key)?;
        context.set_private_key(&key)?;
        // The certificate is self-signed; `connect` compares it with the expected one before data is sent.
        context.set_verify(SslVerifyMode::NONE);
        Ok(Self {
            context: context.build(),
            peer_der: X509::from_pem(&credentials.peer)?.to_der()?,
            credentials,
        })
    }

    pub(super) async fn connect(&self, stream: SqlStream) -> io::Result<SslStream<SqlStream>> {
        let mut stream = SslStream::new(Ssl::new(&self.context)?, stream)?;
        let connected = Pin::new(&mut stream).connect().await;
        connected.map_err(io::Error::other)?;
        let shown = stream.ssl().peer_certificate();
        if shown.map(|shown| shown.to_der()).transpose()?.as_ref() != Some(&self.peer_der) {
            return Err(io::Error::other(
                "the peer did not present the expected certificate",
            ));
        }
        Ok(stream)
    }
}

/// The latest client of each node, by its ordinal.
#[derive(Default)]
pub(super) struct TlsClients(Mutex<HashMap<usize, Arc<TlsClient>>>);

impl TlsClients {
    pub(super) fn of(&self, node: usize, credentials: Credentials) -> io::Result<Arc<TlsClient>> {
        let mut known = self.0.locked();
        if let Some(client) = known.get(&node).filter(|it| it.credentials == credentials) {
            return Ok(Arc::clone(client));
        }
        let client = Arc::new(TlsClient::new(credentials)?);
        known.insert(node, Arc::clone(&client));
        Ok(client)
    }
}
