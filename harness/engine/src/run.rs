//! One run: validates its request, builds a `RunSetup` on the lab, executes it, then checks and reports.

use std::{collections::BTreeSet, sync::Arc};

use harness_config::options::Values;
use harness_core::{exit::Exit, length, seed::Seed};
use harness_lab::{
    Node,
    lab::Lab,
    provider::{LabRecord, LabSpec},
    state::StateFolder,
};
use harness_nemesis::{
    exec::check_capabilities,
    line_points::SideOfLines,
    plan::{FaultTiming, Lane, Schedule},
};
use harness_run::{
    cancel::{Cancel, CancelLevel},
    clock,
    conduct::{self, PointSetup, RunSetup},
    heartbeat::HeartbeatTiming,
    live::LiveProgress,
    node_files::NodeFiles,
    scenario::script::Script,
    store::RunFolder,
};
use harness_workloads::systems::{
    from_file::{self, format::IMAGE},
    sim,
};

pub(crate) mod api_writes;
mod end;
mod meta;
pub mod offered;
pub mod overlaps;
mod portable;
mod procedures;
mod repeat;
mod scenario;

pub use end::RunEnd;
pub(crate) use portable::copied_lab;
pub use scenario::suite_has_system;

pub use crate::results::repeat::{relocated, relocated_as};
use crate::{
    changed_lines,
    checkout::{self, Checkout, CheckoutBuilder, ResolvedRequest},
    failure::{ClassifiedFailure, Failure, chain},
    image,
    lab::{self, Afterwards, LabRequest},
    observer,
    options::{RunConfig, faults::RequestedFaults, file, scenario::NamedScenario},
    request::{MergedOptions, RunRequest},
    results,
    results::known::KnownSignatures,
};

/// Default number of simulated nodes.
const SIMULATED_NODES: usize = 5;

/// A valid request, with everything that it names read. Nothing has been changed, and no root was needed.
pub struct PreparedRun {
    request: RunRequest,
    /// Whether a configuration file was read.
    had_file: bool,
    /// It is built when the run is executed.
    checkout: Option<Checkout>,
    /// The defects that the results call known, in place of the built-in ones.
    known: Option<KnownSignatures>,
    /// Set if the run is on one side of a comparison.
    lines: Option<SideOfLines>,
    pub config: RunConfig,
    pub faults: RequestedFaults,
    pub scenario: Option<NamedScenario>,
    pub script: Script,
    /// `None` for a simulation.
    pub lab: Option<LabSpec>,
    /// As requested, or drawn.
    pub seed: Seed,
}

fn on_signal(name: &str, level: CancelLevel) -> &'static str {
    match level {
        CancelLevel::Leave => "harness: healing, then exiting without a verdict",
        _ if name == "SIGINT" => {
            "harness: interrupted; ending this phase, but not healing or collecting (Ctrl-C again skips the checks)"
        }
        _ => "harness: terminated; ending this phase, but not healing or collecting",
    }
}

/// The lab that the run needs; none for a simulation.
fn lab_of(config: &RunConfig, lanes: &[Lane], in_pool: bool) -> Result<Option<LabSpec>, Failure> {
    if config.system.simulated {
        if let Some(lane) = lanes.first() {
            return Err(Failure::usage(format!(
                "nemesis: {} needs real nodes, and the simulated system has none; use --nemesis none",
                lane.kind.name
            )));
        }
        return Ok(None);
    }
    if config.values.get("source").is_some() && from_file::image_of(&config.configured).is_some() {
        return Err(Failure::usage(
            "source: the harness builds for its nodes, not for an image; build an image of the checkout, and give it with --image",
        ));
    }
    if let Some(product) = from_file::image_of(&config.configured) {
        image::require_file(IMAGE, &product)?;
    }
    let spec = lab::spec_of_options(&config.values, config.configured.software, in_pool)?;
    lab::with_image_of(&config.configured, spec).map(Some)
}

pub fn fresh_seed() -> Seed {
    // 24 bits, so that the seed is easy to type.
    let mixed = clock::wall_ns() ^ (u64::from(std::process::id()) << 32);
    Seed(mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40)
}

