//! The transport on a real sshd, and the providers on real containers.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

mod conformance;
#[path = "../../agent/tests/leftovers/mod.rs"]
mod leftovers;
mod provider_lxc;
mod provider_lxd;
mod same_lab;
mod software;
mod ssh;
