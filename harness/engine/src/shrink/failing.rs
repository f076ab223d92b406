//! The run that is shrunk, and what each candidate means in options and faults.

use std::collections::BTreeSet;

use harness_core::meta::PlannedFault;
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
    /// Their parts take the place of the operations.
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
            let all: Vec<String> = failures
                .iter()
                .map(|(signature, _)| format!("{} ({})", signature.id, signature.words))
                .collect();
            return Err(Failure::usage(if all.is_empty() {
                format!(
                    "{} is {}, so there is no failure to shrink; harness list --failed{} shows runs that have one",
                    run.meta.id,
                    verdict.verdict.as_str(),
                    harness_run::store::results_folder(run.folder.folder())
                        .map(crate::results::flag)
                        .unwrap_or_default()
                )
            } else {
                format!(
                    "signature: the run has no such failure; it has {}",
                    all.join(", ")
                )
            }));
        };
        let faults = evidence::rank_faults(&run.plan, &run.faults, witness);
        let kinds = data::operations(&*config.workload)
            .into_iter()
            .map(ToString::to_string);
        let changes = config
            .workload
            .membership()
            .into_iter()
            .flat_map(|parameters| &parameters.changes);
        let mut operations: Vec<String> = kinds
            .filter(|kind| !config.skipped_operations.contains(kind))
            .chain(changes.map(ToString::to_string))
            .collect();
        if let Some(only) = config.workload.membership().and_then(|it| it.only.as_ref()) {
            operations = vec![only.f().to_owned()];
        }
        // The history only improves the order, so one that is too large or damaged is done without.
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
                time_limit_s: config.time_limit.as_secs()
                    + u64::from(config.time_limit.subsec_nanos() > 0),
            },
            ranked_faults: faults.iter().map(|fault| (fault.id, fault.lane)).collect(),
            ranked_operations: operations,
            recorded,
        })
    }

    pub fn options(&self, candidate: &Candidate) -> OptionMap {
        let (mut options, workload) = (
            self.recorded.options.clone(),
            &self.recorded.config.workload,
        );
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

    pub fn is_runnable(&self, candidate: &Candidate) -> bool {
        if self.recorded.config.has_single_change() && candidate.operations.is_empty() {
            return false;
        }
        if let Some(steps) = &self.steps {
            let sizes = |of: &Candidate| [of.clients, of.nodes, of.time_limit_s];
            if sizes(candidate) != sizes(&self.original)
                || !steps.is_runnable(&candidate.operations, &self.recorded)
            {
                return false;
            }
        }
        let faults = self.faults(candidate);
        let nodes = match (&self.recorded.config.lab, usize::try_from(candidate.nodes)) {
            _ if candidate.nodes == self.original.nodes => self.recorded.nodes.clone(),
            (None, Ok(count)) => node_names(count),
            _ => return false,
        };
        let mut awaited = faults.iter().filter_map(awaited_phase);
        awaited.all(|phase| {
            candidate.operations.contains(&phase.f) || !self.original.operations.contains(&phase.f)
        }) && self.overhang_ms(&faults, candidate) == 0
            && configure(&self.options(candidate))
                .is_ok_and(|config| self.recorded.check(&config, &faults, &nodes).is_ok())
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
