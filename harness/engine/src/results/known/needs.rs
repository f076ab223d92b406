//! The cause that a known defect needs, and whether a witness has it. The same symptom without that cause is new.

use std::collections::BTreeMap;

use harness_config::options::unquoted;
use harness_core::{facts::Clue, fault::FaultRecord, membership::roster::host, view::Source};
use harness_report::number::NS_PER_S;
use harness_run::scenario::{outcome::StepLog, pattern};
use regex::bytes::Regex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    alternatives::{Alternatives, items},
    crash,
    faults::{self, UNDER_WAY_NS, began_ns, began_or_ended_in, was_active_during},
    listing::Listing,
    loss::LossLimits,
    needed_operation::{NeededOperation, length_ns},
    symptom::{Span, WitnessedSymptom},
};

/// How near to a witness a log line, a fault or a stall must be, unless the entry has `within`.
const DEFAULT_WITHIN_NS: u64 = 15 * NS_PER_S;

/// The cause of a defect. Each witness of a signature must have the cause of some entry, or the signature is new.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Needs {
    /// A fault of this kind took effect. It can be a list of kinds, or `any`. With `operations`, the fault was in force
    /// during the first of them. Otherwise it began or was healed just before the failure.
    fault: Option<Alternatives>,
    /// That fault was injected at a function whose name matches this pattern.
    at: Option<String>,
    /// The run has these options, such as `{reads: leader}`.
    options: BTreeMap<String, Value>,
    /// An earlier step of the run's scenario matches this pattern.
    step: Option<String>,
    /// For each item, the run has a matching operation.
    operations: Vec<NeededOperation>,
    /// Just before the failure, no operation of a name succeeded for a time: `{write: 2s}`.
    stalled: BTreeMap<String, String>,
    /// One of the witness's nodes logged a line that matches this pattern, near the time of the witness. `{member}` and
    /// `{address}` stand for the member that the witness is about.
    pub log: Option<String>,
    /// A pattern for what the crash itself has left: the last error before an exit, the stack of a core dump, or a logged
    /// panic with its stack. Each occurrence of the panic must match. A crash that has left nothing is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    crash: Option<String>,
    /// At least one of these sources lists the member, and no other does: `[database, truststore]`.
    #[schemars(with = "Vec<String>")]
    only_in: Vec<Source>,
    /// This source lacks the member on some node.
    #[schemars(with = "Option<String>")]
    missing_from: Option<Source>,
    /// How each of these sources lists the member: `{raft: voter, database: stand-by}`. A source's label can stand for it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    listed: BTreeMap<String, Listing>,
    /// If true, the run also shows the defect of another entry with the same `title`, about the same member, and no later
    /// than this failure. In an entry without `log`, `within` allows that defect to be noticed so much later.
    pub consequence: bool,
    /// How close in time "near" and "just before" are. The default is `15s`.
    within: Option<String>,
    /// If true, `log` may match on any node, and `consequence` may follow a failure of any member.
    any_node: bool,
    /// If true, the witness is about the node that founded the cluster.
    // It is not written if false, so that earlier releases can read the needs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    first_member: bool,
    /// The checker saw this sign of a cause: `unstored-snapshot` or `alone-in-group`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    clue: Option<Clue>,
    /// The checker's figures in `verdict.json` do not exceed these values, such as `{lost_count: 20}` for `set-full` and
    /// `lost-writes`. If the checker lacks a figure, the entry does not apply.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    at_most: BTreeMap<String, u64>,
    /// If true, the witness begins after the run's first fault, or at most 2 s before it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    since_first_fault: bool,
    /// Which data the defect can lose. The loss of any other data is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    loses: Option<LossLimits>,
}

impl Needs {
    /// Fails with the first problem, which ends with its remedy.
    pub fn check(&self) -> Result<(), String> {
        // Any name and address will do to see whether the pattern compiles.
        let log = self.log.as_ref().map(|log| with_member(log, "n1", "::1"));
        let operations = self.operations.iter();
        let answers = operations.flat_map(|needed| [&needed.error, &needed.result]);
        for text in answers
            .chain([&log, &self.crash, &self.at, &self.step])
            .flatten()
        {
            if pattern(text)?.is_match(b"") {
                return Err(format!("{text:?} matches any text; quote a part of it"));
            }
        }
        let withins = self.operations.iter().map(|needed| &needed.within);
        let withins = withins.chain([&self.within]).flatten();
        let of_loss = self.loses.iter().flat_map(LossLimits::lengths);
        for text in withins.chain(self.stalled.values()).chain(of_loss) {
            if length_ns(text).is_none() {
                return Err(format!("{text:?} is no length of time; write 15s"));
            }
        }
        self.loses.as_ref().map_or(Ok(()), LossLimits::check)
    }

