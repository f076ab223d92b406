//! The run that is shrunk, and what each candidate means in options and faults.

use std::{collections::BTreeSet, time::Duration};

use harness_core::{meta::PlannedFault, verdict::Verdict};
use harness_nemesis::plan::lanes::recorded::awaited_phase;
use harness_report::signature::with_witnesses;
use harness_run::shrink::{candidate::Candidate, evidence};
use harness_workloads::workload::membership::{AllowedChange, data};

use super::steps::RecordedSteps;
use crate::{
    failure::Failure,
    options::CHECK_MEMORY_MIB,
    recorded::{RecordedRun, RecordedRunChoice, configure, node_names},
    request::OptionMap,
    results::{self, signatures::Signature},
};

pub struct FailingRun {
    pub recorded: RecordedRun,
    pub signature: Signature,
    pub original: Candidate,
    /// Each fault's number and lane, the most suspect first.
    pub ranked_faults: Vec<(u32, u32)>,
    pub ranked_operations: Vec<String>,
    /// The steps of a scenario's run. The parts of these steps then take the place of the operations.
    pub(super) steps: Option<RecordedSteps>,
}

impl FailingRun {
    /// `id` names one of the run's signatures; the default is its first.
    pub fn open(choice: &RecordedRunChoice, id: Option<&str>) -> Result<Self, Failure> {
        let recorded = RecordedRun::open(choice)?;
        let verdict = recorded.verdict()?;
        let (run, config) = (&recorded.run, &recorded.config);
        let failures = with_witnesses(&run.meta, &verdict, &run.faults);
        let chosen = failures
            .iter()
            .find(|(signature, _)| id.is_none_or(|id| signature.id.eq_ignore_ascii_case(id)));
        let Some((signature, witness)) = chosen.cloned() else {
            let all: Vec<&Signature> = failures.iter().map(|(signature, _)| signature).collect();
            return Err(no_such_failure(&recorded, verdict.verdict, &all));
        };
        let faults = evidence::rank_faults(&run.plan, &run.faults, witness);
        let mut operations = operations_of(&recorded);
        // The history only improves the order, so shrinking goes on without a history that is too large or damaged.
        let store = results::store(&choice.results);
        let loaded = results::load(&store, &choice.run, CHECK_MEMORY_MIB, "--check-memory");
        let history = loaded.map(|run| run.history).unwrap_or_default();
        evidence::rank_operations(&mut operations, faults.first().copied(), &history, witness);
        let steps = RecordedSteps::of(&recorded, &signature.id)?;
        let operations = steps.as_ref().map_or(operations, RecordedSteps::parts);
        Ok(Self {
            signature,
            steps,
            original: Candidate {
                faults: faults.iter().map(|fault| fault.id).collect(),
                operations: operations.iter().cloned().collect(),
                clients: config.concurrency.clients(recorded.nodes.len()) as u64,
                nodes: recorded.nodes.len() as u64,
                time_limit_s: whole_seconds_up(config.time_limit),
            },
            ranked_faults: faults.iter().map(|fault| (fault.id, fault.lane)).collect(),
            ranked_operations: operations,
            recorded,
        })
    }

    /// The options of a run of the candidate.
    pub fn options(&self, candidate: &Candidate) -> OptionMap {
        let mut options = self.recorded.options.clone();
        let workload = &self.recorded.config.workload;
        options.remove("scenario");
        options.remove("variant");
        options.insert("concurrency".into(), candidate.clients.into());
        if candidate.nodes < self.original.nodes {
            options.insert("nodes".into(), candidate.nodes.into());
        }
        if candidate.time_limit_s < self.original.time_limit_s {
            options.insert(
                "time-limit".into(),
                format!("{}s", candidate.time_limit_s).into(),
            );
        }
        if self.recorded.config.has_single_change() || self.steps.is_some() {
            return options;
        }
        let mut skipped = data::operations(&**workload);
        skipped.retain(|kind| !candidate.operations.contains(*kind));
        if !skipped.is_empty() {
            options.insert("skip-operations".into(), skipped.join(",").into());
        }
        if workload.membership().is_some() {
            let mut kept = Vec::from_iter(AllowedChange::all().map(|(_, name)| name));
            kept.retain(|name| candidate.operations.contains(*name));
            let list = if kept.is_empty() {
                "none".to_owned()
            } else {
                kept.join(",")
            };
            options.insert("changes".into(), list.into());
        }
        options
    }

    /// The candidate's faults. Where a shorter load needs it, all start earlier by the same time.
    pub fn faults(&self, candidate: &Candidate) -> Vec<PlannedFault> {
        let planned = self.recorded.run.plan.faults.iter();
        let mut faults: Vec<PlannedFault> = planned
            .filter(|fault| candidate.faults.contains(&fault.id))
            .cloned()
            .collect();
        let first_ms = faults
            .iter()
            .map(|fault| fault.inject_ms)
            .min()
            .unwrap_or(0);
        let shift_ms = self.overhang_ms(&faults, candidate).min(first_ms);
        for fault in &mut faults {
            fault.inject_ms -= shift_ms;
            fault.heal_ms -= shift_ms;
        }
        faults
    }

