//! The engine: everything between a request for a run and its stored verdict.
//!
//! ```text
//! flags, harness.yaml, scenario, campaign, stored run ──► RunRequest ──► PreparedRun ──► RunEnd
//!                                                            ▲ Series::next               │ Series::record
//!                                                            └─────────── Pool ◄──────────┘
//! ```
//!
//! - A [`RunRequest`](request::RunRequest) describes one run, and [`run::PreparedRun`] validates and makes it.
//! - A [`Pool`](pool::Pool) makes the runs of a [`Series`](pool::Series) side by side: a [`campaign`], the [`tries`] of
//!   a scenario or of a [`recorded`] run, a search for a smaller run ([`shrink`]), or one for defects ([`explore`]).
//! - A [`sweep`] makes a run for each crash point, on saved clusters in one lab.
//! - [`options`] declares and validates what a run takes, [`lab`] provides its nodes, and [`results`] finds and groups stored runs.
//! - The engine parses no command line and prints nothing. Results are values, and progress goes to the [`observer`].

pub mod campaign;
pub mod effects;
pub mod elevate;
pub mod explore;
pub mod export;
pub mod failure;
pub mod lab;
pub mod matrix;
pub mod observer;
pub mod options;
mod paired;
pub mod pool;
pub mod recorded;
pub mod registry;
pub mod request;
pub mod results;
pub mod run;
pub mod schema;
pub mod shrink;
pub mod source;
pub mod sweep;
pub mod system_file;
pub mod tries;

/// The commit that this was built from, with `-dirty` if there were changes.
pub const GIT_COMMIT: Option<&str> = option_env!("HARNESS_GIT_COMMIT");