    pub fn unknown_fault(&self) -> Option<&str> {
        let of_loss = self.loses.iter().flat_map(LossLimits::fault_kinds);
        items(&self.fault)
            .chain(of_loss)
            .find(|kind| !faults::is_kind(kind))
    }

    /// Whether [`Self::are_met`] looks at operations or views, so that the run must be loaded with its history.
    pub fn reads_history(&self) -> bool {
        self.names_a_fault()
            || self.consequence
            || !self.operations.is_empty()
            || !self.stalled.is_empty()
            || !self.listed.is_empty()
            || self.loses.is_some()
    }

    /// `defects` are the witnesses of the defect itself, for an entry about its consequences.
    pub fn are_met(&self, symptom: WitnessedSymptom<'_>, defects: &[WitnessedSymptom<'_>]) -> bool {
        // Each check holds if its fields are left out. Those that read files come last.
        self.options_match(symptom)
            && self.member_matches(symptom)
            && self.listings_match(symptom)
            && self.clue_matches(symptom)
            && self.damage_is_within_limits(symptom)
            && self.follows_defect(symptom, defects)
            && self.events_match(symptom)
            && self.step_was_taken(symptom)
            && self.line_was_logged(symptom)
            && self.crash_matches(symptom)
    }

    fn options_match(&self, symptom: WitnessedSymptom<'_>) -> bool {
        self.options.iter().all(|(name, wanted)| {
            let own = symptom.run.meta.option_value(name);
            // A run may have recorded 5.0 where the file has 5.
            let is_same_number = own.is_number() && own.as_f64() == wanted.as_f64();
            is_same_number || unquoted(own) == unquoted(wanted)
        })
    }

    /// Whether the witness's member is the one that the entry describes, and is in the sources that it names.
    fn member_matches(&self, symptom: WitnessedSymptom<'_>) -> bool {
        let facts = symptom.facts;
        let founder = symptom.run.meta.nodes.first().map(|node| &*node.name);
        let is_allowed = |source| self.only_in.contains(source);
        let is_only_in = !facts.listed_in.is_empty() && facts.listed_in.iter().all(is_allowed);
        let is_missing_from = |source| facts.missing_from.contains(&source);
        (!self.first_member || symptom.member() == founder)
            && (self.only_in.is_empty() || is_only_in)
            && self.missing_from.is_none_or(is_missing_from)
    }

    fn listings_match(&self, symptom: WitnessedSymptom<'_>) -> bool {
        let mut listed = self.listed.iter();
        listed.all(|(source, listing)| listing.holds(symptom, source))
    }

    fn crash_matches(&self, symptom: WitnessedSymptom<'_>) -> bool {
        let Some(wanted) = &self.crash else {
            return true;
        };
        let texts = crash::texts_of(symptom);
        let is_in_each = |regex: Regex| texts.iter().all(|text| regex.is_match(text.as_bytes()));
        !texts.is_empty() && pattern(wanted).is_ok_and(is_in_each)
    }

    fn clue_matches(&self, symptom: WitnessedSymptom<'_>) -> bool {
        self.clue.is_none() || self.clue == symptom.facts.clue
    }

    /// A figure that the checker lacks could have any value, so it is over its limit.
    fn damage_is_within_limits(&self, symptom: WitnessedSymptom<'_>) -> bool {
        let is_within = |(figure, limit): (&String, &u64)| {
            let value = symptom.figures.get(figure).and_then(Value::as_u64);
            value.is_some_and(|value| value <= *limit)
        };
        let latest_ns = symptom.witness.start_ns.saturating_add(UNDER_WAY_NS);
        let is_earlier =
            |fault: &FaultRecord| fault.observed_ns.is_some() && began_ns(fault) <= latest_ns;
        self.at_most.iter().all(is_within)
            && (!self.since_first_fault || symptom.run.faults.iter().any(is_earlier))
            && self
                .loses
                .as_ref()
                .is_none_or(|limits| limits.cover(symptom))
    }

    fn follows_defect(
        &self,
        symptom: WitnessedSymptom<'_>,
        defects: &[WitnessedSymptom<'_>],
    ) -> bool {
        if !self.consequence {
            return true;
        }
        let latest_ns = self.latest_defect_ns(symptom);
        defects.iter().any(|defect| {
            let is_same_member = self.any_node || defect.member() == symptom.member();
            is_same_member && defect.earliest_ns() <= latest_ns
        })
    }

    /// The latest time at which a defect may be seen, and still count as the cause of this consequence.
    ///
    /// A defect in a node's files is seen only after the write that it loses, so `within` allows it to be later than
    /// its consequence. In an entry with `log`, `within` is about the line instead.
    fn latest_defect_ns(&self, symptom: WitnessedSymptom<'_>) -> u64 {
        let witness = symptom.witness;
        match self.given_within_ns().filter(|_| self.log.is_none()) {
            None => witness.start_ns,
            Some(later_ns) if witness.has_times() => witness.start_ns.saturating_add(later_ns),
            Some(_) => u64::MAX,
        }
    }

    /// Whether the run has the needed operations, fault and stalls.
    fn events_match(&self, symptom: WitnessedSymptom<'_>) -> bool {
        let has_operation = |needed: &NeededOperation| !needed.find_all(symptom).is_empty();
        self.operations.iter().all(has_operation)
            && self.fault_was_injected(symptom)
            && self.operations_stalled(symptom)
    }

    fn names_a_fault(&self) -> bool {
        self.fault.is_some() || self.at.is_some()
    }

    /// The fault must be active during the first needed operation. If the entry needs no operation, the fault must
    /// begin or end just before the failure.
    fn fault_was_injected(&self, symptom: WitnessedSymptom<'_>) -> bool {
        if !self.names_a_fault() {
            return true;
        }
        let all = symptom.run.faults.iter();
        let mut faults = all.filter(|fault| self.describes_fault(fault));
        match self.operations.first() {
            Some(needed) => {
                let operations = needed.find_all(symptom);
                faults.any(|fault| {
                    let mut operations = operations.iter();
                    operations.any(|operation| was_active_during(fault, operation))
                })
            }
            None => {
                let onset = symptom.onset(self.within_ns());
                faults.any(|fault| began_or_ended_in(fault, &onset))
            }
        }
    }

    fn describes_fault(&self, fault: &FaultRecord) -> bool {
        let is_its_function = |at| {
            let function = fault.facts().function;
            function.is_some_and(|function| is_match(at, &function))
        };
        faults::has_taken_effect(fault, &self.fault)
            && self.at.as_deref().is_none_or(is_its_function)
    }

    fn operations_stalled(&self, symptom: WitnessedSymptom<'_>) -> bool {
        self.stalled.iter().all(|(f, length)| {
            let stall_ns = symptom.longest_stall_ns(f, &symptom.onset(self.within_ns()));
            length_ns(length).is_none_or(|needed_ns| stall_ns >= needed_ns)
        })
    }

    /// The step must have an outcome, and must have begun before the witness ended.
    fn step_was_taken(&self, symptom: WitnessedSymptom<'_>) -> bool {
        let Some(wanted) = &self.step else {
            return true;
        };
        let Ok(Some(log)) = StepLog::read(&symptom.run.folder) else {
            return false;
        };
        let latest_ns = *symptom.span(0).end();
        log.steps.iter().any(|step| {
            step.outcome.is_some() && step.start_ns <= latest_ns && is_match(wanted, &step.step)
        })
    }

    fn line_was_logged(&self, symptom: WitnessedSymptom<'_>) -> bool {
        let Some(wanted) = &self.log else {
            return true;
        };
        let wanted = match symptom.member().and_then(|name| symptom.node(name)) {
            Some(node) => with_member(wanted, &node.name, host(&node.address)),
            None => wanted.clone(),
        };
        // If the witness has no member, a pattern with `{member}` does not compile, and so is not found.
        let Ok(regex) = pattern(&wanted) else {
            return false;
        };
        let all = symptom.run.logs.iter();
        let logs = all.filter(|log| self.any_node || symptom.witness.nodes.contains(&log.node));
        let has_line = |span| logs.clone().any(|log| symptom.has_line(log, &regex, span));
        self.spans_for_log(symptom).iter().all(has_line)
    }

    /// The times in each of which `log` must match a line.
    fn spans_for_log(&self, symptom: WitnessedSymptom<'_>) -> Vec<Span> {
        let needed = self.operations.iter();
        let spans = Vec::from_iter(needed.flat_map(|needed| needed.spans_for_log(symptom)));
        if spans.is_empty() {
            return vec![symptom.span(self.within_ns())];
        }
        spans
    }

    fn given_within_ns(&self) -> Option<u64> {
        self.within.as_deref().and_then(length_ns)
    }

    fn within_ns(&self) -> u64 {
        self.given_within_ns().unwrap_or(DEFAULT_WITHIN_NS)
    }
}

fn is_match(wanted: &str, text: &str) -> bool {
    pattern(wanted).is_ok_and(|regex| regex.is_match(text.as_bytes()))
}

/// Fills `{member}` and `{address}` into a pattern, each as a whole word.
fn with_member(log: &str, name: &str, address: &str) -> String {
    let word = |text| format!(r"(?-u:\b){}(?-u:\b)", regex::escape(text));
    log.replace("{member}", &word(name))
        .replace("{address}", &word(address))
}
