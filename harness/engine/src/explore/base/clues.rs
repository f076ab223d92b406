//! What a failing run says about its failure, beyond the signature: which changed code ran near it, which phases it did
//! not need, and where its last fault came.

use std::{collections::BTreeSet, fs, ops::RangeInclusive};

use harness_checkers::sql_errors;
use harness_core::{
    campaign::lines::ChangedLines,
    membership::{
        invariants::{Invariant, InvariantId},
        wrong,
    },
    meta::{Meta, record::requests},
    order::OrderBy,
    signature::{self, Group, Signature},
    verdict::Witness,
};
use harness_run::{
    coverage::{Coverage, lines::ReachedLines},
    load::LoadedRun,
    node_files::backtrace_file,
};
use harness_workloads::scenario::FinalPhase;
use serde::{Deserialize, Serialize};

use super::site::{Phases, Site, signed};
use crate::explore::trial::edit::JUDGING_PHASES;

/// A changed line is near a failure if it ran at most this long before or after the witness began.
const NEAR_WITNESS_NS: i64 = 10_000_000_000;
/// A function is near a fault if its victim entered it at most this long before or after the fault.
const NEAR_FAULT_NS: u64 = 1_000_000_000;
/// Each of these sites can become a variant, and a finding has few variants.
const MAX_SITES: usize = 3;
/// These checkers judge each event by itself, so they reach a verdict without any final phase.
const CHECKERS_OF_EVENTS: [&str; 5] = [
    harness_checkers::api::NAME,
    "crashes",
    requests::CHECKER,
    sql_errors::NAME,
    wrong::CHECKER,
];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Clues {
    /// How long the run took.
    pub run_ms: Option<u64>,
    /// The changed lines that ran near the witness, as their triggers name them.
    pub lines: BTreeSet<String>,
    /// Whether a backtrace or the fatal log line names a changed function.
    pub names_changed_function: bool,
    /// The functions that the victim of the last fault entered nearest to that fault.
    pub sites_near_fault: Vec<Site>,
}

/// One signature of a stored run.
pub struct FailingRun<'a> {
    run: &'a LoadedRun,
    /// `None` for a signature that no witness has.
    group: Option<Group<'a>>,
}

impl<'a> FailingRun<'a> {
    pub fn new(run: &'a LoadedRun, signature: &Signature) -> Self {
        let verdict = run.verdict.iter();
        let mut groups =
            verdict.flat_map(|verdict| signature::grouped(&run.meta, verdict, &run.faults));
        Self {
            run,
            group: groups.find(|group| group.signature.id == signature.id),
        }
    }

    fn witness(&self) -> Option<&Witness> {
        self.group.as_ref()?.root
    }

    pub fn clues(&self, changed: Option<&ChangedLines>) -> Clues {
        let lines = changed.iter().flat_map(|changed| &changed.lines);
        let functions = BTreeSet::from_iter(lines.flat_map(|line| &line.functions));
        let traces = self.traces();
        Clues {
            run_ms: None,
            lines: self.lines_near_witness(),
            names_changed_function: functions.iter().any(|name| has_name(&traces, name)),
            sites_near_fault: self.sites_near_last_fault(),
        }
    }

    /// The final phases that a try can do without.
    pub fn needless_phases(&self) -> Vec<FinalPhase> {
        let found = self.group.as_ref().zip(self.witness());
        found.map_or_else(Vec::new, |(group, witness)| {
            needless_phases(&self.run.meta, &group.signature.checker, witness)
        })
    }

    fn lines_near_witness(&self) -> BTreeSet<String> {
        let window = window_of(self.witness());
        let lines = ReachedLines::read(&self.run.folder).ok().flatten();
        let reached = lines.iter().flat_map(|lines| &lines.reached);
        let near = reached.filter(|line| line.at_ns.iter().any(|at_ns| window.contains(at_ns)));
        near.map(|line| line.place.trigger()).collect()
    }

    /// What the product has said about the crash: the backtraces of the witness's nodes, and the lines that it quotes.
    fn traces(&self) -> String {
        let mut texts = Vec::new();
        for (witness, facts) in self.group.iter().flat_map(|group| &group.own) {
            texts.extend(facts.line.clone());
            for node in &witness.nodes {
                let path = self.run.folder.path(&backtrace_file(node));
                texts.extend(fs::read_to_string(path).ok());
            }
        }
        texts.join("\n")
    }

    fn sites_near_last_fault(&self) -> Vec<Site> {
        let effective = self.run.faults.iter().filter(|fault| fault.took_effect());
        let Some(fault) = effective.max_by_key(|fault| fault.asked_ns) else {
            return Vec::new();
        };
        let fault_ns = fault.asked_ns.unwrap_or(fault.intended_ns);
        let coverage = Coverage::read(&self.run.folder).ok().flatten();
        let phases = Phases::of(self.run);
        let mut sites = Vec::new();
        for entered in coverage.iter().flat_map(|coverage| &coverage.entered) {
            let times = entered.at_ns.iter();
            let nearest = times.min_by_key(|at_ns| at_ns.abs_diff(fault_ns));
            if let Some(at_ns) = nearest
                && at_ns.abs_diff(fault_ns) <= NEAR_FAULT_NS
                && fault.nodes.contains(&entered.node)
                && let Some(site) = phases.site_of_entry(entered, signed(*at_ns))
            {
                sites.push((at_ns.abs_diff(fault_ns), site));
            }
        }
        sites.order_by_key(|(distance_ns, _)| *distance_ns);
        let nearest = sites.into_iter().take(MAX_SITES);
        nearest.map(|(_, site)| site).collect()
    }
}

/// The times that are near the witness. For a witness without times, these are all times since the cluster formed.
pub(super) fn window_of(witness: Option<&Witness>) -> RangeInclusive<i64> {
    let Some(witness) = witness.filter(|witness| witness.has_times()) else {
        return 0..=i64::MAX;
    };
    let start_ns = signed(witness.start_ns);
    (start_ns - NEAR_WITNESS_NS).max(0)..=start_ns.saturating_add(NEAR_WITNESS_NS)
}

/// Whether the text has the name, and not only as a part of a longer name.
pub(super) fn has_name(text: &str, name: &str) -> bool {
    let is_of_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.match_indices(name).any(|(at, _)| {
        !text[..at].ends_with(is_of_name) && !text[at + name.len()..].starts_with(is_of_name)
    })
}

/// If this is wrong, the shorter tries miss the failure, and its first variant is the whole run again.
pub(super) fn needless_phases(meta: &Meta, checker: &str, witness: &Witness) -> Vec<FinalPhase> {
    let is_before = |at_ns: u64, name: &str| {
        let phase = meta.phases.iter().find(|phase| phase.name == name);
        witness.has_times() && phase.is_some_and(|phase| signed(at_ns) < phase.start_ns)
    };
    if CHECKERS_OF_EVENTS.contains(&checker) && is_before(witness.end_ns, "heal") {
        return JUDGING_PHASES.to_vec();
    }
    let invariant = Invariant::named(checker).map(|invariant| invariant.id);
    let is_judged_by_probes = matches!(
        invariant,
        Some(InvariantId::RemovedIsOut | InvariantId::MembershipProgress)
    );
    let mut phases = Vec::new();
    if is_before(witness.start_ns, "probes") && !is_judged_by_probes {
        phases.push(FinalPhase::Probes);
        // The invariants of membership are judged at rest.
        if is_before(witness.end_ns, "settle") && invariant.is_none() {
            phases.push(FinalPhase::Settle);
        }
    }
    phases
}