impl PreparedRun {
    /// Merges the options, the scenario and the configuration file, in this order of precedence, and validates them.
    pub fn new(request: &RunRequest) -> Result<Self, Failure> {
        let ResolvedRequest { options, checkout } = checkout::resolve(request)?;
        let MergedOptions {
            values,
            scenario,
            had_file,
            ..
        } = options;
        let run = Self::validate(request, values.clone(), had_file, scenario, None)
            .map_err(|failure| file::with_origin(&values, failure))?;
        Ok(Self { checkout, ..run })
    }

    /// Makes the run's results compare its failures with these defects, in place of the built-in ones.
    #[must_use]
    pub fn with_known_defects(self, known: KnownSignatures) -> Self {
        Self {
            known: Some(known),
            ..self
        }
    }

    /// This run after its checkout was built or its image was pinned, of which `request` names the result.
    fn with_request(&self, request: &RunRequest) -> Result<Self, Failure> {
        // No `..` here: a new field does not compile until it is either carried over or listed as made from the request.
        let Self {
            known,
            seed,
            request: _,
            had_file: _,
            checkout: _,
            lines: _,
            config: _,
            faults: _,
            scenario: _,
            script: _,
            lab: _,
        } = self;
        Ok(Self {
            known: known.clone(),
            seed: *seed,
            ..Self::new(request)?
        })
    }

    /// The checkout that the run would build first, if it has one.
    pub(crate) fn into_checkout(self) -> Option<Checkout> {
        self.checkout
    }

    /// A run on a lab that is chosen already. The request names no file, and the scenario has no options.
    pub(crate) fn on_lab(
        request: &RunRequest,
        scenario: Option<NamedScenario>,
        lab: LabSpec,
    ) -> Result<Self, Failure> {
        Self::validate(request, request.values()?, false, scenario, Some(lab))
    }

    fn validate(
        request: &RunRequest,
        values: Values,
        had_file: bool,
        scenario: Option<NamedScenario>,
        lab: Option<LabSpec>,
    ) -> Result<Self, Failure> {
        let mut config = RunConfig::new(values.clone())?;
        let faults = match (
            &request.lanes,
            scenario.as_ref().map(|named| &named.scenario),
        ) {
            (Some(lanes), _) => RequestedFaults::of_text(lanes)?,
            (_, Some(scenario))
                if config.nemesis == "none" && !scenario.written().lanes.is_empty() =>
            {
                RequestedFaults::of_scenario(&scenario.document)?
            }
            _ => RequestedFaults::of_config(&config)?,
        };
        let lab = match lab {
            Some(chosen) => Some(chosen),
            None => lab_of(&config, &faults.lanes, request.in_pool)?,
        };
        if !api_writes::are_allowed(lab.as_ref(), &config.values) {
            config = RunConfig::with_api_access(values, false)?;
        }
        let seed = config.seed.unwrap_or_else(fresh_seed);
        let mut run = Self {
            request: request.clone(),
            had_file,
            checkout: None,
            known: None,
            lines: changed_lines::side_of_run(&config.values)?,
            config,
            faults,
            scenario,
            script: Script::default(),
            lab,
            seed,
        };
        let names = run.node_names();
        let single = run
            .config
            .single_start(&names)?
            .map(conduct::SingleStart::f);
        run.faults.check_operations(&*run.config.workload, single)?;
        run.faults.check_options(&run.config)?;
        run.config.check_nodes(&names, run.lab.as_ref())?;
        if let Some(participants) = run.config.participants(&names)? {
            run.faults.name_participants(&participants, &names)?;
        }
        run.script = run.compile_steps()?;
        run.check_api_writes()?;
        if run.config.has_single_change() && !run.script.steps.is_empty() {
            return Err(Failure::usage(
                "only: the scenario's steps make the changes; leave it out",
            ));
        }
        if let Some(step) = run.script.first_step_with_sql()
            && !run.config.has_sql()
        {
            let (line, needs) = (step.line, crate::options::sql::NEEDS_SQL);
            return Err(Failure::usage(format!(
                "scenario: the send in line {line} {needs}; write send: add"
            )));
        }
        run.check_procedures()?;
        let plan = run.plan(seed)?;
        // A file of lanes may be the record of an earlier run, which must remain repeatable.
        if run.faults.file().is_none() {
            overlaps::refuse_certain(&plan)?;
        }
        let capabilities = &run.config.offer.capabilities;
        let of_steps = run.script.example_faults(seed, names.len());
        let has_machines = run
            .lab
            .as_ref()
            .is_some_and(|lab| lab.traits().has_machines);
        for planned in plan.faults.iter().chain(&of_steps) {
            check_capabilities(capabilities, planned)
                .and_then(|()| planned.kind.check_machines(has_machines))
                .map_err(|error| Failure::usage(format!("nemesis: {error}")))?;
        }
        for planned in &plan.faults {
            planned
                .check_roles(capabilities, &names)
                .map_err(|error| Failure::usage(format!("nemesis: {error}")))?;
        }
        Ok(run)
    }

