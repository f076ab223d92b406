//! Connects to a server: by Unix socket, or by TLS with a client certificate and a pinned server certificate.
//!
//! No request is sent before the fingerprint is verified. LXD and Incus use self-signed certificates.
//!
//! TLS is OpenSSL's, which is linked already through ssh2, and reads every form of key that LXD and Incus
//! write.

use std::{fmt, path::PathBuf, pin::Pin};

use openssl::{
    hash::MessageDigest,
    ssl::{Ssl, SslConnector, SslFiletype, SslMethod, SslVerifyMode, SslVersion},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, UnixStream},
};
use tokio_openssl::SslStream;

use super::{Https, Remote, ServerError};

/// A connection, whatever carries it.
pub(super) trait ServerStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> ServerStream for T {}

/// Connects. The caller bounds the time.
pub(super) async fn connect(remote: &Remote) -> Result<Box<dyn ServerStream>, ServerError> {
    let failed = |source| ServerError::Connect {
        server: remote.to_string(),
        source,
    };
    match remote {
        Remote::Unix(path) => {
            let stream = UnixStream::connect(path).await.map_err(failed)?;
            Ok(Box::new(stream))
        }
        Remote::Https(https) => {
            let stream = TcpStream::connect((https.host.as_str(), https.port))
                .await
                .map_err(failed)?;
            stream.set_nodelay(true).map_err(failed)?;
            let mut stream = SslStream::new(session(remote, https)?, stream)
                .map_err(|error| tls(remote, &error))?;
            Pin::new(&mut stream)
                .connect()
                .await
                .map_err(|error| tls(remote, &error))?;
            check_certificate(remote, https, stream.ssl())?;
            Ok(Box::new(stream))
        }
    }
}

fn tls(remote: &Remote, error: &dyn fmt::Display) -> ServerError {
    ServerError::Tls {
        server: remote.to_string(),
        detail: error.to_string(),
    }
}

/// A TLS session that is not connected yet, with our certificate.
fn session(remote: &Remote, https: &Https) -> Result<Ssl, ServerError> {
    let unusable =
        |path: &PathBuf, error: openssl::error::ErrorStack| ServerError::ClientCertificate {
            path: path.clone(),
            detail: error.to_string(),
        };
    let mut builder =
        SslConnector::builder(SslMethod::tls_client()).map_err(|error| tls(remote, &error))?;
    builder
        .set_min_proto_version(Some(SslVersion::TLS1_2))
        .map_err(|error| tls(remote, &error))?;
    builder
        .set_certificate_chain_file(&https.certificate)
        .map_err(|error| unusable(&https.certificate, error))?;
    builder
        .set_private_key_file(&https.key, SslFiletype::PEM)
        .and_then(|()| builder.check_private_key())
        .map_err(|error| unusable(&https.key, error))?;
    // There is no CA; the fingerprint is checked after the handshake.
    builder.set_verify(SslVerifyMode::NONE);
    let mut configuration = builder
        .build()
        .configure()
        .map_err(|error| tls(remote, &error))?;
    configuration.set_verify_hostname(false);
    configuration
        .into_ssl(&https.host)
        .map_err(|error| tls(remote, &error))
}

fn check_certificate(
    remote: &Remote,
    https: &Https,
    session: &openssl::ssl::SslRef,
) -> Result<(), ServerError> {
    let certificate = session
        .peer_certificate()
        .ok_or_else(|| tls(remote, &"it showed no certificate"))?;
    let digest = certificate
        .digest(MessageDigest::sha256())
        .map_err(|error| tls(remote, &error))?;
    let found: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    if found == https.fingerprint {
        return Ok(());
    }
    Err(ServerError::Fingerprint {
        server: remote.to_string(),
        found,
        expected: https.fingerprint.clone(),
    })
}
