//! The types that all parts of the harness share: operations and events, histories,
//! generators, faults, verdicts, and the files of a run.
//!
//! This crate is pure: it takes values and returns values, and never sees tokio, ssh2, the
//! file system or a clock. That is why everything here can be tested with tables and properties, and
//! why a stored run can be judged again.
//!
//! Without its default feature `model` only [`frame`] is left, the protocol between controller and agent: the
//! agent is built that way, so that a change elsewhere in this crate does not rebuild it.

#[cfg(feature = "model")]
pub mod campaign;
#[cfg(feature = "model")]
pub mod compact;
#[cfg(feature = "model")]
mod digits;
#[cfg(feature = "model")]
pub mod event;
#[cfg(feature = "model")]
pub mod exit;
#[cfg(feature = "model")]
pub mod facts;
#[cfg(feature = "model")]
pub mod fast;
#[cfg(feature = "model")]
pub mod fault;
#[cfg(feature = "model")]
pub mod format;
pub mod frame;
#[cfg(feature = "model")]
pub mod generator;
#[cfg(feature = "model")]
pub mod history;
#[cfg(feature = "model")]
pub mod holdings;
#[cfg(feature = "model")]
mod huge;
#[cfg(feature = "model")]
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "model")]
pub mod lazy;
pub mod length;
#[cfg(feature = "model")]
mod line;
#[cfg(feature = "model")]
pub mod log;
#[cfg(feature = "model")]
pub mod membership;
#[cfg(feature = "model")]
pub mod meta;
#[cfg(feature = "model")]
mod named;
#[cfg(feature = "model")]
pub mod operation;
#[cfg(feature = "model")]
pub mod order;
#[cfg(feature = "model")]
mod pieces;
#[cfg(feature = "model")]
pub mod rate;
#[cfg(feature = "model")]
pub mod registered;
#[cfg(feature = "model")]
pub mod replica;
#[cfg(feature = "model")]
pub mod seed;
#[cfg(feature = "model")]
pub mod signature;
#[cfg(feature = "model")]
pub mod suggest;
#[cfg(feature = "model")]
pub mod sweep;
pub mod sync;
#[cfg(feature = "model")]
pub mod text;
#[cfg(feature = "model")]
pub mod trigger;
#[cfg(feature = "model")]
pub mod verdict;
#[cfg(feature = "model")]
pub mod view;
#[cfg(feature = "model")]
pub mod warning;
