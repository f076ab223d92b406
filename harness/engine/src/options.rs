//! Validates the configuration of a run. Flags override variables, which override `harness.yaml`.
//!
//! Every error starts with the option's name and ends with the remedy.

use std::{path::PathBuf, sync::Arc, time::Duration};

use harness_checkers::service::ServiceBounds;
use harness_config::options::{self, OptionError, OptionOrigin, Values, positive_time};
use harness_core::{
    meta::{
        Meta,
        record::{MembershipSettings, RunSettings},
    },
    seed::Seed,
};
use harness_lab::provider::LabSpec;
use harness_nemesis::exec::MIN_LEASE;
use harness_run::conduct::SingleStart;
use harness_workloads::{
    api,
    systems::{Configured, SystemDescriptor, offer::SystemOffer},
    workload::{
        self, Workload, WorkloadDescriptor,
        membership::{self, ChangeName, NamedChange, data},
    },
};
use serde_json::Value;

use self::{change::Participants, declared::OwnedOption};
use crate::failure::Failure;

pub(crate) mod api_notes;
pub(crate) mod change;
pub mod conditions;
pub mod declared;
pub mod faults;
pub mod file;
pub mod scenario;
pub(crate) mod sql;
mod system;
mod upgrade;

pub use declared::common_default;
pub(crate) use system::check_folders;
pub use system::{ChosenSystem, default_restorable_system, default_system};

const TIME_LIMIT_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
const NODES_MAX: usize = harness_lab::provider::MAX_NODES;
const CONCURRENCY_MAX: usize = 4096;
/// Default memory limit for checking and reporting.
pub const CHECK_MEMORY_MIB: u64 = 4096;
/// With a shorter interval, sampling itself would dominate the load.
pub(crate) const SAMPLE_INTERVAL_MIN: Duration = Duration::from_millis(50);

/// A run's options, parsed. `declared::COMMON` describes them.
pub struct RunConfig {
    pub system: &'static SystemDescriptor,
    pub configured: Configured,
    pub(crate) offer: Arc<SystemOffer>,
    /// The user's folders of checks, in the order in which they replace each other's.
    pub(crate) check_folders: Vec<PathBuf>,
    pub workload: Arc<dyn Workload>,
    pub nemesis: String,
    pub nodes: Option<usize>,
    pub time_limit: Duration,
    pub seed: Option<Seed>,
    /// None for as many operations as possible.
    pub rate: Option<f64>,
    pub concurrency: Concurrency,
    pub skipped_operations: Vec<String>,
    pub op_timeout: Duration,
    pub recovery_timeout: Duration,
    pub fault_on: Duration,
    pub fault_off: Duration,
    pub agent_heals_after: Duration,
    sample_interval: Option<Duration>,
    initial_meta: Meta,
    pub lab: Option<PathBuf>,
    pub results: PathBuf,
    pub check_timeout: Duration,
    pub check_memory_bytes: u64,
    /// Every effective option as written, including defaults.
    pub values: Values,
}

impl RunConfig {
    /// Fills in defaults and validates all values.
    pub fn new(values: Values) -> Result<Self, Failure> {
        Self::with_api_access(values, true)
    }

