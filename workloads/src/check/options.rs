//! The options that a file from a checkout may not set.
//!
//! A check or a file of notes comes with the code under test, as in a stranger's pull request. It may do anything to nodes
//! that the harness has made. It may not choose other machines, allow writes to them, or reach the user's own machine.

use super::situation::Circumstances;
use crate::{api::writes::API_WRITES, systems::from_file::format::IMAGE};

const OF_USER: [&str; 16] = [
    // Which machines are used, and what may happen to them.
    "lab",
    "provider",
    "agent-heals-after",
    API_WRITES,
    // What is read, built or run on the user's machine, or written to it.
    "system",
    "source",
    "checks",
    "scenario",
    "variant",
    "with-file",
    "upgrade-from",
    "build-command",
    "build-packages",
    "client-at",
    "results",
    IMAGE,
];

/// Refuses an option that only the user may give. The error has a remedy.
pub fn refuse_those_of_user<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<(), String> {
    match names.into_iter().find(|name| OF_USER.contains(name)) {
        Some(name) => Err(format!(
            "only the user may give {name}, as a flag of the command; leave it out"
        )),
        None => Ok(()),
    }
}

/// The same for a setting, such as `voters=5+stand-bys=0`.
pub(super) fn validate_setting(setting: &str) -> Result<(), String> {
    refuse_those_of_user(Circumstances::options_of(setting).map(|(name, _)| name))
}
