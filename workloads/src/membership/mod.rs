//! Clients of the workload `membership`, on any system that offers [`Membership`]: joins, removes, lists and
//! probes, and the system's own clients for data.
//!
//! Contract:
//! - clients consult the [`MemberTracker`] first: they never wipe a certain member, and send requests for the cluster
//!   only to certain members;
//! - a node stops being a certain member before its remove is sent, and becomes one only after an `ok` join.
//!   A response from a node that was concurrently being removed is `info` with kind `member-left`, because
//!   the node may have become a cluster of its own;
//! - an operation that the harness refuses before sending anything is `fail`, with a kind from [`NoAnswer`].
//!
//! [`group`] tracks the members, [`barrier`] synchronizes parallel joins, [`client`] runs the operations, and
//! the [`Operator`] the procedures.

use sha2::{Digest, Sha256};

pub mod barrier;
pub mod client;
pub(crate) mod code;
pub mod group;

pub use crate::procedures::Operator;
pub use client::MembershipClients;
pub use group::MemberTracker;

#[cfg(doc)]
use {harness_capabilities::Membership, harness_core::membership::refusal::NoAnswer};

/// Hexadecimal digits of a token's digest.
const DIGEST_DIGITS: usize = 16;

/// Identifies a token in a history: the first 16 hexadecimal digits of its SHA-256.
pub fn digest(token: &str) -> String {
    format!("{:x}", Sha256::digest(token))[..DIGEST_DIGITS].to_owned()
}

#[cfg(test)]
mod tests {
    #[test]
    fn digest_is_a_sha256_prefix() {
        // printf abc | sha256sum
        assert_eq!(super::digest("abc"), "ba7816bf8f01cfea");
    }
}
