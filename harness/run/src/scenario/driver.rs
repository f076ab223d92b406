//! Executes a scenario's steps in order, beside the load.
//!
//! 1. The first step that does not end as expected stops the steps.
//! 2. An operation is never cut short: it completes or times out, as in the interpreter.
//! 3. When [`StepDriver::run`] returns, no step runs and every step's fault was healed or left to the final heal.

use std::{collections::BTreeMap, pin::Pin, sync::Arc, time::Duration};

use harness_core::{history::Outcome, order::OrderBy, seed::Seed};
use harness_nemesis::{
    exec::{Executor, StartedFault},
    plan::Planned,
};
use harness_workloads::{check::asker::Reply, systems::offer, workload::Workload};
use rand::Rng;
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{sleep, timeout},
};

pub use super::actions::StepCluster;
use super::{
    actions::{PickedNodes, StepAttempt, WITHIN},
    gate::LoadSwitch,
    outcome::{RequiredFault, StepLog, StepRecord},
    questions::CurrentCheck,
    roles::{Roles, has_roles},
    script::{
        ALL, FaultAction, Script, ScriptStep, StepAction, StepRequest, parse_fault, substitute,
        without_repeats,
    },
};
use crate::cancel::CancelLevel;

/// Faults of steps are numbered from here, above the faults and lanes of any plan.
pub(super) const FIRST_FAULT: u32 = 1_000_000;
/// The duration of a fault that only a step or the end of the load heals: the longest time limit.
const UNTIL_HEALED_MS: u64 = 7 * 24 * 3_600_000;
const IDLE_POLL: Duration = Duration::from_millis(10);
/// How much of a step's answer is stored.
const ANSWER_CHARS: usize = 2000;

impl Script {
    /// The faults that the nodes must support.
    pub fn example_faults(&self, seed: Seed, nodes: usize) -> Vec<Planned> {
        let example = |(id, lane)| Planned::on_demand(seed, id, lane, UNTIL_HEALED_MS, nodes);
        (1..).zip(self.faults()).map(example).collect()
    }

    /// The process numbers that the steps need: one for each operation and for each batch.
    pub(crate) fn processes(&self) -> u64 {
        let needed = |step: &ScriptStep| match &step.action {
            StepAction::Request(
                StepRequest::Join { members, .. } | StepRequest::Remove { members, .. },
            ) => members.split('+').count() as u64 + 1,
            StepAction::Request(StepRequest::Send { nodes_max, .. }) => *nodes_max as u64,
            StepAction::Request(
                StepRequest::Procedure { .. } | StepRequest::AddedProcedure { .. },
            ) => 1,
            StepAction::Request(StepRequest::WrongRequests { list, .. }) => {
                list.operations_max() as u64
            }
            StepAction::Api(_) => super::api::PROCESSES,
            _ => 0,
        };
        self.steps.iter().map(needed).sum()
    }
}

/// How a step has ended.
enum StepEnd {
    Attempt(StepAttempt),
    Reply(Reply),
    /// The system lacks this word of the step's `needs`.
    PassedOver(String),
}

type StepWork = Pin<Box<dyn Future<Output = StepEnd> + Send>>;

struct BackgroundStep {
    step: ScriptStep,
    start_ns: u64,
    /// Returns the time of its end too.
    task: JoinHandle<(StepEnd, u64)>,
}

pub struct StepDriver<'a> {
    cluster: Arc<StepCluster>,
    executor: Option<Arc<Executor>>,
    switch: Arc<LoadSwitch>,
    seed: Seed,
    picked: PickedNodes,
    faults: Vec<(&'a ScriptStep, StartedFault)>,
    background: Vec<BackgroundStep>,
    check: CurrentCheck,
    /// By their place in the file.
    required: BTreeMap<&'a str, RequiredFault>,
    log: StepLog,
    has_settled: Arc<Notify>,
    workload: Option<Arc<dyn Workload>>,
}

impl<'a> StepDriver<'a> {
    pub fn new(
        cluster: StepCluster,
        executor: Option<Arc<Executor>>,
        switch: Arc<LoadSwitch>,
        seed: Seed,
    ) -> Self {
        Self {
            cluster: Arc::new(cluster),
            executor,
            switch,
            seed,
            picked: PickedNodes::new(),
            faults: Vec::new(),
            has_settled: Arc::default(),
            workload: None,
            background: Vec::new(),
            check: CurrentCheck::default(),
            required: BTreeMap::new(),
            log: StepLog::default(),
        }
    }

