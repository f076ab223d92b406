//! The engine: everything between a request for a run and its stored verdict.
//!
//! ```text
//! flags, harness.yaml, scenario, campaign, stored run ──► RunRequest ──► PreparedRun ──► RunEnd
//!                                                            ▲ Series::next               │ Series::record
//!                                                            └─────────── Pool ◄──────────┘
//! ```
//!
//! - A [`RunRequest`](request::RunRequest) describes one run, and [`run::PreparedRun`] validates and makes it.
//! - A [`checkout`] that a request names is resolved and built once. Later runs know only its [`builds`].
//!   Likewise, a product's [`image`] is pinned to its digest once.
//! - A [`Pool`](pool::Pool) makes the runs of a series side by side: a [`campaign`], the [`tries`] of
//!   a scenario or of a [`recorded`] run, a search for a smaller run ([`shrink`]), or one for defects ([`explore`]).
//! - A [`sweep`] makes a run for each crash point, on saved clusters in one lab.
//! - [`options`] declares and validates what a run takes, [`lab`] provides its nodes, and [`results`] finds and groups stored runs.
//! - The engine parses no command line and prints nothing. Results are values, and progress goes to the [`observer`].
//!
//! # The order of the modules
//!
//! A module imports only those that come before it in this table, row by row and from left to right. So there are no
//! cycles, and a reader who follows this order meets nothing unknown. A test in `cli/tests/suite/layout.rs` reads the
//! table and enforces it.
//!
//! | subject | modules |
//! | --- | --- |
//! | what all others use | `failure`, `observer`, `paths`, `builds`, `changed_lines`, `paired`, `steps`, `elevate`, `secrets` |
//! | what a run is to do | `lab`, `options`, `request`, `image`, `checkout` |
//! | stored results, and the formats of files | `results`, `schema`, `system_file` |
//! | one run | `run`, `effects`, `registry` |
//! | many runs | `pool`, `recorded`, `tries`, `matrix`, `shrink`, `sweep` |
//! | campaigns | `stored_campaign`, `explore`, `campaign`, `export` |
//! | one check on a cluster that stays up | `ask` |
//! | released functions that the engine itself no longer calls | `source` |
//! | what only the harness's own crates use | `internal` |

#[doc(hidden)]
pub mod ask;
pub mod builds;
pub mod campaign;
mod changed_lines;
pub mod checkout;
pub mod effects;
pub mod elevate;
pub mod explore;
pub mod export;
pub mod failure;
pub mod image;
#[doc(hidden)]
pub mod internal;
pub mod lab;
pub mod matrix;
pub mod observer;
pub mod options;
mod paired;
mod paths;
pub mod pool;
pub mod recorded;
pub mod registry;
pub mod request;
pub mod results;
pub mod run;
pub mod schema;
mod secrets;
pub mod shrink;
pub mod source;
mod steps;
mod stored_campaign;
pub mod sweep;
pub mod system_file;
pub mod tries;

/// The commit that this was built from, with `-dirty` if there were changes.
pub const GIT_COMMIT: Option<&str> = option_env!("HARNESS_GIT_COMMIT");
