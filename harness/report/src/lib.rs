//! Renders a loaded run as an HTML page, a pull request summary, JUnit XML and the terminal summary.
//!
//! All values are computed once, into a [`Model`]. The page, [`summary`], [`junit`], [`terminal`] and
//! [`json`] only format it, so they cannot disagree. The crate uses no files, clock or network: the same run
//! gives the same bytes.
//!
//! A failure here never changes a verdict. A plot that cannot be drawn is replaced by a message.
//!
//! ```no_run
//! # fn show(input: &harness_report::ReportInput<'_>) -> Result<(), harness_report::RenderError> {
//! let model = harness_report::Model::new(input);
//! let page = harness_report::html::render(&model)?;
//! let lines = harness_report::terminal::render(&model, harness_report::terminal::Style { colour: false, width: 100 });
//! # Ok(()) }
//! ```

pub mod campaign;
pub mod glossary;
pub mod html;
#[doc(hidden)]
pub mod internal;
pub mod json;
pub mod junit;
mod markdown;
pub mod model;
pub mod number;
pub mod plot;
pub mod runs;
pub mod summary;
pub mod sweep;
pub mod terminal;
pub mod text;
pub mod wall;

pub use harness_core::signature;
pub use model::{Model, ReportInput, RunFile, headline::HISTORY_FILE};

use thiserror::Error;

/// Why a report could not be written. The verdict is not affected.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RenderError {
    #[error("fill in the page's template")]
    Template(#[from] askama::Error),
    #[error("encode the page's data")]
    Data(#[from] serde_json::Error),
    #[error("encode junit.xml")]
    Junit(#[from] quick_junit::SerializeError),
}