    pub async fn run(mut self, script: &'a Script) -> StepLog {
        for (number, step) in (0..).zip(&script.steps) {
            if let StepAction::Fault(FaultAction {
                optional: false,
                text,
                ..
            }) = &step.action
                && offer::lacking(&*self.cluster.system, &step.needs).is_none()
            {
                let fault = RequiredFault {
                    line: step.line,
                    fault: text.clone(),
                    planned: Vec::new(),
                };
                self.required.entry(&step.field).or_insert(fault);
            }
            if self.cluster.stop.is_raised() {
                self.log
                    .stopped
                    .get_or_insert_with(|| format!("line {}: the load ended first", step.line));
            }
            if self.log.stopped.is_none() {
                self.run_step(number, step).await;
            }
        }
        if self.log.stopped.is_some() {
            self.cluster.stop.raise(CancelLevel::Stop);
        }
        self.finish_background(|_| true).await;
        self.switch.end();
        self.heal(|_| true).await;
        let mut assertions = script
            .steps
            .iter()
            .filter(|step| step.is_assertion)
            .peekable();
        self.log.has_skipped_assertions = assertions.peek().is_some()
            && assertions.all(|step| offer::lacking(&*self.cluster.system, &step.needs).is_some());
        self.log.steps.order_by_key(|record| record.start_ns);
        self.log.faults = self.required.into_values().collect();
        self.log
    }

    fn now_ns(&self) -> u64 {
        self.cluster.recorder.clock().now_ns()
    }

    /// `has_settled` is notified after each `wait: settled` during a fault.
    pub(crate) fn notifying(self, has_settled: Arc<Notify>) -> Self {
        Self {
            has_settled,
            ..self
        }
    }

    pub(crate) fn with_workload(self, workload: Arc<dyn Workload>) -> Self {
        Self {
            workload: Some(workload),
            ..self
        }
    }

    fn draw_ms(&self, number: u32, (from_ms, to_ms): (u64, u64)) -> u64 {
        self.seed
            .stream("scenario/times")
            .draw(number.into())
            .random_range(from_ms..=to_ms)
    }

    async fn run_step(&mut self, number: u32, step: &'a ScriptStep) {
        let start_ns = self.now_ns();
        if let Some(word) = offer::lacking(&*self.cluster.system, &step.needs) {
            return self.record(
                step,
                (start_ns, start_ns),
                StepEnd::PassedOver(word.to_owned()),
            );
        }
        if !matches!(
            step.action,
            StepAction::Request(_) | StepAction::Ask(_) | StepAction::Shell(_) | StepAction::Api(_)
        ) {
            let result = self.control(number, step).await;
            return self.record(step, (start_ns, self.now_ns()), StepEnd::Attempt(result));
        }
        let (step, work) = match self.prepare(step).await {
            Ok(prepared) => prepared,
            Err(why) => {
                return self.record(step, (start_ns, self.now_ns()), StepEnd::Attempt(Err(why)));
            }
        };
        if step.background {
            let clock = self.cluster.recorder.clock();
            let task = tokio::spawn(async move { (work.await, clock.now_ns()) });
            return self.background.push(BackgroundStep {
                step,
                start_ns,
                task,
            });
        }
        let end = work.await;
        if matches!(step.action, StepAction::Request(StepRequest::Settled))
            && !self.faults.is_empty()
        {
            self.has_settled.notify_one();
            // The reading must begin before the next step does.
            tokio::task::yield_now().await;
        }
        self.record(&step, (start_ns, self.now_ns()), end);
    }

    /// The step with names of nodes in place of their roles.
    async fn bind(&self, step: &ScriptStep) -> Result<ScriptStep, String> {
        if !has_roles(&self.cluster, step) {
            return Ok(step.clone());
        }
        let roles = Roles::now(&self.cluster, self.executor.as_deref())?;
        roles.bind(step, &self.picked).await
    }

