//! The random search: the runs that an exploration draws after its survey.
//!
//! ```text
//! vocabulary ──► draw ──► episode ──► run ──► feedback ──► knowledge ──► draw …
//! ```
//!
//! Besides episodes, there are plays and runs of lanes, which `draw_play` draws. All consist of the
//! same `request`s, and `writer` makes a scenario of each.
//!
//! 1. The drawn runs know no defect. Functions, log lines, files and states come from the search's own runs, and known
//!    signatures only decide which findings are not shrunk.
//! 2. An episode does only what an operator may do, and is an ordinary run with all checkers.
//!
//! The feedback follows Mallory (arXiv 2305.02601), but on a program that is not instrumented.

#[cfg(test)]
mod data_tests;
pub mod draw;
pub mod draw_play;
pub mod episode;
pub mod feedback;
pub mod knowledge;
pub mod load_functions;
#[cfg(test)]
mod pinned_tests;
pub mod play;
pub mod request;
#[cfg(test)]
mod special_tests;
#[cfg(test)]
pub mod tests;
mod weights;
pub mod writer;
