//! The values of `--workload` and `--rate`, which the search otherwise chooses for each run.

use harness_core::campaign::Configuration;

use crate::{
    request::RunRequest,
    stored_campaign::requests::{GIVEN_RATE, GIVEN_WORKLOAD},
};

#[derive(Clone, Default)]
pub struct GivenLoad {
    pub workload: Option<String>,
    /// Operations per second.
    pub rate: Option<u32>,
}

impl GivenLoad {
    /// Adds what the user's request gives to the options of a plan.
    pub fn store(given: &RunRequest, planned: RunRequest) -> RunRequest {
        planned
            .with_given(GIVEN_WORKLOAD, given.options.get("workload").cloned())
            .with_given(GIVEN_RATE, given.options.get("rate").cloned())
    }

    pub fn of(planned: &Configuration) -> Self {
        Self {
            workload: planned.options.get(GIVEN_WORKLOAD).cloned(),
            rate: planned
                .options
                .get(GIVEN_RATE)
                .and_then(|text| text.parse().ok()),
        }
    }
}
