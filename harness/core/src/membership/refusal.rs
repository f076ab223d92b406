//! The kinds of errors that decide how a join or remove is judged.
//!
//! A history stores a kind as a word. Clients write, and checkers read, these words through the types here.

use crate::{
    event::{ANSWERED_ERROR, OpError},
    history::{Operation, Outcome},
    named::words,
};

words! {
    /// Why the system gave no answer to a change. Such an error is not a refusal by the system.
    NoAnswer {
        /// The workload may not make this change.
        NotAllowed = "not-allowed",
        /// No certain member responded.
        NoMember = "no-member",
        /// The node could not be made ready to join.
        NotReady = "not-ready",
        /// The node has the data of an earlier membership.
        NotWiped = "not-wiped",
        /// A step before the request failed.
        NotBegun = "not-begun",
        /// The request or the answer is malformed, or the node is already a member.
        Nonsense = "nonsense",
        /// The process that was to get the request does not listen.
        NotRunning = "not-running",
        NotSent = "not-sent",
        ConnectionLost = "connection-lost",
        Timeout = "timeout",
        /// A signal ended the product's command.
        Killed = "killed",
    }
}

words! {
    /// Refusals by the system that decide what follows.
    Refusal {
        /// The system does not know the member that is to be removed.
        NotFound = "not-found",
        /// The member leads, and a forced removal would not make it hand over.
        Leads = "leads",
    }
}

/// The kind of the error for a node that raft's configuration does not have.
pub const NOT_A_MEMBER: &str = "not-a-member";

impl Refusal {
    pub fn of(error: Option<&OpError>) -> Option<Self> {
        Self::from_word(&error?.kind)
    }

    /// Whether a removal failed because the member is not listed. Raft alone has a word of its own for that.
    pub fn is_unlisted(error: Option<&OpError>) -> bool {
        Self::of(error) == Some(Self::NotFound) || error.is_some_and(|it| it.kind == NOT_A_MEMBER)
    }
}

/// Whether the system itself answered the operation with an error.
pub fn is_refused(operation: &Operation) -> bool {
    let kind = operation.error.as_ref().map_or("", |error| &error.kind);
    match operation.outcome {
        Outcome::Ok => false,
        Outcome::Fail => NoAnswer::from_word(kind).is_none(),
        Outcome::Info => kind == ANSWERED_ERROR,
    }
}