    pub fn node_names(&self) -> Vec<String> {
        match &self.lab {
            None => sim::nodes(self.config.nodes.unwrap_or(SIMULATED_NODES))
                .iter()
                .map(|node| node.name.to_string())
                .collect(),
            Some(spec) => spec.node_names(),
        }
    }

    /// The faults that a run with this seed injects.
    pub fn plan(&self, seed: Seed) -> Result<Schedule, Failure> {
        let names = self.node_names();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let timing = FaultTiming {
            on_ms: length::ms(self.config.fault_on),
            off_ms: length::ms(self.config.fault_off),
            load_ms: length::ms(self.config.time_limit),
        };
        let mut plan = self.faults.plan(seed, &names, timing)?;
        if self.config.has_single_change() {
            // The load ends with the change, before any lane's second fault.
            let mut lanes = BTreeSet::new();
            plan.faults.retain(|fault| lanes.insert(fault.lane));
            plan = Schedule::new(seed, plan.faults);
        }
        Ok(plan)
    }

    /// Makes `repeat` runs on one lab, with consecutive seeds, and returns the worst of their exit codes. It ends early
    /// on a signal, or if the harness fails or leaves a fault. For containers the process must be root.
    pub fn execute_classified(
        &self,
        repeat: u32,
        on_end: &mut dyn FnMut(RunEnd),
    ) -> Result<Exit, ClassifiedFailure> {
        if let Some(checkout) = &self.checkout {
            let results = &self.config.results;
            let built = CheckoutBuilder::with_results(results).build(checkout)?;
            let request = built.request.with("results", results.to_string_lossy());
            return self
                .with_request(&request)?
                .execute_classified(repeat, on_end);
        }
        if from_file::image_of(&self.config.configured).is_some_and(|it| it.digest().is_none()) {
            let request = image::pinned(self.request.clone())?;
            return self
                .with_request(&request)?
                .execute_classified(repeat, on_end);
        }
        // The lab's session knows only plain failures, so that of a run waits here until the session has ended.
        let mut failure_of_run = None;
        let mut run_all = async |lab: Option<(&StateFolder, &Lab)>, cancel: &Cancel| {
            let mut worst = Exit::Valid;
            for number in 0..repeat {
                let seed = Seed(self.seed.0.wrapping_add(number.into()));
                let ended = self.run_once(seed, lab, cancel, on_end).await;
                if self.config.results.is_dir() {
                    results::catalog::refresh_index(&self.config.results);
                }
                match ended {
                    Ok(exit) => worst = worst.worst(exit),
                    Err(failure) => {
                        failure_of_run = Some(failure);
                        break;
                    }
                }
                if matches!(worst, Exit::LabDirty | Exit::HarnessFailure) || cancel.is_raised() {
                    break;
                }
            }
            worst
        };
        let exit = match &self.lab {
            None => lab::interruptible(on_signal, async |cancel| Ok(run_all(None, cancel).await))?,
            Some(spec) => {
                let request = LabRequest {
                    command: "run",
                    spec,
                    inventory: self.config.lab.as_deref(),
                    afterwards: self.request.afterwards,
                    on_signal,
                };
                lab::with_lab(&request, async |state, up, cancel| {
                    Ok(run_all(Some((state, up)), cancel).await)
                })?
            }
        };
        failure_of_run.map_or(Ok(exit), Err)
    }