    /// Unless the run `may_write` through the API, it lacks the options that the API's notes ask for.
    pub(crate) fn with_api_access(mut values: Values, may_write: bool) -> Result<Self, Failure> {
        values.set_defaults(declared::COMMON);
        values.set_default("system", default_system());
        values.set_default("check-memory", CHECK_MEMORY_MIB);
        let system = system::find_system(values.text("system").unwrap_or_default())?;
        let check_folders = system::register_checks(system, &values)?;
        let workload = configure_workload(system, &mut values, may_write)?;
        let configured = system::configure(system, &mut values)?;
        let offer = Arc::new(configured.offer());
        if system.simulated {
            refuse_lab(&mut values)?;
        }
        if values.switch("saved-cluster") && !offer.can_restore {
            return Err(Failure::usage(format!(
                "saved-cluster: a cluster of {} cannot be saved and restored; leave it out",
                system.name
            )));
        }
        change::require_checker_of_holdings(&values)?;
        let has_sql = sql::has_sql(&configured, &workload);
        sql::validate(&values, has_sql)?;
        let mut initial_meta = initial_meta(system, &configured, &offer, &*workload, &values)?;
        RunSettings::update(&mut initial_meta, |settings| {
            // The SQL of an added workload may be meant to fail.
            let mut built_in = workload::BUILT_IN.iter();
            let data = data::of(&workload).descriptor();
            settings.checks_sql_errors = has_sql && built_in.any(|own| std::ptr::eq(*own, data));
            settings.splits_sanitizer_reports = !system.simulated;
            settings.upgrades_to_same_build = upgrade::is_to_same_build(&values);
        });
        let text = |name| values.text(name).unwrap_or_default();
        let time = |name| positive_time(name, text(name));
        let (fault_on, fault_off) = parse_interval(text("interval"))?;
        let check_memory_mib = values.positive_count("check-memory")?.unwrap_or_default() as u64;
        Ok(Self {
            initial_meta,
            system,
            configured,
            offer,
            check_folders,
            skipped_operations: skipped_operations(text("skip-operations"), &*workload)?,
            workload,
            nemesis: text("nemesis").to_owned(),
            nodes: nodes(&values)?,
            time_limit: time_limit(text("time-limit"))?,
            seed: values.parse("seed")?,
            rate: rate(&values)?,
            concurrency: parse_concurrency(text("concurrency"))?,
            op_timeout: time("op-timeout")?,
            recovery_timeout: time("recovery-timeout")?,
            fault_on,
            fault_off,
            agent_heals_after: lease(text("agent-heals-after"))?,
            sample_interval: sample_interval(&values)?,
            lab: values.text("lab").map(PathBuf::from),
            results: text("results").into(),
            check_timeout: time("check-timeout")?,
            check_memory_bytes: check_memory_mib.saturating_mul(1024 * 1024),
            values,
        })
    }

    /// `--sample-interval`, or the system's default for this number of nodes.
    pub fn sample_interval(&self, nodes: usize) -> Duration {
        self.sample_interval
            .unwrap_or_else(|| self.system.sample_interval(nodes))
    }

    /// As much of a run's `meta.json` as selects its checkers, with the record that the run begins with.
    pub(crate) fn initial_meta(&self) -> Meta {
        self.initial_meta.clone()
    }

