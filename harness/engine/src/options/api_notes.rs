//! The options of the system that the notes on its API ask for, such as LXD's holdings.
//!
//! They give the workload's writes something to work on, and are writes themselves. So a run that only reads lacks them.

use harness_config::options::{OptionError, Values};
use harness_workloads::{api, internal::refuse_those_of_user, systems::SystemDescriptor};

/// Sets these options, unless the user has. Notes that cannot be read are left for the workload to refuse.
pub(crate) fn add_options_of_notes(
    system: &SystemDescriptor,
    values: &mut Values,
) -> Result<(), OptionError> {
    let Ok(model) = api::model_of(system, values.text(api::OPTION)) else {
        return Ok(());
    };
    refuse_those_of_user(model.notes.options.keys().map(String::as_str))
        .map_err(|why| OptionError::new(api::OPTION, format!("under options: {why}")))?;
    api::set_options(system, &model.notes, values);
    Ok(())
}
