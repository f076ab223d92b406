//! Whether a run may write through the product's API. On machines that the harness has not made, only the user allows it.

use harness_config::options::{OptionOrigin, Values};
use harness_lab::provider::LabSpec;
use harness_workloads::internal::API_WRITES;

use super::PreparedRun;
use crate::failure::Failure;

/// Why steps that write are refused, with the remedy.
pub(crate) const NOT_ALLOWED: &str = "the steps write through the API, and the harness has not made these machines; \
     use a lab that it makes, or harness run --api-writes";

pub(crate) fn are_allowed(lab: Option<&LabSpec>, values: &Values) -> bool {
    is_made_by_harness(lab) || values.switch(API_WRITES)
}

fn is_made_by_harness(lab: Option<&LabSpec>) -> bool {
    lab.is_none_or(|lab| lab.traits().makes_nodes)
}

impl PreparedRun {
    pub(crate) fn may_write_to_api(&self) -> bool {
        are_allowed(self.lab.as_ref(), &self.config.values)
    }

    /// Refuses a scenario that allows itself to write, and one whose steps would pass without sending their writes.
    pub(super) fn check_api_writes(&self) -> Result<(), Failure> {
        let Some(named) = &self.scenario else {
            return Ok(());
        };
        let is_of_scenario = matches!(
            self.config.values.origin(API_WRITES),
            Some(OptionOrigin::File(file, _)) if file == named.scenario.document.file()
        );
        if is_of_scenario && self.may_write_to_api() && !is_made_by_harness(self.lab.as_ref()) {
            return Err(Failure::usage(format!(
                "{0}: a scenario cannot allow writes to machines that the harness has not made; give --{0} to the command",
                API_WRITES
            )));
        }
        if harness_run::internal::needs_api_writes(&self.script) && !self.may_write_to_api() {
            return Err(Failure::usage(format!("scenario: {NOT_ALLOWED}")));
        }
        Ok(())
    }
}