    /// The procedures of the system's file that `--changes` or `--only` adds to a data workload.
    pub(crate) fn own_procedures(&self) -> Vec<&'static str> {
        change::own_procedures(&*self.workload, &self.values).unwrap_or_default()
    }

    /// Whether the load is one change or start: `--only`.
    pub fn has_single_change(&self) -> bool {
        let parameters = self.workload.membership();
        parameters.is_some_and(|parameters| parameters.only.is_some())
            || self.only_with_data().is_some()
    }

    fn only_with_data(&self) -> Option<&str> {
        let is_own = self
            .workload
            .descriptor()
            .options
            .iter()
            .any(|option| option.name == "only");
        self.values.text("only").filter(|_| !is_own)
    }

    pub(crate) fn single_start(
        &self,
        nodes: &[String],
    ) -> Result<Option<SingleStart>, OptionError> {
        self.values.time("change-timeout")?;
        let parsed = self
            .only_with_data()
            .map(|text| SingleStart::parse(text, nodes));
        parsed
            .transpose()
            .map_err(|why| OptionError::new("only", why))
    }

    /// The nodes that take part in the change of `--only`, in a lab of these nodes. `None` without that option.
    pub(crate) fn participants(&self, nodes: &[String]) -> Result<Option<Participants>, Failure> {
        if let Some(start) = self.single_start(nodes)? {
            let (change, position) = match start {
                SingleStart::Restart(position) => (ChangeName::Restart, position),
                SingleStart::Procedure(name, position) => (name, position),
                _ => (ChangeName::Form, 0),
            };
            return Ok(Some(Participants {
                change,
                subject: nodes[position].clone(),
                issuer: None,
            }));
        }
        let (Some(parameters), Some(only)) = (self.workload.membership(), self.values.text("only"))
        else {
            return Ok(None);
        };
        let change = NamedChange::parse_for_membership(only).map_err(Failure::usage)?;
        let names: Vec<Arc<str>> = nodes.iter().map(|name| name.as_str().into()).collect();
        let assignment = parameters.assignment_of(&names)?;
        let subject = match change.name.is_join() {
            true => assignment.standing_by.first(),
            false => assignment.initial.last(),
        };
        Ok(subject.map(|subject| Participants {
            change: change.name,
            subject: subject.to_string(),
            issuer: change.node,
        }))
    }

    /// Whether the system offers the workload `api`, and has a description for it. Fails on a mistake in that.
    pub(crate) fn has_description(&self) -> Result<bool, OptionError> {
        let given = self.values.text(api::OPTION);
        if given.is_none() && api::notes_of(self.system).is_none() {
            return Ok(false);
        }
        let model =
            api::model_of(self.system, given).map_err(|why| OptionError::new(api::OPTION, why))?;
        Ok(model.has_description())
    }

    /// Whether the run takes `--sql`, `--ballast` and the steps that send special SQL.
    pub(crate) fn has_sql(&self) -> bool {
        sql::has_sql(&self.configured, &self.workload)
    }

    /// Whether a series of runs is faster from a saved cluster.
    pub fn gains_by_restoring(&self) -> bool {
        self.offer.gains_by_restoring
    }

    /// With `--saved-cluster`, the settings that the saved cluster must have.
    pub fn saved_cluster(&self) -> Option<String> {
        self.values
            .switch("saved-cluster")
            .then(|| self.configured.stored.to_string())
    }

    /// Appends how to add nodes to an error about too few of them.
    fn with_remedy(&self, mut error: OptionError, lab: Option<&LabSpec>) -> OptionError {
        if error.option != "nodes" {
            return error;
        }
        let more = match (&self.lab, lab) {
            (Some(file), _) => format!("list more nodes in {}", file.display()),
            (None, Some(up)) if !up.traits().makes_nodes => {
                "list more machines in the lab.yaml of the lab that is up, and name it with --lab"
                    .to_owned()
            }
            _ => "add more with --nodes".to_owned(),
        };
        error.message += &format!("; {more}, or choose another --workload");
        error
    }

    /// Rejects a membership workload with too few nodes or clients.
    pub fn check_nodes(&self, names: &[String], lab: Option<&LabSpec>) -> Result<(), Failure> {
        self.single_start(names)?;
        self.offer.check_nodes(names.len())?;
        let Some(parameters) = self.workload.membership() else {
            return Ok(());
        };
        let names: Vec<Arc<str>> = names.iter().map(|name| name.as_str().into()).collect();
        parameters
            .assignment_of(&names)
            .map_err(|error| self.with_remedy(error, lab))?;
        let clients = self.concurrency.clients(names.len());
        let needed = parameters.clients_needed();
        if clients < needed {
            return Err(Failure::usage(format!(
                "concurrency: {clients} clients are too few; the membership workload needs {needed} here: {} to join, and one each to remove, to list and for data",
                parameters.parallel_join
            )));
        }
        Ok(())
    }
}

fn configure_workload(
    system: &SystemDescriptor,
    values: &mut Values,
    may_write: bool,
) -> Result<Arc<dyn Workload>, OptionError> {
    change::set_implied_options(system, values)?;
    let offered = system.offered_workloads();
    values.set_default("workload", offered.first().map(|first| first.name));
    let chosen = offered_workload(system, values, "workload")?;
    let has_only = values.get("only").is_some();
    let offers_set = offered
        .iter()
        .any(|own| own.name == workload::set::DESCRIPTOR.name);
    // Joins and removes run beside `set` by default. A system without it gets another workload, so that it has data.
    if chosen.name == membership::DESCRIPTOR.name
        && !has_only
        && !offers_set
        && let Some(other) = offered.iter().find(|own| own.is_of_files())
    {
        values.set_default(data::OPTION, other.name);
    }
    let data_workload = match values.get(data::OPTION) {
        Some(_) => Some(offered_workload(system, values, data::OPTION)?),
        None => None,
    };
    let is_of_data_workload = |(owner, option): &OwnedOption| {
        option.name != data::OPTION && data_workload.is_some_and(|data| data.name == *owner)
    };
    // `--only form` and `--only restart` take these two options of `membership` with any workload.
    let is_of_single_start = |(_, option): &OwnedOption| {
        has_only && !system.simulated && ["only", "change-timeout"].contains(&option.name)
    };
    let is_of_own_procedures = |(_, option): &OwnedOption| {
        change::has_own_procedures(system) && change::OPTIONS_OF_PROCEDURES.contains(&option.name)
    };
    let foreign = declared::of_workloads().filter(|option| {
        !is_of_data_workload(option) && !is_of_single_start(option) && !is_of_own_procedures(option)
    });
    system::refuse_foreign(values, "workload", chosen.name, chosen.options, foreign)?;
    if let Some(given) = values.text("fail-by") {
        system.join_failure(Some(given))?;
    }
    upgrade::set_release(values, chosen.name)?;
    let mut rate = chosen.rate;
    if let Some(on_holdings) = data_workload
        .or(Some(chosen))
        .filter(|it| it.needs_holdings())
    {
        change::require_holdings(values)?;
        rate = on_holdings.rate;
    }
    if let Some(on_api) = data_workload.filter(|it| it.is_api()) {
        rate = on_api.rate;
    }
    if may_write && data_workload.unwrap_or(chosen).is_api() {
        api_notes::add_options_of_notes(system, values)?;
    }
    values.set_default("rate", rate);
    values.set_defaults(chosen.options);
    (chosen.configure)(values)
}

