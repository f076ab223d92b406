//! `harness run`: builds a `RunSetup` from configuration and lab, executes it, then checks and reports.

use std::{path::Path, sync::Arc, time::Duration};

use harness_core::{
    exit::Exit,
    meta::{self, Meta},
    seed::Seed,
};
use harness_lab::{
    Node, lab::Lab, patience, provider::LabSpec, state::StateFolder, yaml::YamlError,
};
use harness_nemesis::{
    exec::check_capabilities,
    plan::{FaultTiming, Lane, Schedule},
};
use harness_run::{
    cancel::{Cancel, CancelLevel},
    clock,
    conduct::{self, RunSetup},
    heartbeat::HeartbeatTiming,
    live::LiveProgress,
    scenario::script::Script,
    store::RunFolder,
};
use harness_workloads::{options::Values, systems::sim};
use serde_json::json;

mod dry;
mod end;
mod offered;
mod repeat;
mod scenario;
mod total;

pub use repeat::{relocated, relocated_as};
pub use scenario::{PlannedTry, plan_try, suite_has_system};

use end::RunEnd;

use super::{
    lab::{self, Afterwards, LabRequest},
    requested_faults::RequestedFaults,
    results,
};
use crate::{
    args::{LabChoice, RunArgs},
    elevate,
    failure::{Failure, chain},
    options::{self, RunConfig, file, scenario::NamedScenario},
    progress::{ProgressDisplay, watch_run},
    terminal,
    variables::misnamed_files,
};

/// Default number of simulated nodes.
const SIMULATED_NODES: usize = 5;

/// State shared by all runs of one `--repeat`.
struct RunCommand {
    args: RunArgs,
    /// Whether a configuration file was read.
    had_file: bool,
    config: RunConfig,
    faults: RequestedFaults,
    scenario: Option<NamedScenario>,
    script: Script,
    spec: Option<LabSpec>,
}

pub fn run(args: RunArgs) -> Result<Exit, Failure> {
    let (session, seed, plan) = RunCommand::read(args)?;
    if session.args.dry_run {
        session.print_configuration_sources();
        return Ok(session.dry_run(seed, &plan.to_plan()));
    }
    if let Some(spec) = &session.spec {
        lab::elevate_for(spec)?;
    }
    session.print_configuration_sources();
    session.run_all(seed)
}

fn on_signal(name: &str, level: CancelLevel) -> &'static str {
    match level {
        CancelLevel::Leave => "harness: healing, then exiting without a verdict",
        _ if name == "SIGINT" => {
            "harness: interrupted; stopping the load, healing and checking (Ctrl-C again skips the checks)"
        }
        _ => "harness: terminated; stopping the load, healing and checking",
    }
}

/// The lab that the run needs; none for a simulation.
fn spec(config: &RunConfig, lanes: &[Lane]) -> Result<Option<LabSpec>, Failure> {
    if config.system.simulated {
        if let Some(lane) = lanes.first() {
            return Err(Failure::usage(format!(
                "nemesis: {} needs real nodes, and the simulated system has none; use --nemesis none",
                lane.kind.name
            )));
        }
        return Ok(None);
    }
    let with_file = config.values.text("with-file").unwrap_or_default();
    let choice = LabChoice {
        lab: config.lab.clone(),
        nodes: config.nodes,
        suite: config.values.text("suite").map(str::to_owned),
        with_file: with_file
            .split_terminator(',')
            .map(|path| path.trim().into())
            .collect(),
    };
    lab::spec_with(&choice, config.configured.software).map(Some)
}

fn fresh_seed() -> Seed {
    // 24 bits, so that the seed is easy to type.
    let mixed = clock::wall_ns() ^ (u64::from(std::process::id()) << 32);
    Seed(mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40)
}

impl RunCommand {
    /// Merges flags, variables, the scenario and `harness.yaml`, in this order of precedence.
    fn read(args: RunArgs) -> Result<(Self, Seed, Schedule), Failure> {
        let usage = |error: YamlError| Failure::usage(error.to_string());
        let document = file::read(args.config.as_deref()).map_err(usage)?;
        let with_file = |mut values: Values| match &document {
            Some(document) => file::merge(&mut values, document)
                .map(|()| values)
                .map_err(usage),
            None => Ok(values),
        };
        let mut values = args.options.0.clone();
        let configured = with_file(values.clone())?;
        let scenario = options::scenario::merge(&mut values, &configured)?;
        let values = with_file(values)?;
        Self::prepare(args, values.clone(), document.is_some(), scenario)
            .map_err(|failure| file::with_origin(&values, failure))
    }

