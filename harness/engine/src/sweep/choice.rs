//! Turns the flags of `harness sweep` and `harness trace` into the parameters of a new sweep, with its defaults.

use std::{collections::BTreeMap, path::Path};

use harness_config::{options::Values, yaml::read_text};
use harness_core::{
    length,
    membership::{FailBy, procedure::Procedure},
    sweep::{SweepHead, SweepParameters},
};
use harness_nemesis::{
    faults::{self, LAYER_OPTION},
    plan::Lane,
    targeting::Selector,
};
use harness_run::conduct::PointSetup;
use harness_workloads::{
    api,
    check::Catalog,
    holdings,
    internal::CheckNeeds,
    systems::{self, SystemDescriptor},
    workload::membership::ChangeName,
};

use super::{
    plan::{parse_fault, subject_word},
    swept::{Swept, route_of},
};
use crate::{
    builds::BuildPaths,
    failure::Failure,
    lab::LabChoice,
    options::{ChosenSystem, api_notes, change, check_folders, declared},
    paths::absolute,
};

/// The default size of the cluster before a change: three voters.
const MEMBERS: usize = 3;
/// The default size of the cluster before a remove: three voters and the member to remove.
const MEMBERS_BEFORE_REMOVE: usize = 4;
/// The most names in a file of `--points`.
const POINTS_LIMIT: usize = 10_000;
const POINTS_FILE_LIMIT_BYTES: u64 = 8 * 1024 * 1024;

/// The options of `harness sweep` that define it, as the user wrote them.
#[derive(Default)]
pub struct SweepChoice<'a> {
    /// As `--only` of `harness run`.
    pub op: &'a str,
    pub fail_by: Option<&'a str>,
    pub upgrade_to: Option<&'a str>,
    /// The target, if `fault` has none. The default is the node that the change is about.
    pub victim: Option<&'a str>,
    /// `functions`, the default, or `files`.
    pub at: Option<&'a str>,
    /// One item of `--nemesis`, without a trigger. The default is `kill` at functions, and `lose-writes` at files.
    pub fault: Option<&'a str>,
    pub members: Option<usize>,
    pub pattern: Option<&'a str>,
    /// A file that names functions.
    pub points: Option<&'a Path>,
}

/// Whether the system of a stored sweep must be configured with `--data-layer`.
pub fn needs_layer(head: &SweepHead) -> Result<bool, Failure> {
    let sweep = head.parameters();
    Ok(sweep.is_at_files || acts_through_layer(&parse_fault(&sweep.nemesis())?))
}

fn acts_through_layer(fault: &Lane) -> bool {
    fault.kind.needs.option == Some(LAYER_OPTION)
}

