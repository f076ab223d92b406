//! What the change of `--only` needs from a system, and which nodes take part in it.
//!
//! [`NamedChange`] parses the option. `run`, `sweep`, `trace` and `explore` all ask here, so they have the same
//! defaults and refuse a change in the same words.

use harness_config::options::{OptionError, Values};
use harness_core::membership::FailBy;
use harness_workloads::{
    holdings,
    internal::tour_needs_holdings,
    procedures::own,
    systems::{SystemDescriptor, from_file},
    workload::{
        Workload,
        membership::{self, AllowedChange, ChangeName, NamedChange},
        set,
    },
};

/// The options of the workload `membership` that a data workload takes too, if the system's file has procedures.
pub(super) const OPTIONS_OF_PROCEDURES: [&str; 3] =
    ["changes", "change-timeout", "change-interval"];

/// The nodes that take part in a run's only change.
pub(crate) struct Participants {
    pub change: ChangeName,
    /// The node that the change is about.
    pub subject: String,
    /// The member that issues a join's token, if `--only` names it.
    pub issuer: Option<String>,
}

/// Whether all nodes are members from start to end, because the system has no joins and removes.
pub(crate) fn has_fixed_members(system: &SystemDescriptor) -> bool {
    let offered = system.offered_workloads();
    let mut names = offered.iter().map(|workload| workload.name);
    !names.any(|name| name == membership::DESCRIPTOR.name)
}

pub(super) fn has_own_procedures(system: &SystemDescriptor) -> bool {
    from_file::of(system).is_some_and(|loaded| !loaded.definition.further.procedures.is_empty())
}

/// The procedures that `--only` or else `--changes` adds to a data workload. Refuses any other change there.
pub(super) fn own_procedures(
    workload: &dyn Workload,
    values: &Values,
) -> Result<Vec<&'static str>, OptionError> {
    // A program's own workload may have an option of that name too.
    let mut options = workload.descriptor().options.iter();
    if options.any(|option| ["only", "changes"].contains(&option.name)) {
        return Ok(Vec::new());
    }
    if let Some(only) = values.text("only") {
        let procedure = only
            .parse::<NamedChange>()
            .ok()
            .and_then(|it| it.name.procedure());
        return Ok(Vec::from_iter(
            procedure.filter(|it| it.is_own()).map(|it| it.name),
        ));
    }
    let Some(list) = values.text("changes") else {
        return Ok(Vec::new());
    };
    values.time("change-timeout")?;
    values.time("change-interval")?;
    let changes =
        AllowedChange::parse_list(list).map_err(|why| OptionError::new("changes", why))?;
    let name_of = |change| match change {
        AllowedChange::Added(name) if own::is_own(name) => Ok(name),
        other => Err(OptionError::new(
            "changes",
            format!(
                "{other} needs the workload membership; with {}, name only procedures of the system's file",
                workload.name()
            ),
        )),
    };
    changes.into_iter().map(name_of).collect()
}

/// The workload whose data judges a start or a restart: `set`, or else the system's first with data.
pub(crate) fn default_data_workload(system: &SystemDescriptor) -> Option<&'static str> {
    let mut names = Vec::from_iter(system.offered_workloads().iter().map(|it| it.name));
    names.retain(|name| *name != membership::DESCRIPTOR.name);
    if names.contains(&set::DESCRIPTOR.name) {
        return Some(set::DESCRIPTOR.name);
    }
    names.first().copied()
}

/// Refuses a change that no workload of the system can make. A run checks each procedure's own needs later.
pub(crate) fn check_offered(
    system: &SystemDescriptor,
    change: ChangeName,
) -> Result<(), OptionError> {
    let problem = match change {
        ChangeName::Restart if default_data_workload(system).is_none() => {
            "has no data workload, by which a restart is judged; choose a join or a remove"
        }
        name if name == ChangeName::Form || name.is_judged_by_data() => return Ok(()),
        _ if has_fixed_members(system) => "has fixed members; write form or restart",
        _ => return Ok(()),
    };
    let message = format!("{} {problem}", system.name);
    Err(OptionError::new("only", message))
}

/// How a failed join fails: as `--fail-by` says, or else in the system's first way.
pub(crate) fn join_failure(
    system: &SystemDescriptor,
    given: Option<&str>,
) -> Result<FailBy, OptionError> {
    if given.is_none() && system.join_failures.is_empty() {
        let message = format!(
            "the harness knows no way to make a join of {} fail; write join, and let a fault of --nemesis interrupt it",
            system.name
        );
        return Err(OptionError::new("only", message));
    }
    system.join_failure(given)
}

/// Turns the system's holdings on, for a workload or a change that needs them.
pub(super) fn require_holdings(values: &mut Values) -> Result<(), OptionError> {
    values.set_default(holdings::OPTION.name, true);
    match values.switch(holdings::OPTION.name) {
        true => Ok(()),
        false => Err(OptionError::new(
            holdings::OPTION.name,
            "is off, and this run is about instances; leave it out",
        )),
    }
}

/// A program may have given the checker's name to one of its own. That one would not judge the holdings.
pub(super) fn require_checker_of_holdings(values: &Values) -> Result<(), OptionError> {
    let mut added = harness_checkers::registry::ADDED.all().iter();
    let name = harness_checkers::holdings::NAME;
    if values.switch(holdings::OPTION.name) && added.any(|checker| checker.name == name) {
        let message =
            format!("this program has replaced the checker {name}; give yours another name");
        return Err(OptionError::new(holdings::OPTION.name, message));
    }
    Ok(())
}

/// Whether the change of `--only` is about instances, and the system can hold some.
pub(crate) fn implies_holdings(system: &SystemDescriptor, only: &str) -> bool {
    let procedure = NamedChange::parse_for_membership(only)
        .ok()
        .and_then(|it| it.name.procedure());
    let needs_holdings = procedure.is_some_and(|procedure| {
        procedure.needs_holdings() || tour_needs_holdings(system.name, procedure.name)
    });
    needs_holdings && can_have_holdings(system)
}

pub(crate) fn can_have_holdings(system: &SystemDescriptor) -> bool {
    let mut options = system.options.iter();
    options.any(|option| option.name == holdings::OPTION.name)
}

/// Sets the options of a run that follow from its `--only`, where the user has given none.
pub(super) fn set_implied_options(
    system: &SystemDescriptor,
    values: &mut Values,
) -> Result<(), OptionError> {
    let Some(text) = values.text("only") else {
        return Ok(());
    };
    let change = match has_fixed_members(system) {
        true => text.parse(),
        false => NamedChange::parse_for_membership(text),
    };
    let change = change.map_err(|problem| OptionError::new("only", problem))?;
    check_offered(system, change.name)?;
    if implies_holdings(system, text) {
        require_holdings(values)?;
    }
    match change.name {
        ChangeName::FailedJoin => {
            let by = join_failure(system, values.text("fail-by"))?;
            values.set_default("fail-by", by.as_str());
        }
        ChangeName::Restart if system.simulated => {
            let message = "a restart needs real nodes, and the simulated system has none; choose another --system";
            return Err(OptionError::new("only", message));
        }
        // With fixed members, the system's default workload has data already.
        name if name.is_judged_by_data() && !has_fixed_members(system) => {
            values.set_default("workload", default_data_workload(system));
        }
        _ => {}
    }
    Ok(())
}
