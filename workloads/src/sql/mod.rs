//! SQL over dqlite's wire protocol, for every system that embeds dqlite.
//!
//! A system supplies a [`LeaderConnector`], a workload its statements, and [`SqlClients`] turns errors into
//! outcomes.

mod client;
pub mod session;

pub use client::{DATABASE, LeaderConnector, SqlClients, prepare};
pub use session::Stream;