/// The workload that `option` names, if the system offers it.
fn offered_workload(
    system: &SystemDescriptor,
    values: &Values,
    option: &str,
) -> Result<&'static WorkloadDescriptor, OptionError> {
    let offered = system.offered_workloads();
    let chosen = system::find_workload(values.text(option).unwrap_or_default())
        .map_err(|error| OptionError::new(option, error.message))?;
    if offered.iter().all(|offered| offered.name != chosen.name) {
        let message = format!(
            "{} does not offer {}; it has {}",
            system.name,
            chosen.name,
            workload::names(&offered)
        );
        return Err(OptionError::new(option, message));
    }
    Ok(chosen)
}

/// Makes [`RunConfig::initial_meta`]. Refuses a promise that contradicts itself or the workload.
fn initial_meta(
    system: &SystemDescriptor,
    configured: &Configured,
    offer: &SystemOffer,
    workload: &dyn Workload,
    values: &Values,
) -> Result<Meta, OptionError> {
    let mut meta = Meta {
        system: system.name.to_owned(),
        simulated: system.simulated,
        config: configured.stored.clone(),
        workload: workload.name().to_owned(),
        ..Meta::with_options(workload.options())
    };
    let bounds = service_bounds(offer, values)?;
    RunSettings::update(&mut meta, |settings| {
        settings.checks_lost_writes = true;
        if !system.simulated {
            settings.service_bounds = Some(bounds.into());
            settings.request_rules = Some(offer.request_rules.clone());
        }
    });
    if workload.membership().is_some() && !offer.has_clients && data::chosen(workload).is_none() {
        MembershipSettings::update(&mut meta, |settings| settings.is_without_data = true);
    }
    let own_procedures = change::own_procedures(workload, values)?;
    if !own_procedures.is_empty() {
        MembershipSettings::update(&mut meta, |settings| {
            settings.procedures = own_procedures.into_iter().map(str::to_owned).collect();
        });
    }
    let promise = offer.promise.clone();
    promise.record(values, &system.offered_workloads(), &mut meta)?;
    Ok(meta)
}

fn service_bounds(offer: &SystemOffer, values: &Values) -> Result<ServiceBounds, OptionError> {
    let mut bounds = offer.service_bounds;
    bounds.strict = values.switch("strict-service");
    for bound in values
        .text("service-bounds")
        .unwrap_or_default()
        .split_terminator(',')
    {
        let (name, value) = bound.split_once('=').unwrap_or((bound, ""));
        bounds
            .set(name.trim(), value.trim())
            .map_err(|why| OptionError::new("service-bounds", why))?;
    }
    Ok(bounds)
}

/// A simulation has no lab. Variables that name one are ignored: they are meant for other runs.
fn refuse_lab(values: &mut Values) -> Result<(), OptionError> {
    for name in [
        "lab",
        "provider",
        "suite",
        "with-file",
        "upgrade-from",
        "source",
    ] {
        if !matches!(values.origin(name), None | Some(OptionOrigin::Variable)) {
            let message = "the simulated system has no lab, only --nodes; leave it out";
            return Err(OptionError::new(name, message));
        }
        values.remove(name);
    }
    Ok(())
}

