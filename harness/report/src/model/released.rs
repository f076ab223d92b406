//! What the renderers need of a run's record. They take only a [`Model`](super::Model), which is released and has the
//! record as text, so this module converts it.

use harness_core::meta::{
    observed::Observed,
    record::{self, RunSettings},
};

use super::rest::RunDetails;
use crate::text;

/// Longest record that is shown, in characters.
const RECORD_CHARS: usize = 2_000;

pub(crate) struct ShownRecord {
    pub observed: Observed,
    /// The consistency model that the product promised.
    pub promised_model: Option<String>,
    /// The record without its samples, which are plotted. `None` if the run has no record.
    pub options: Option<String>,
}

impl RunDetails {
    pub(crate) fn record(&self) -> ShownRecord {
        let meta = record::from_text(&self.workload_options);
        let observed = Observed::of_run(&meta);
        let promise = RunSettings::of(&meta).promise;
        let options = record::without_samples(meta);
        ShownRecord {
            observed,
            promised_model: promise.and_then(|promise| promise.model),
            options: (!options.is_null()).then(|| text::value(&options, RECORD_CHARS)),
        }
    }
}
