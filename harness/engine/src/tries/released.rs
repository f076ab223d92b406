//! The released functions whose errors do not say whether the system could be tested at all.

use std::time::Duration;

use harness_core::{campaign::comparison::Base, exit::Exit};

use super::{EndedTry, ScenarioTries, TryOptions, run_all_signed};
use crate::{
    checkout::CheckoutBuilder,
    failure::{ClassifiedFailure, Failure},
    run::{PreparedRun, RunEnd},
};

impl PreparedRun {
    /// As [`Self::execute_classified`], without the class of a failure.
    pub fn execute(&self, repeat: u32, on_end: &mut dyn FnMut(RunEnd)) -> Result<Exit, Failure> {
        self.execute_classified(repeat, on_end)
            .map_err(ClassifiedFailure::into_failure)
    }
}

impl ScenarioTries {
    /// Builds the checkout of `source` if there is one, and this base of it.
    pub fn build(&mut self, reference: Option<&str>) -> Result<Option<Base>, Failure> {
        self.build_with(&mut CheckoutBuilder::default(), reference)
            .map_err(ClassifiedFailure::into_failure)
    }
}

/// As [`run_all_signed`], without the signatures.
pub fn run_all(
    planned: &[(&ScenarioTries, u64)],
    options: &TryOptions,
    on_end: &mut dyn FnMut(&ScenarioTries, &EndedTry, Duration),
) -> Result<(Vec<EndedTry>, Option<Exit>), Failure> {
    let (signed, exit) =
        run_all_signed(planned, options, on_end).map_err(ClassifiedFailure::into_failure)?;
    Ok((signed.into_iter().map(|one| one.ended).collect(), exit))
}
