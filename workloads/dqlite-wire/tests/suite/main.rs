//! The tests of the codec, as one program.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

#[cfg(feature = "client")]
mod client;
mod golden;
mod properties;
mod raft;