    /// Stores the run's inputs in its folder, and returns what conducts it on these nodes.
    pub(crate) fn setup(
        &self,
        seed: Seed,
        plan: Schedule,
        nodes: Vec<Node>,
        folder: &RunFolder,
        lab: Option<&LabRecord>,
    ) -> Result<RunSetup, Failure> {
        self.store_inputs(folder)
            .map_err(|error| end::folder_failure(&error))?;
        let config = &self.config;
        if let Some(workload) = harness_workloads::api::of(&*config.workload) {
            let is_own_lab = self
                .lab
                .as_ref()
                .is_some_and(|lab| lab.traits().makes_nodes);
            let changed = self.lines.iter().flat_map(|lines| &lines.plan.lines);
            workload.begin_run(
                is_own_lab,
                changed.map(|line| line.place.file.clone()).collect(),
            );
        }
        let system = (config.configured.make)(&nodes, seed);
        Ok(RunSetup {
            meta: self.meta(seed, self.all_faults().kinds(), folder, lab, &nodes),
            point: config
                .has_single_change()
                .then(|| PointSetup::new(&*system)),
            system,
            sample_interval: config.sample_interval(nodes.len()),
            agent_heals_after: config.agent_heals_after,
            heartbeat: HeartbeatTiming::default(),
            workload: config.workload.clone(),
            releases: self.releases()?,
            script: self.script.clone(),
            plan,
            seed,
            concurrency: config.concurrency.clients(nodes.len()),
            rate: config.rate,
            skipped_operations: config.skipped_operations.clone(),
            saved_cluster: config.saved_cluster(),
            records_coverage: config.values.switch("coverage"),
            time_limit: config.time_limit,
            op_timeout: config.op_timeout,
            recovery_timeout: config.recovery_timeout,
            leave_running: self.request.afterwards == Afterwards::Keep,
            nodes,
            folder: folder.clone(),
            active_ledger: None,
            functions: None,
        })
    }

    async fn run_once(
        &self,
        seed: Seed,
        lab: Option<(&StateFolder, &Lab)>,
        cancel: &Cancel,
        on_end: &mut dyn FnMut(RunEnd),
    ) -> Result<Exit, ClassifiedFailure> {
        let nodes = match lab {
            Some((_, lab)) => lab.nodes.clone(),
            None => sim::nodes(self.node_names().len()),
        };
        let plan = self.plan(seed)?;
        let kind = format!(
            "{}-{}-{}",
            self.config.system.name,
            self.config.workload.name(),
            self.all_faults().kinds().join("+")
        );
        let folder = results::store(&self.config.results)
            .create(&kind, clock::wall_ns())
            .map_err(|error| end::folder_failure(&error))?;
        let setup = self.setup(seed, plan, nodes, &folder, lab.map(|(_, lab)| &lab.record))?;
        let active = lab.map(|(state, _)| state.root().join("ledger.jsonl"));
        if let (Some((state, _)), Some(active)) = (lab, &active) {
            state
                .set_active_ledger(Some(active))
                .map_err(Failure::harness_of)?;
        }
        observer::note(&format!("run {}  seed {seed}", folder.id()));
        let live = Arc::new(LiveProgress::default());
        let watching = observer::get().watch_run(Arc::clone(&live), self.config.time_limit);
        let setup = RunSetup {
            active_ledger: active,
            ..setup
        };
        let files = NodeFiles::new(&setup.nodes, &setup.system);
        let conducted = conduct::conduct_compared(setup, self.lines.clone(), &live, cancel).await;
        if let Some(task) = watching {
            task.abort();
            // It must not set a status after the last one is cleared.
            let _ = task.await;
        }
        let clean = conducted.as_ref().is_ok_and(|done| done.heal.is_clean());
        if let (Some((state, _)), true) = (lab, clean) {
            state.set_active_ledger(None).map_err(Failure::harness_of)?;
        }
        let (end, failure) = self
            .end_unless_interrupted(conducted.err(), &folder, seed, files, cancel)
            .await;
        observer::clear();
        // Under sudo, give the files to the invoking user.
        if let Err(error) = folder.hand_over() {
            observer::note(&format!("harness: {}", chain(&error)));
        }
        let exit = end.as_ref().map_or(Exit::HarnessFailure, |end| end.exit);
        end.into_iter().for_each(on_end);
        failure.map_or(Ok(exit), Err)
    }
}