fn nodes(values: &Values) -> Result<Option<usize>, Failure> {
    match values.count("nodes") {
        Some(count) if !(1..=NODES_MAX).contains(&count) => Err(Failure::usage(format!(
            "nodes: {count} is not between 1 and {NODES_MAX}"
        ))),
        nodes => Ok(nodes),
    }
}

fn skipped_operations(list: &str, workload: &dyn Workload) -> Result<Vec<String>, OptionError> {
    let offered = data::operations(workload);
    let kinds: Vec<&str> = list.split_terminator(',').map(str::trim).collect();
    let problem = match kinds.iter().find(|kind| !offered.contains(kind)) {
        Some(kind) => format!(
            "the workload {} has no operation {kind:?}; it has",
            workload.name()
        ),
        None if offered.iter().all(|kind| kinds.contains(kind)) => {
            "no operation is left; keep one of".to_owned()
        }
        None => return Ok(kinds.into_iter().map(str::to_owned).collect()),
    };
    Err(OptionError::new(
        "skip-operations",
        format!("{problem} {}", offered.join(", ")),
    ))
}

fn time_limit(text: &str) -> Result<Duration, Failure> {
    match positive_time("time-limit", text)? {
        limit if limit > TIME_LIMIT_MAX => Err(Failure::usage("time-limit: at most 168h (a week)")),
        limit => Ok(limit),
    }
}

fn rate(values: &Values) -> Result<Option<f64>, Failure> {
    // Infinity and NaN are stored as null.
    match values
        .get("rate")
        .and_then(Value::as_f64)
        .unwrap_or(f64::NAN)
    {
        rate if rate >= 0.0 => Ok((rate > 0.0).then_some(rate)),
        rate => Err(Failure::usage(format!(
            "rate: {rate} is not a valid number of operations per second; 0 means as many as possible"
        ))),
    }
}

fn sample_interval(values: &Values) -> Result<Option<Duration>, Failure> {
    match values.time("sample-interval")? {
        Some(interval) if interval < SAMPLE_INTERVAL_MIN => Err(Failure::usage(format!(
            "sample-interval: {interval:?} is too short; it must be at least {SAMPLE_INTERVAL_MIN:?}"
        ))),
        interval => Ok(interval),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concurrency {
    Fixed(usize),
    PerNode(usize),
}

impl Concurrency {
    #[must_use]
    pub fn clients(self, nodes: usize) -> usize {
        match self {
            Self::Fixed(count) => count,
            Self::PerNode(count) => count * nodes.max(1),
        }
    }
}

fn parse_concurrency(text: &str) -> Result<Concurrency, Failure> {
    let (number, kind): (&str, fn(usize) -> Concurrency) = match text.strip_suffix('n') {
        Some("") => ("1", Concurrency::PerNode),
        Some(number) => (number, Concurrency::PerNode),
        None => (text, Concurrency::Fixed),
    };
    let count: usize = number
        .parse()
        .ok()
        .filter(|count| (1..=CONCURRENCY_MAX).contains(count))
        .ok_or_else(|| {
            Failure::usage(format!(
                "concurrency: {text:?} is not a valid number of clients; write 1 to {CONCURRENCY_MAX}, or a multiple of the nodes such as 2n"
            ))
        })?;
    Ok(kind(count))
}

fn parse_interval(text: &str) -> Result<(Duration, Duration), Failure> {
    let (on, off) = text.split_once('/').unwrap_or((text, text));
    Ok((
        positive_time("interval", on)?,
        positive_time("interval", off)?,
    ))
}

fn lease(text: &str) -> Result<Duration, Failure> {
    let lease = positive_time("agent-heals-after", text)?;
    if lease < MIN_LEASE {
        return Err(Failure::usage(format!(
            "agent-heals-after: {text} is too short, as a busy node would heal its faults early; use at least {} s",
            MIN_LEASE.as_secs()
        )));
    }
    Ok(lease)
}

/// Parses a duration: `60`, `60s`, `1.5m`, `200ms`, `2h`, `1h30`.
pub fn parse_time(option: &str, text: &str) -> Result<Duration, Failure> {
    Ok(options::parse_time(option, text)?)
}

#[cfg(test)]
mod tests;