    /// By how much the candidate's load is too short to give these faults the time that they had.
    fn overhang_ms(&self, faults: &[PlannedFault], candidate: &Candidate) -> u64 {
        let last_ms = faults.iter().map(|fault| fault.heal_ms).max().unwrap_or(0);
        last_ms
            .min(self.original.time_limit_s * 1000)
            .saturating_sub(candidate.time_limit_s * 1000)
    }

    /// Whether the candidate makes sense as a run, and `harness run` would accept it.
    pub fn is_runnable(&self, candidate: &Candidate) -> bool {
        let lacks_its_change =
            self.recorded.config.has_single_change() && candidate.operations.is_empty();
        if lacks_its_change || !self.has_runnable_steps(candidate) {
            return false;
        }
        let faults = self.faults(candidate);
        let fits_load = self.overhang_ms(&faults, candidate) == 0;
        if !fits_load || self.awaits_dropped_operation(&faults, candidate) {
            return false;
        }
        let Some(nodes) = self.nodes_of(candidate) else {
            return false;
        };
        configure(&self.options(candidate))
            .is_ok_and(|config| self.recorded.check(&config, &faults, &nodes).is_ok())
    }

    /// A scenario's steps name their nodes and take their own time, so only the steps themselves can be reduced.
    fn has_runnable_steps(&self, candidate: &Candidate) -> bool {
        let Some(steps) = &self.steps else {
            return true;
        };
        let sizes = |of: &Candidate| [of.clients, of.nodes, of.time_limit_s];
        sizes(candidate) == sizes(&self.original)
            && steps.is_runnable(&candidate.operations, &self.recorded)
    }

    /// Whether the trigger of a fault waits for an operation that the candidate has dropped.
    fn awaits_dropped_operation(&self, faults: &[PlannedFault], candidate: &Candidate) -> bool {
        let mut awaited = faults.iter().filter_map(awaited_phase);
        awaited.any(|phase| {
            self.original.operations.contains(&phase.f) && !candidate.operations.contains(&phase.f)
        })
    }

    /// The names of the candidate's nodes. `None` if it has fewer nodes than a lab that the user's file describes.
    fn nodes_of(&self, candidate: &Candidate) -> Option<Vec<String>> {
        if candidate.nodes == self.original.nodes {
            return Some(self.recorded.nodes.clone());
        }
        if self.recorded.config.lab.is_some() {
            return None;
        }
        usize::try_from(candidate.nodes).ok().map(node_names)
    }

    /// For example `lanes 1, faults 2, clients 4, nodes 5, 10 s of join+add`.
    pub fn describe(&self, candidate: &Candidate) -> String {
        let kept = self
            .ranked_faults
            .iter()
            .filter(|(id, _)| candidate.faults.contains(id));
        let lanes: BTreeSet<u32> = kept.map(|(_, lane)| *lane).collect();
        let operations: Vec<&str> = candidate.operations.iter().map(String::as_str).collect();
        if self.steps.is_some() {
            return format!("lanes {}, {}", lanes.len(), operations.join("+"));
        }
        format!(
            "lanes {}, faults {}, clients {}, nodes {}, {} s of {}",
            lanes.len(),
            candidate.faults.len(),
            candidate.clients,
            candidate.nodes,
            candidate.time_limit_s,
            operations.join("+")
        )
    }
}

/// The names of the data operations and of the changes that the run's load could invoke.
fn operations_of(recorded: &RecordedRun) -> Vec<String> {
    let config = &recorded.config;
    let membership = config.workload.membership();
    if let Some(only) = membership.and_then(|parameters| parameters.only.as_ref()) {
        return vec![only.f().to_owned()];
    }
    let mut operations: Vec<String> = data::operations(&*config.workload)
        .into_iter()
        .map(ToString::to_string)
        .filter(|kind| !config.skipped_operations.contains(kind))
        .collect();
    if let Some(parameters) = membership {
        operations.extend(parameters.changes.iter().map(ToString::to_string));
    }
    operations
}

/// The error for a run that lacks the wanted failure. `all` has the failures that the run does have.
fn no_such_failure(recorded: &RecordedRun, verdict: Verdict, all: &[&Signature]) -> Failure {
    let run = &recorded.run;
    if all.is_empty() {
        let results = harness_run::store::results_folder(run.folder.folder());
        let flag = results.map(results::flag).unwrap_or_default();
        return Failure::usage(format!(
            "{} is {}, so there is no failure to shrink; harness list --failed{flag} shows runs that have one",
            run.meta.id,
            verdict.as_str(),
        ));
    }
    let all: Vec<String> = all
        .iter()
        .map(|signature| format!("{} ({})", signature.id, signature.words))
        .collect();
    Failure::usage(format!(
        "signature: the run has no such failure; it has {}",
        all.join(", ")
    ))
}

fn whole_seconds_up(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}
