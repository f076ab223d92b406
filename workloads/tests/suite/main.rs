//! The tests of systems and workloads, as one program.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

#[cfg(feature = "live")]
mod live;
mod membership_client;
mod membership_generator;
mod replicas;