impl SweepChoice<'_> {
    /// Whether the system must be configured with `--data-layer`.
    pub fn needs_layer(&self) -> Result<bool, Failure> {
        Ok(self.is_at_files()? || acts_through_layer(&self.lane()?))
    }

    /// Adds the options of the system that the change needs.
    pub fn add_implied_options(&self, system: &str, values: &mut Values) {
        let Ok(system) = systems::given(system) else {
            return;
        };
        if let Some(api::Task::Route(_)) = api::Task::of_step(self.op) {
            // The run of the trace refuses a mistake in the notes.
            let _ = api_notes::add_options_of_notes(system, values);
        }
        if change::implies_holdings(system, self.op) || self.is_check_on_holdings(system, values) {
            values.remove(holdings::OPTION.name);
            values.set(holdings::OPTION.name, true);
        }
    }

    fn is_check_on_holdings(&self, system: &SystemDescriptor, values: &Values) -> bool {
        let folders = check_folders(system, values.text(declared::CHECKS));
        let catalog = Catalog::load(system.name, &folders).unwrap_or_default();
        let check = catalog.named(self.op);
        change::can_have_holdings(system) && check.is_some_and(|check| check.needs_holdings())
    }

    pub(super) fn parameters(
        &self,
        system: &ChosenSystem,
        lab: &LabChoice,
    ) -> Result<SweepParameters, Failure> {
        let swept = self.swept(system)?;
        let workload = data_workload(&swept, system)?;
        let fail_by = self.join_failure(&swept, system)?;
        let (fault, process) = self.lane()?.without_process();
        self.check_release(&swept)?;
        let named = self.points.map(names_in).transpose()?.unwrap_or_default();
        let default_members = default_members(&swept, workload.is_some(), system);
        let unchanged = PointSetup::with_timing(system.configured.offer().timing).unchanged;
        let target = match fault.target.selector() {
            Some(Selector::Subject) => fault
                .target
                .with_selector(Selector::named(subject_word(&swept))),
            _ => fault.target.clone(),
        };
        Ok(SweepParameters {
            system: system.descriptor.name.to_owned(),
            options: self.stored_options(system, lab),
            system_config: system.configured.stored.clone(),
            system_versions: BTreeMap::new(),
            change: match &swept {
                Swept::Change(change) => change.to_string(),
                Swept::Check(check) => check.name.clone(),
            },
            fail_by,
            workload: workload.map(str::to_owned),
            fault: format!("{}{}", fault.kind, fault.options),
            process,
            target: target.to_string(),
            is_at_files: self.is_at_files()?,
            members: self.members.unwrap_or(default_members),
            pattern: self.pattern.filter(|_| named.is_empty()).map(str::to_owned),
            named,
            unchanged_ms: length::ms(unchanged),
        })
    }

    fn swept(&self, system: &ChosenSystem) -> Result<Swept, Failure> {
        let mut swept = Swept::parse(self.op, system)?;
        // `join:n2` with `--fail-by` is a failed join, as in a run. A plain `join` with it is refused, as released.
        if let Swept::Change(change) = &mut swept
            && change.name == ChangeName::Join
            && change.node.is_some()
            && self.fail_by.is_some()
        {
            change.name = ChangeName::FailedJoin;
        }
        Ok(swept)
    }

    fn is_at_files(&self) -> Result<bool, Failure> {
        match self.at {
            None | Some("functions") => Ok(false),
            Some("files") => Ok(true),
            Some(other) => Err(Failure::usage(format!(
                "at: unknown value {other:?}; there are functions, files"
            ))),
        }
    }

    fn lane(&self) -> Result<Lane, Failure> {
        let fault = match self.fault {
            Some(given) => given,
            None if self.is_at_files()? => faults::lose_writes::FAULT.name,
            None => faults::kill::FAULT.name,
        };
        match self.victim {
            Some(target) => parse_fault(&format!("{fault}:{target}")),
            None => parse_fault(fault),
        }
    }

    fn join_failure(
        &self,
        swept: &Swept,
        system: &ChosenSystem,
    ) -> Result<Option<FailBy>, Failure> {
        match (swept.change(), self.fail_by) {
            (Some(ChangeName::FailedJoin), given) => {
                Ok(Some(change::join_failure(system.descriptor, given)?))
            }
            (_, None) => Ok(None),
            (_, Some(_)) => Err(Failure::usage(format!(
                "fail-by: a {swept} is expected to succeed; leave it out, or use --only failed-join"
            ))),
        }
    }

    fn check_release(&self, swept: &Swept) -> Result<(), Failure> {
        let is_upgrade = swept.to_string() == Procedure::Upgrade.as_str();
        match (is_upgrade, self.upgrade_to) {
            (true, None) => Err(Failure::usage(
                "only: upgrade needs a release; add --upgrade-to",
            )),
            (false, Some(_)) => Err(Failure::usage(
                "upgrade-to: only an upgrade has a release; leave it out, or use --only upgrade",
            )),
            _ => Ok(()),
        }
    }

    /// Crash points are specific to a build, so the commands that a sweep prints repeat the flags that chose it.
    fn stored_options(&self, system: &ChosenSystem, lab: &LabChoice) -> Vec<(String, String)> {
        let mut options = Vec::new();
        let mut add = |name: &str, value: Option<&str>| {
            options.extend(value.map(|value| (name.to_owned(), value.to_owned())));
        };
        for [flag, value] in system.arguments.as_chunks().0 {
            add(flag.trim_start_matches('-'), Some(value));
        }
        if let Some(file) = &lab.lab {
            add("lab", Some(&absolute(file).to_string_lossy()));
        }
        add("provider", lab.provider.as_deref());
        add("suite", lab.suite.as_deref());
        for path in &lab.with_file {
            let build = BuildPaths::from_iter([absolute(path)]);
            add(BuildPaths::OPTION, Some(&build.to_string()));
        }
        add("upgrade-to", self.upgrade_to);
        options
    }
}

/// The workload whose data judges the points, if the change leaves the members as they are.
fn data_workload(swept: &Swept, system: &ChosenSystem) -> Result<Option<&'static str>, Failure> {
    let system = system.descriptor;
    if swept.check().and_then(route_of).is_some() {
        return Ok(Some(api::DESCRIPTOR.name));
    }
    if let Some(change) = swept.change() {
        change::check_offered(system, change)?;
    }
    if swept.change().is_some_and(ChangeName::is_judged_by_data)
        || change::has_fixed_members(system)
    {
        return Ok(change::default_data_workload(system));
    }
    Ok(None)
}

fn default_members(swept: &Swept, are_fixed: bool, system: &ChosenSystem) -> usize {
    let offer = system.configured.offer();
    if are_fixed && offer.check_nodes(MEMBERS).is_err() {
        return offer.fewest_nodes;
    }
    if let Some(listed) = swept.check().and_then(|check| check.circumstances.first()) {
        return listed.members;
    }
    match (swept.change(), swept.procedure()) {
        _ if are_fixed => MEMBERS,
        (_, Some(procedure)) => MEMBERS.max(procedure.members_min),
        (Some(ChangeName::Form), _) => 1,
        (Some(ChangeName::Remove), _) => MEMBERS_BEFORE_REMOVE,
        _ => MEMBERS,
    }
}

fn names_in(file: &Path) -> Result<Vec<String>, Failure> {
    let file_error = |what: String| Failure::usage(format!("points: {}: {what}", file.display()));
    let text = read_text(file, POINTS_FILE_LIMIT_BYTES)
        .map_err(|error| Failure::usage(format!("points: {error}")))?;
    let lines = text.lines().map(str::trim);
    let names: Vec<String> = lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(ToOwned::to_owned)
        .collect();
    match names.len() {
        0 => Err(file_error("the file lists no functions".to_owned())),
        count if count > POINTS_LIMIT => Err(file_error(format!(
            "{count} names exceed the limit of {POINTS_LIMIT}"
        ))),
        _ => Ok(names),
    }
}
