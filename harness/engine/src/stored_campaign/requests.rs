//! Turns a configuration of a campaign into the request for one of its runs.

use std::{collections::BTreeMap, path::Path};

use harness_core::{campaign::Configuration, seed::Seed};

use crate::request::RunRequest;

/// The keys of a search's `--workload` and `--rate`. Its options `workload` and `rate` are those of the survey and the episodes.
pub(crate) const GIVEN_WORKLOAD: &str = "given-workload";
pub(crate) const GIVEN_RATE: &str = "given-rate";

/// The options that name files, the lab among them.
pub fn files(configuration: &Configuration, lab: Option<&Path>) -> BTreeMap<String, String> {
    let lab = lab.filter(|_| !configuration.simulated);
    let mut files = configuration.files.clone();
    files.extend(lab.map(|path| ("lab".to_owned(), path.display().to_string())));
    files
}

/// The request for a run with this seed. Its files have absolute paths, so it works in any folder.
pub fn request(configuration: &Configuration, seed: u64, lab: Option<&Path>) -> RunRequest {
    let options = configuration
        .options
        .clone()
        .into_iter()
        .filter(|(name, _)| name != GIVEN_WORKLOAD && name != GIVEN_RATE)
        .chain(files(configuration, lab));
    let request = RunRequest {
        options: options.map(|(name, text)| (name, text.into())).collect(),
        in_pool: true,
        ..RunRequest::default()
    };
    request.with("seed", Seed(seed).to_string())
}
