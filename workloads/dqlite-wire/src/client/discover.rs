//! Connecting to a node, and leader discovery.
//!
//! Discovery sends LEADER to each seed in turn, connects to the returned address, and keeps the connection
//! only if that node names itself as leader. The result may be stale: a partitioned leader names itself for
//! up to an election timeout (3 s by default).
//!
//! Each seed is tried once, with its own timeout, so that a dead one cannot use up the deadline. The error
//! lists the result of every attempt.

use std::error::Error as _;
use std::fmt;
use std::future::Future;
use std::io;
use std::time::Duration;

use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout_at;

use super::calls::NodeAddress;
use super::connection::{Connection, ConnectionLimits};
use super::deadline::Deadline;
use super::error::{ClientError, NotSentCause};

/// The default timeout of one attempt.
pub const DEFAULT_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Opens streams to nodes: over TCP, through a tunnel, to a server in the same process.
pub trait Connector: Sync {
    /// The stream.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send;

    /// Connects to the node that has this address in the cluster's configuration.
    fn connect(&self, address: &str) -> impl Future<Output = io::Result<Self::Stream>> + Send;
}

impl<C: Connector> Connector for &C {
    type Stream = C::Stream;

    fn connect(&self, address: &str) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        C::connect(self, address)
    }
}

/// Connects over TCP with `TCP_NODELAY`.
#[derive(Debug, Clone, Copy, Default)]
pub struct TcpConnector;

impl Connector for TcpConnector {
    type Stream = TcpStream;

    async fn connect(&self, address: &str) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

/// Connects to one node and sends the handshake.
pub async fn connect<C: Connector>(
    connector: &C,
    address: &str,
    limits: ConnectionLimits,
    deadline: impl Into<Deadline>,
) -> Result<Connection<C::Stream>, ClientError> {
    let deadline = deadline.into();
    match timeout_at(deadline.instant(), connector.connect(address)).await {
        Ok(Ok(stream)) => Connection::handshake_with(stream, limits, deadline).await,
        Ok(Err(source)) => {
            let address = address.to_owned();
            Err(ClientError::NotSent(NotSentCause::Connect {
                address,
                source,
            }))
        }
        Err(_) => Err(ClientError::NotSent(NotSentCause::ConnectTimeout)),
    }
}

/// Options for leader discovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiscoverOptions {
    /// Timeout for connecting to one node and querying it.
    pub attempt_timeout: Duration,
    /// Limits of the connection.
    pub limits: ConnectionLimits,
}

impl Default for DiscoverOptions {
    fn default() -> Self {
        Self {
            attempt_timeout: DEFAULT_ATTEMPT_TIMEOUT,
            limits: ConnectionLimits::default(),
        }
    }
}

/// A connection to a node that reports itself as leader.
#[derive(Debug)]
pub struct LeaderConnection<S> {
    /// The connection; no database is open on it.
    pub connection: Connection<S>,
    /// The node.
    pub node: NodeAddress,
}

/// One failed discovery attempt.
#[derive(Debug)]
pub struct DiscoveryAttempt {
    /// The address that was tried.
    pub address: String,
    /// Why the attempt failed.
    pub cause: AttemptError,
}

/// The released name of [`DiscoveryAttempt`].
pub use self::DiscoveryAttempt as Attempt;

/// Why an attempt did not find the leader.
#[derive(Debug, Error)]
pub enum AttemptError {
    /// Connecting or the LEADER request failed.
    #[error("the leader request failed")]
    Unreachable(#[source] ClientError),
    /// It knows no leader.
    #[error("it knows no leader")]
    NoLeader,
    /// Another node named this one as leader, but this one names a different address.
    #[error("it was named as the leader but names {0}")]
    NotItself(String),
    /// The deadline expired before the attempt.
    #[error("the deadline expired before the attempt")]
    DeadlineOver,
}

/// No node reported itself as leader.
#[derive(Debug, Error)]
pub struct DiscoverError {
    /// All attempts, in order.
    pub attempts: Vec<DiscoveryAttempt>,
}

impl fmt::Display for DiscoverError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("no node reports itself as leader")?;
        for (index, DiscoveryAttempt { address, cause }) in self.attempts.iter().enumerate() {
            let separator = if index == 0 { ": " } else { ", " };
            write!(formatter, "{separator}{address}: {cause}")?;
            // There are several sources, so the error chain cannot carry them.
            let mut source = cause.source();
            while let Some(error) = source {
                write!(formatter, ": {error}")?;
                source = error.source();
            }
        }
        Ok(())
    }
}

/// Finds the leader by asking the seeds in turn, once each.
pub async fn connect_leader<C: Connector>(
    connector: &C,
    seeds: &[impl AsRef<str>],
    options: DiscoverOptions,
    deadline: impl Into<Deadline>,
) -> Result<LeaderConnection<C::Stream>, DiscoverError> {
    let deadline = deadline.into();
    let mut attempts = Vec::new();
    for seed in seeds {
        let mut address = seed.as_ref().to_owned();
        let mut named = false;
        // The seed, and then the node that it names.
        for _ in 0..2 {
            let cause = match query_leader(connector, &address, options, deadline).await {
                Ok((connection, Some(node))) if node.address == address => {
                    return Ok(LeaderConnection { connection, node });
                }
                Ok((_, Some(node))) if !named => {
                    named = true;
                    address = node.address;
                    continue;
                }
                Ok((_, Some(node))) => AttemptError::NotItself(node.address),
                Ok((_, None)) => AttemptError::NoLeader,
                Err(missed) => missed,
            };
            attempts.push(DiscoveryAttempt { address, cause });
            break;
        }
    }
    Err(DiscoverError { attempts })
}

/// Connects to a node and sends LEADER.
async fn query_leader<C: Connector>(
    connector: &C,
    address: &str,
    options: DiscoverOptions,
    deadline: Deadline,
) -> Result<(Connection<C::Stream>, Option<NodeAddress>), AttemptError> {
    if deadline.is_over() {
        return Err(AttemptError::DeadlineOver);
    }
    let deadline = deadline.within(options.attempt_timeout);
    let mut connection = connect(connector, address, options.limits, deadline)
        .await
        .map_err(AttemptError::Unreachable)?;
    let leader = connection
        .leader(deadline)
        .await
        .map_err(AttemptError::Unreachable)?;
    Ok((connection, leader))
}