    /// Validates the configuration before anything is changed and before sudo is called.
    fn prepare(
        args: RunArgs,
        values: Values,
        had_file: bool,
        scenario: Option<NamedScenario>,
    ) -> Result<(Self, Seed, Schedule), Failure> {
        let config = RunConfig::new(values)?;
        let faults = match scenario.as_ref().map(|named| &named.scenario) {
            Some(scenario) if config.nemesis == "none" && !scenario.file.lanes.is_empty() => {
                RequestedFaults::of_scenario(&scenario.document)?
            }
            _ => RequestedFaults::read(&config.nemesis)?,
        };
        faults.check_workload(&*config.workload)?;
        let spec = spec(&config, &faults.lanes)?;
        faults.check_options(&config)?;
        let seed = config.seed.unwrap_or_else(fresh_seed);
        let mut session = Self {
            scenario,
            script: Script::default(),
            args,
            had_file,
            config,
            faults,
            spec,
        };
        let names = session.node_names();
        session.config.check_nodes(&names, session.spec.as_ref())?;
        session.script = session.compile_steps()?;
        let plan = session.plan(seed, &names)?;
        let can = session.config.configured.on(&[]).handles();
        let of_steps = session.script.example_faults(seed, names.len());
        for planned in plan.faults.iter().chain(&of_steps) {
            check_capabilities(&can, planned)
                .map_err(|error| Failure::usage(format!("nemesis: {error}")))?;
        }
        Ok((session, seed, plan))
    }

    /// Prints which file and variables applied, and warns about misnamed configuration files.
    fn print_configuration_sources(&self) {
        if self.args.config.is_none() {
            for ignored in misnamed_files(Path::new(".")) {
                terminal::eprint(&format!("warning: {ignored}"));
            }
        }
        if let Some(applied) = file::applied(&self.config.values) {
            terminal::eprint(&format!("configuration: {applied}"));
        }
    }

    fn node_names(&self) -> Vec<String> {
        match &self.spec {
            None => sim::nodes(self.config.nodes.unwrap_or(SIMULATED_NODES))
                .iter()
                .map(|node| node.name.to_string())
                .collect(),
            Some(spec) => spec.node_names(),
        }
    }

    fn plan(&self, seed: Seed, names: &[String]) -> Result<Schedule, Failure> {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let timing = FaultTiming {
            on_ms: ms(self.config.fault_on),
            off_ms: ms(self.config.fault_off),
            load_ms: ms(self.config.time_limit),
        };
        self.faults.plan(seed, &names, timing)
    }

    fn run_all(&self, first: Seed) -> Result<Exit, Failure> {
        let Some(spec) = &self.spec else {
            return lab::interruptible(on_signal, async |cancel| {
                self.run_repeats(first, None, cancel).await
            });
        };
        let request = LabRequest {
            command: "run",
            spec,
            inventory: self.config.lab.as_deref(),
            afterwards: match (self.args.down, self.args.leave_running) {
                (true, _) => Afterwards::Down,
                (_, true) => Afterwards::Keep,
                _ => Afterwards::Reuse,
            },
            on_signal,
        };
        lab::with_lab(&request, async |state, up, cancel| {
            self.run_repeats(first, Some((state, up)), cancel).await
        })
    }

    async fn run_repeats(
        &self,
        first: Seed,
        lab: Option<(&StateFolder, &Lab)>,
        cancel: &Cancel,
    ) -> Result<Exit, Failure> {
        let mut worst = Exit::Valid;
        let mut ends: Vec<RunEnd> = Vec::new();
        let mut failure = None;
        for number in 0..self.args.repeat {
            // Consecutive seeds, starting with the requested one.
            let seed = Seed(first.0.wrapping_add(u64::from(number)));
            match self.run_once(seed, lab, cancel).await {
                Ok(end) => {
                    worst = worst.worst(end.exit);
                    ends.push(end);
                }
                Err(failed) => failure = Some(failed),
            }
            if self.config.results.is_dir() {
                crate::catalog::refresh_index(&self.config.results);
            }
            let is_over = matches!(worst, Exit::LabDirty | Exit::HarnessFailure);
            if failure.is_some() || is_over || cancel.is_raised() {
                break;
            }
        }
        for line in total::lines(&ends, self.args.repeat) {
            match self.args.json {
                // With `--json`, stdout has exactly one line per run.
                true => terminal::eprint(&line),
                false => terminal::print(&line),
            }
        }
        failure.map_or(Ok(worst), Err)
    }