    /// Finds the nodes of a step that is sent to nodes. Returns the step with those, and the work of sending it.
    async fn prepare(&mut self, step: &ScriptStep) -> Result<(ScriptStep, StepWork), String> {
        let bound = self.bind(step).await?;
        let (cluster, step, picked) = (
            Arc::clone(&self.cluster),
            bound.clone(),
            self.picked.clone(),
        );
        let work: StepWork = match bound.action.clone() {
            StepAction::Ask(question) => {
                let roles = Roles::now(&self.cluster, self.executor.as_deref())?;
                let audience = self.check.audience(&self.cluster, &roles).await?;
                let asker = Arc::clone(&self.check.asker);
                Box::pin(async move {
                    let asked =
                        cluster.ask(&question, step.via.as_deref(), (&asker, &audience), &picked);
                    asked
                        .await
                        .map_or_else(|why| StepEnd::Attempt(Err(why)), StepEnd::Reply)
                })
            }
            StepAction::Shell(script) => {
                let roles = Roles::now(&self.cluster, self.executor.as_deref())?;
                let audience = self
                    .check
                    .audience_of_command(&self.cluster, &roles, &script, step.via.as_deref())
                    .await?;
                let asker = Arc::clone(&self.check.asker);
                Box::pin(async move {
                    let running = cluster.shell(&script, &step, (&asker, &audience), &picked);
                    StepEnd::Attempt(running.await)
                })
            }
            StepAction::Api(task) => {
                let sending = super::api::send(cluster, self.workload.clone(), task);
                Box::pin(async move { StepEnd::Attempt(sending.await) })
            }
            StepAction::Request(request) => Box::pin(async move {
                StepEnd::Attempt(cluster.request(&request, &step, &picked).await)
            }),
            _ => return Err("the step is sent to no node".to_owned()),
        };
        Ok((bound, work))
    }

    /// Performs a step that changes the driver's own state.
    async fn control(&mut self, number: u32, step: &'a ScriptStep) -> StepAttempt {
        match &step.action {
            StepAction::Phase
            | StepAction::Request(_)
            | StepAction::Ask(_)
            | StepAction::Shell(_)
            | StepAction::Api(_) => {}
            StepAction::Begin(name) => {
                self.check = CurrentCheck::named(name);
                self.picked.clear();
            }
            StepAction::Wait { range_ms } => {
                let time = Duration::from_millis(self.draw_ms(number, *range_ms));
                self.cluster.unless_stopped(sleep(time)).await?;
            }
            StepAction::Load { on } => {
                self.switch.set_paused(!on);
                while !(*on || self.switch.is_idle() || self.cluster.stop.is_raised()) {
                    sleep(IDLE_POLL).await;
                }
            }
            StepAction::Pick(pick) => {
                let result = match self.bind(step).await {
                    Ok(bound) => self.cluster.pick(*pick, &bound, &self.picked).await,
                    Err(why) => Err(why),
                };
                let name = step.name.clone().unwrap_or_default();
                let node = match &result {
                    Ok((Outcome::Ok, node)) => Some(node.clone()),
                    _ => self.cluster.member_or_first(self.picked.get(&name)),
                };
                self.picked.extend(node.map(|node| (name, node)));
                return result;
            }
            StepAction::Fault(fault) => return self.inject(number, step, fault).await,
            StepAction::Heal(names) => return Ok(self.heal(|step| is_named(step, names)).await),
            StepAction::Await(names) => return self.wait_for(names, step.within).await,
        }
        Ok((Outcome::Ok, String::new()))
    }

    fn record(&mut self, step: &ScriptStep, (start_ns, end_ns): (u64, u64), end: StepEnd) {
        let (outcome, answer, is_expected) = match &end {
            StepEnd::Attempt(Ok((outcome, answer))) => {
                let text = super::shell::without_names(answer);
                let matches = step
                    .matches
                    .as_ref()
                    .is_none_or(|it| it.is_match(text.as_bytes()));
                (
                    Some(*outcome),
                    answer.clone(),
                    step.expected.accepts(*outcome) && matches,
                )
            }
            StepEnd::Attempt(Err(why)) => (None, why.clone(), false),
            StepEnd::Reply(reply) => (
                Some(reply.answer.outcome()),
                reply.to_string(),
                reply.difference.is_none(),
            ),
            StepEnd::PassedOver(word) => (None, format!("it needs {word}"), true),
        };
        let record = StepRecord {
            line: step.line,
            step: step.text.clone(),
            name: step.name.clone(),
            start_ns,
            end_ns,
            outcome,
            answer: answer.trim().chars().take(ANSWER_CHARS).collect(),
        };
        tracing::info!("{record}");
        super::step_facts::add(&mut self.log.facts, step, &record, &self.picked);
        if !is_expected && self.log.stopped.is_none() {
            self.log.stopped = Some(record.to_string());
            self.log.stopped_line = Some(step.line);
            self.log.assertion_failed = step.is_assertion && outcome.is_some();
            let reply = match &end {
                StepEnd::Reply(reply) => Some(reply),
                _ => None,
            };
            let check = self
                .check
                .name
                .as_deref()
                .filter(|_| self.log.assertion_failed);
            self.log.facts.failed_assertion = check
                .and_then(|check| super::step_facts::failed_assertion(check, step, &record, reply));
        }
        if let Some(step) = self
            .intervention(step)
            .filter(|_| !matches!(end, StepEnd::PassedOver(_)))
        {
            self.log.interventions.push(StepRecord {
                step,
                ..record.clone()
            });
        }
        self.log.steps.push(record);
    }

