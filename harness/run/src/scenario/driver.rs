//! Executes a scenario's steps in order, beside the load.
//!
//! 1. The first step that does not end as expected stops the steps.
//! 2. An operation is never cut short: it completes or times out, as in the interpreter.
//! 3. When [`StepDriver::run`] returns, no step runs and every step's fault was healed or left to the final heal.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use harness_core::{history::Outcome, order::OrderBy, seed::Seed};
use harness_nemesis::{
    exec::{Executor, StartedFault},
    plan::Planned,
};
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
            StepAction::Request(
                StepRequest::Send { .. }
                | StepRequest::Procedure { .. }
                | StepRequest::AddedProcedure { .. },
            ) => 1,
            StepAction::Request(StepRequest::WrongRequests { list, .. }) => {
                list.operations_max() as u64
            }
            _ => 0,
        };
        self.steps.iter().map(needed).sum()
    }
}

struct BackgroundStep<'a> {
    step: &'a ScriptStep,
    start_ns: u64,
    /// Returns the time of its end too.
    task: JoinHandle<(StepAttempt, u64)>,
}

pub struct StepDriver<'a> {
    cluster: Arc<StepCluster>,
    executor: Option<Arc<Executor>>,
    switch: Arc<LoadSwitch>,
    seed: Seed,
    picked: PickedNodes,
    faults: Vec<(&'a ScriptStep, StartedFault)>,
    background: Vec<BackgroundStep<'a>>,
    /// By their place in the file.
    required: BTreeMap<&'a str, RequiredFault>,
    log: StepLog,
    has_settled: Arc<Notify>,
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
            background: Vec::new(),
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

    fn draw_ms(&self, number: u32, (from_ms, to_ms): (u64, u64)) -> u64 {
        self.seed
            .stream("scenario/times")
            .draw(number.into())
            .random_range(from_ms..=to_ms)
    }

    async fn run_step(&mut self, number: u32, step: &'a ScriptStep) {
        let (start_ns, cluster) = (self.now_ns(), Arc::clone(&self.cluster));
        let done = || (Outcome::Ok, String::new());
        let result = match &step.action {
            StepAction::Phase => Ok(done()),
            StepAction::Wait { range_ms } => {
                let time = Duration::from_millis(self.draw_ms(number, *range_ms));
                cluster.unless_stopped(sleep(time)).await.map(|()| done())
            }
            StepAction::Load { on } => {
                self.switch.set_paused(!on);
                while !(*on || self.switch.is_idle() || cluster.stop.is_raised()) {
                    sleep(IDLE_POLL).await;
                }
                Ok(done())
            }
            StepAction::Pick(pick) => {
                let result = cluster.pick(*pick, step, &self.picked).await;
                let name = step.name.clone().unwrap_or_default();
                let node = match &result {
                    Ok((Outcome::Ok, node)) => Some(node.clone()),
                    _ => cluster.member_or_first(self.picked.get(&name)),
                };
                self.picked.extend(node.map(|node| (name, node)));
                result
            }
            StepAction::Fault(fault) => self.inject(number, step, fault).await,
            StepAction::Heal(names) => Ok(self.heal(|step| is_named(step, names)).await),
            StepAction::Await(names) => self.wait_for(names, step.within).await,
            StepAction::Request(request) if step.background => {
                let (request, owned, picked) = (request.clone(), step.clone(), self.picked.clone());
                let task = tokio::spawn(async move {
                    let result = cluster.request(&request, &owned, &picked).await;
                    (result, cluster.recorder.clock().now_ns())
                });
                return self.background.push(BackgroundStep {
                    step,
                    start_ns,
                    task,
                });
            }
            StepAction::Request(request) => cluster.request(request, step, &self.picked).await,
        };
        if matches!(step.action, StepAction::Request(StepRequest::Settled))
            && !self.faults.is_empty()
        {
            self.has_settled.notify_one();
            // The reading must begin before the next step does.
            tokio::task::yield_now().await;
        }
        self.record(step, start_ns, self.now_ns(), result);
    }

    fn record(&mut self, step: &ScriptStep, start_ns: u64, end_ns: u64, result: StepAttempt) {
        let (outcome, answer) = match result {
            Ok((outcome, answer)) => (Some(outcome), answer),
            Err(why) => (None, why),
        };
        let is_expected = outcome.is_some_and(|outcome| step.expected.accepts(outcome))
            && step.matches.as_ref().is_none_or(|pattern| {
                pattern.is_match(super::shell::without_names(&answer).as_bytes())
            });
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
            self.log.assertion_failed = step.is_assertion && outcome.is_some();
        }
        if let Some(step) = self.intervention(step) {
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
            StepAction::Request(StepRequest::Shell(script)) => {
                let nodes = step.via.as_deref().unwrap_or("every member");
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
        let mut started =
            executor.start(Planned::on_demand(self.seed, id, &lane, on_ms, nodes.len()));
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
            .extract_if(.., |running| is_chosen(running.step))
            .collect();
        for BackgroundStep {
            step,
            start_ns,
            task,
        } in chosen
        {
            let (result, end_ns) = task
                .await
                .unwrap_or_else(|error| (Err(error.to_string()), self.now_ns()));
            self.record(step, start_ns, end_ns, result);
        }
    }
}

fn is_named(step: &ScriptStep, names: &[String]) -> bool {
    names
        .iter()
        .any(|name| name == ALL || Some(name) == step.name.as_ref())
}