    async fn run_once(
        &self,
        seed: Seed,
        lab: Option<(&StateFolder, &Lab)>,
        cancel: &Cancel,
    ) -> Result<RunEnd, Failure> {
        let nodes = match lab {
            Some((_, lab)) => lab.nodes.clone(),
            None => sim::nodes(self.node_names().len()),
        };
        let plan = self.plan(seed, &self.node_names())?;
        let system = (self.config.configured.make)(&nodes, seed);
        let nemesis = self.all_faults().kinds();
        let kind = format!(
            "{}-{}-{}",
            self.config.system.name,
            self.config.workload.name(),
            nemesis.join("+")
        );
        let folder = results::store(&self.config.results)
            .create(&kind, clock::wall_ns())
            .map_err(|error| end::folder_failure(&error))?;
        self.store_inputs(&folder)
            .map_err(|error| end::folder_failure(&error))?;
        let active = lab.map(|(state, _)| state.root().join("ledger.jsonl"));
        if let (Some((state, _)), Some(active)) = (lab, &active) {
            state
                .set_active_ledger(Some(active))
                .map_err(|error| Failure::harness(chain(&error)))?;
        }
        let bars = Arc::new(ProgressDisplay::new());
        bars.line(&format!("run {}  seed {seed}", folder.id()));
        let live = Arc::new(LiveProgress::default());
        let watching = watch_run(Arc::clone(&bars), Arc::clone(&live), self.config.time_limit);
        let setting = RunSetup {
            meta: self.meta(seed, nemesis, &folder, lab.map(|(_, lab)| lab), &nodes),
            system,
            sample_interval: self.config.sample_interval(nodes.len()),
            agent_heals_after: self.config.agent_heals_after,
            pace: HeartbeatTiming::default(),
            workload: self.config.workload.clone(),
            script: self.script.clone(),
            plan,
            seed,
            concurrency: self.config.concurrency.clients(nodes.len()),
            rate: self.config.rate,
            skipped_operations: self.config.skipped_operations.clone(),
            saved_cluster: self.config.saved_cluster(),
            time_limit: self.config.time_limit,
            op_timeout: self.config.op_timeout,
            recovery_timeout: self.config.recovery_timeout,
            leave_running: self.args.leave_running,
            nodes,
            folder: folder.clone(),
            active_ledger: active,
            point: None,
            functions: None,
        };
        let conducted = conduct::conduct(setting, &live, cancel).await;
        watching.abort();
        let clean = conducted.as_ref().is_ok_and(|done| done.heal.is_clean());
        if let (Some((state, _)), true) = (lab, clean) {
            state
                .set_active_ledger(None)
                .map_err(|error| Failure::harness(chain(&error)))?;
        }
        let ended = match conducted {
            Ok(_) => self.judge(&folder, seed, &bars).await,
            Err(error) => self.failed(&error, &folder, seed, &bars).await,
        };
        bars.clear();
        if ended.is_ok() && !self.args.json {
            self.print_try(&folder);
        }
        // Under sudo, give the files to the invoking user.
        if let Err(error) = folder.hand_over() {
            terminal::eprint(&format!("harness: {}", chain(&error)));
        }
        ended
    }

    fn meta(
        &self,
        seed: Seed,
        nemesis: Vec<String>,
        folder: &RunFolder,
        lab: Option<&Lab>,
        nodes: &[Node],
    ) -> Meta {
        let mut options = self.config.workload.options();
        options["recovery_timeout_ms"] = json!(self.config.recovery_timeout.as_millis() as u64);
        let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
        // If membership changes, the checkers derive the final members from the history.
        if self.config.workload.membership().is_none() {
            options["live_nodes"] = json!(names);
        }
        let record = lab.map(|lab| &lab.record);
        let image = record
            .and_then(|record| record.image.clone())
            .unwrap_or_default();
        Meta {
            format_version: meta::FORMAT_VERSION,
            id: folder.id().to_owned(),
            harness_version: env!("CARGO_PKG_VERSION").to_owned(),
            git_commit: option_env!("HARNESS_GIT_COMMIT").map(ToOwned::to_owned),
            system: self.config.system.name.to_owned(),
            known_behaviour: Some((self.config.system.known_behaviour)()),
            simulated: self.config.system.simulated,
            workload: self.config.workload.name().to_owned(),
            nemesis,
            provider: record
                .map_or_else(String::new, |record| record.spec.kind().name().to_owned()),
            suite: record
                .and_then(|record| record.spec.recipe())
                .map_or_else(String::new, |recipe| recipe.suite().to_string()),
            image_hash: image,
            seed: seed.0,
            time_limit_s: self.config.time_limit.as_secs_f64(),
            started_wall_ns: clock::wall_ns(),
            config: self.config_json(seed),
            settings: self.settings(seed),
            workload_options: options,
            command_line: std::env::args().collect(),
            repeat: self.repeat_arguments(folder, seed),
            environment: environment(),
            ..Meta::default()
        }
    }
}

fn environment() -> std::collections::BTreeMap<String, String> {
    let read = |path: &str| std::fs::read_to_string(path).map(|text| text.trim().to_owned());
    let memory = read("/proc/meminfo").ok().and_then(|text| {
        text.lines().find_map(|line| {
            line.strip_prefix("MemTotal:")
                .map(|rest| rest.trim().to_owned())
        })
    });
    let processors = std::thread::available_parallelism().map(|count| count.to_string());
    [
        ("kernel", read("/proc/sys/kernel/osrelease").ok()),
        ("memory", memory),
        ("processors", processors.ok()),
        (
            "timeouts scaled by",
            Some(patience::factor())
                .filter(|factor| *factor > 1)
                .map(|factor| factor.to_string()),
        ),
        (
            "elevated by sudo",
            elevate::is_root()
                .then(|| std::env::var("SUDO_USER").ok())
                .flatten(),
        ),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some((name.to_owned(), value?)))
    .collect()
}