    /// Describes a step for [`StepLog::interventions`].
    fn intervention(&self, step: &ScriptStep) -> Option<String> {
        let text = match &step.action {
            StepAction::Shell(script) => {
                let own = self.check.own.as_ref().map(|node| node.name.as_str());
                let nodes = step.via.as_deref().or(own).unwrap_or("a member");
                format!("shell on {nodes}: {}", script.trim())
            }
            StepAction::Request(StepRequest::Assign { .. } | StepRequest::Transfer { .. }) => {
                step.text.clone()
            }
            _ => return None,
        };
        Some(substitute(&text, |name| self.picked.get(name).cloned()))
    }

    async fn inject(
        &mut self,
        number: u32,
        step: &'a ScriptStep,
        fault: &FaultAction,
    ) -> StepAttempt {
        let executor = self.executor.as_ref().ok_or("this run takes no faults")?;
        let nodes: Vec<&str> = self
            .cluster
            .nodes
            .iter()
            .map(|node| node.name.as_str())
            .collect();
        let lane = parse_fault(
            &without_repeats(&substitute(&fault.text, |name| {
                self.picked.get(name).cloned()
            })),
            &nodes,
        )?;
        let on_ms = fault
            .duration_ms
            .map_or(UNTIL_HEALED_MS, |range| self.draw_ms(number, range));
        let id = FIRST_FAULT + number;
        let planned = Planned::on_demand(self.seed, id, &lane, on_ms, nodes.len());
        let mut started = match fault.optional {
            true => executor.start_optional(planned),
            false => executor.start(planned),
        };
        if let Some(required) = self.required.get_mut(step.field.as_str()) {
            required.planned.push(id);
        }
        let ready = match step.background {
            true => Ok(()),
            false => self.cluster.unless_stopped(started.ready()).await,
        };
        self.faults.push((step, started));
        ready.map(|()| (Outcome::Ok, String::new()))
    }

    /// Heals the chosen faults at once.
    async fn heal(&mut self, is_chosen: impl Fn(&ScriptStep) -> bool) -> (Outcome, String) {
        let chosen = self.faults.iter_mut().filter(|(step, _)| is_chosen(step));
        let chosen: Vec<_> = chosen.inspect(|(_, fault)| fault.end()).collect();
        let mut result = (Outcome::Ok, String::new());
        for (step, fault) in chosen {
            if !fault.healed().await {
                result = (
                    Outcome::Info,
                    format!("the heal of line {} was not confirmed", step.line),
                );
            }
        }
        result
    }

    /// Waits for the latest fault of each name, and for background steps, which have their own deadlines.
    async fn wait_for(&mut self, names: &[String], within: Option<Duration>) -> StepAttempt {
        self.finish_background(|step| is_named(step, names)).await;
        let within = within.unwrap_or(WITHIN);
        for name in names {
            let latest = self
                .faults
                .iter_mut()
                .rfind(|(step, _)| step.name.as_ref() == Some(name));
            if let Some((_, fault)) = latest
                && self
                    .cluster
                    .unless_stopped(timeout(within, fault.observed()))
                    .await?
                    != Ok(true)
            {
                return Ok((
                    Outcome::Fail,
                    format!("{name} did not take effect within {within:?}"),
                ));
            }
        }
        Ok((Outcome::Ok, String::new()))
    }

    async fn finish_background(&mut self, is_chosen: impl Fn(&ScriptStep) -> bool) {
        let chosen: Vec<_> = self
            .background
            .extract_if(.., |running| is_chosen(&running.step))
            .collect();
        for BackgroundStep {
            step,
            start_ns,
            task,
        } in chosen
        {
            let (end, end_ns) = task
                .await
                .unwrap_or_else(|error| (StepEnd::Attempt(Err(error.to_string())), self.now_ns()));
            self.record(&step, (start_ns, end_ns), end);
        }
    }
}

fn is_named(step: &ScriptStep, names: &[String]) -> bool {
    names
        .iter()
        .any(|name| name == ALL || Some(name) == step.name.as_ref())
}
