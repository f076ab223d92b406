//! An asynchronous client over any byte stream, whose errors show whether a request may have taken effect.
//!
//! Contract:
//!
//! 1. One request is in flight on a connection; every call has a [`Deadline`] and returns by it.
//! 2. After a timeout, an I/O error, an answer that cannot be read, or a call whose future was
//!    dropped, the connection is *poisoned*: every later call is [`ClientError::NotSent`]. Its stream
//!    position is unknown, and a late response would be mistaken for that of the next request.
//! 3. An error is [`ClientError::NotSent`] (no byte was written), [`ClientError::Rejected`] (the server
//!    returned a failure, which [`crate::outcome`] classifies), or [`ClientError::Lost`] (bytes were written
//!    and no response arrived).
//! 4. Nothing is retried: only the caller knows which requests are safe to repeat.
//!
//! | module | subject |
//! | --- | --- |
//! | [`connection`] | sending, receiving, poisoning |
//! | `calls` | one method per request type |
//! | [`transaction`] | BEGIN, COMMIT, ROLLBACK, and the failure of each |
//! | [`discover`] | connecting, and finding the leader |
//! | [`deadline`], [`error`] | deadlines and errors |

mod calls;
pub mod connection;
pub mod deadline;
pub mod discover;
pub mod error;
pub mod transaction;

pub use calls::{ExecResult, NodeAddress, NodeMetadata, ResultSet, Statement};
pub use connection::{Connection, ConnectionLimits};

/// The released name of [`ConnectionLimits`].
pub use self::ConnectionLimits as Limits;

pub use deadline::Deadline;
pub use discover::{
    AttemptError, Connector, DiscoverError, DiscoverOptions, DiscoveryAttempt, LeaderConnection,
    TcpConnector, connect, connect_leader,
};

/// The released name of [`DiscoveryAttempt`].
pub use self::DiscoveryAttempt as Attempt;

pub use error::{ClientError, LostCause, NotSentCause};
pub use transaction::{
    BeginMode, StepResult, Transaction, TransactionError, TransactionPhase, TransactionStep,
};
