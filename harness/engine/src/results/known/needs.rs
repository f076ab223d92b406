//! The cause that a known defect needs, and whether a witness has it. The same symptom without it is new.

use std::{collections::BTreeMap, ops::RangeInclusive};

use harness_config::options::unquoted;
use harness_core::{
    facts::WitnessFacts,
    fault::FaultRecord,
    history::{Operation, Outcome},
    length,
    membership::{member_of, roster::host},
    meta::NodeMeta,
    text::stamp_in,
    verdict::Witness,
    view::Source,
};
use harness_nemesis::faults;
use harness_report::number::NS_PER_S;
use harness_run::{
    load::{LoadedLog, LoadedRun},
    scenario::{outcome::StepLog, pattern},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Alternatives, accepts};

const NEAR_NS: u64 = 15 * NS_PER_S;
/// A reading of raft can be this much older than an operation, and a revert this much later.
const SLACK_NS: u64 = 3 * NS_PER_S;
const ANY_FAULT: &str = "any";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Needs {
    fault: Option<Alternatives>,
    at: Option<String>,
    options: BTreeMap<String, Value>,
    step: Option<String>,
    operations: Vec<NeededOperation>,
    /// For how long no operation of each name ended ok, just before the failure.
    stalled: BTreeMap<String, String>,
    pub log: Option<String>,
    only_in: Vec<Source>,
    missing_from: Option<Source>,
    /// Of another entry with the same title.
    pub consequence: bool,
    within: Option<String>,
    any_node: bool,
    /// Left out where false, since the needs are a key in stored campaigns.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    first_member: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct NeededOperation {
    f: Option<Alternatives>,
    of: OperationScope,
    outcome: Option<Outcome>,
    error: Option<String>,
    value: BTreeMap<String, Value>,
    /// Its member led raft.
    leader: bool,
    within: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum OperationScope {
    #[default]
    Witness,
    Member,
    Run,
}

#[derive(Clone, Copy)]
pub(super) struct Symptom<'a> {
    pub run: &'a LoadedRun,
    pub witness: &'a Witness,
    pub facts: &'a WitnessFacts,
}

fn length_ns(text: Option<&str>) -> Option<u64> {
    length::parse(text?).map(length::ns)
}

/// True without a pattern, and otherwise false without a text.
fn matches(wanted: Option<&str>, text: Option<&str>) -> bool {
    wanted.is_none_or(|wanted| {
        text.is_some_and(|text| pattern(wanted).is_ok_and(|regex| regex.is_match(text.as_bytes())))
    })
}

fn fill(log: &str, member: &str, address: &str) -> String {
    let word = |text| format!(r"(?-u:\b){}(?-u:\b)", regex::escape(text));
    log.replace("{member}", &word(member))
        .replace("{address}", &word(address))
}

fn end_ns(operation: &Operation) -> u64 {
    operation.completed_ns.unwrap_or(u64::MAX)
}

impl Needs {
    /// The first bad field, and the remedy.
    pub fn problem(&self) -> Option<String> {
        let log = self.log.as_ref().map(|log| fill(log, "n1", "::1"));
        let errors = self.operations.iter().map(|needed| &needed.error);
        for text in errors.chain([&log, &self.at, &self.step]).flatten() {
            match pattern(text) {
                Err(reason) => return Some(reason),
                Ok(regex) if regex.is_match(b"") => {
                    return Some(format!("{text:?} matches any text; quote a part of it"));
                }
                Ok(_) => {}
            }
        }
        let lengths = self.operations.iter().map(|needed| &needed.within);
        let bad = lengths
            .chain([&self.within])
            .flatten()
            .chain(self.stalled.values())
            .find(|text| length::parse(text).is_none())?;
        Some(format!("{bad:?} is no length of time; write 15s"))
    }

    pub fn unknown_fault(&self) -> Option<&String> {
        let mut kinds = self.fault.iter().flat_map(|kinds| &kinds.0);
        kinds.find(|kind| *kind != ANY_FAULT && faults::named(kind).is_none())
    }

    fn has_fault(&self) -> bool {
        self.fault.is_some() || self.at.is_some()
    }

    pub fn reads_history(&self) -> bool {
        self.has_fault()
            || self.consequence
            || !self.operations.is_empty()
            || !self.stalled.is_empty()
    }

    /// `defects` are the witnesses of the defect itself, for an entry about its consequences.
    pub fn are_met(&self, symptom: Symptom<'_>, defects: &[Symptom<'_>]) -> bool {
        let Symptom { run, facts, .. } = symptom;
        let has_option = |(name, wanted): (&String, &Value)| {
            let own = run.meta.settings.get(name).map(|setting| &setting.value);
            let own = own.unwrap_or(&run.meta.workload_options[name]);
            unquoted(own) == unquoted(wanted)
                || (own.is_number() && own.as_f64() == wanted.as_f64())
        };
        let is_only_in = !facts.listed_in.is_empty()
            && facts
                .listed_in
                .iter()
                .all(|source| self.only_in.contains(source));
        // A defect in a node's files is seen only after the write that it loses.
        let early_ns = length_ns(self.within.as_deref()).filter(|_| self.log.is_none());
        let latest_ns = match early_ns {
            Some(_) if symptom.witness.end_ns == 0 => u64::MAX,
            _ => symptom
                .witness
                .start_ns
                .saturating_add(early_ns.unwrap_or(0)),
        };
        let follows = |defect: &Symptom<'_>| {
            let invoked = defect.operations().map(|operation| operation.invoked_ns);
            invoked.fold(defect.witness.start_ns, u64::min) <= latest_ns
                && (self.any_node || defect.member() == symptom.member())
        };
        self.options.iter().all(has_option)
            && (!self.first_member
                || symptom.member() == run.meta.nodes.first().map(|node| &*node.name))
            && (self.only_in.is_empty() || is_only_in)
            && self
                .missing_from
                .is_none_or(|source| facts.missing_from.contains(&source))
            && (!self.consequence || defects.iter().any(follows))
            && self
                .operations
                .iter()
                .all(|needed| !needed.among(symptom).is_empty())
            && (!self.has_fault() || self.finds_fault(symptom))
            && self.stalled.iter().all(|(f, length)| {
                Some(self.longest_stall_ns(f, symptom)) >= length_ns(Some(length))
            })
            && (self.step.is_none() || self.finds_step(symptom))
            && self.log.iter().all(|log| {
                let times = self.times_of_lines(symptom);
                times.iter().all(|near| self.finds_line(log, symptom, near))
            })
    }

    /// The times in each of which `log` must match a line.
    ///
    /// A witness of a loss lasts until the final read, so a line near it says little. `within` on an operation of the
    /// witness therefore asks for a line near that operation. The culprit only shows the failure, and counts if there
    /// is no other.
    fn times_of_lines(&self, symptom: Symptom<'_>) -> Vec<RangeInclusive<u64>> {
        let mut times = Vec::new();
        for needed in &self.operations {
            let (OperationScope::Witness, Some(margin_ns)) =
                (needed.of, length_ns(needed.within.as_deref()))
            else {
                continue;
            };
            let (culprits, others): (Vec<_>, Vec<_>) = needed
                .among(symptom)
                .into_iter()
                .partition(|operation| symptom.witness.culprits.contains(&operation.index));
            let operations = if others.is_empty() { culprits } else { others };
            times.extend(operations.into_iter().map(|operation| {
                let from_ns = operation.invoked_ns.saturating_sub(margin_ns);
                from_ns..=end_ns(operation).saturating_add(margin_ns)
            }));
        }
        if times.is_empty() {
            times.push(symptom.span(self.within_ns()));
        }
        times
    }

    fn within_ns(&self) -> u64 {
        length_ns(self.within.as_deref()).unwrap_or(NEAR_NS)
    }

    /// The time just before the failure, up to the end of its culprits.
    fn onset(&self, symptom: Symptom<'_>) -> RangeInclusive<u64> {
        let witness = symptom.witness;
        if witness.end_ns == 0 {
            return symptom.span(0);
        }
        let (mut from_ns, mut to_ns) = (witness.start_ns, witness.start_ns);
        for operation in symptom.operations() {
            if witness.culprits.contains(&operation.index) {
                from_ns = from_ns.max(operation.invoked_ns);
                to_ns = to_ns.max(end_ns(operation));
            }
        }
        from_ns.saturating_sub(self.within_ns())..=to_ns
    }

    fn longest_stall_ns(&self, f: &str, symptom: Symptom<'_>) -> u64 {
        let (onset, all) = (self.onset(symptom), symptom.run.history.operations.iter());
        let done = all.filter(|operation| *operation.f == *f && operation.outcome == Outcome::Ok);
        let mut times = Vec::from_iter(done.map(end_ns).filter(|ns| onset.contains(ns)));
        times.extend([onset.start(), onset.end()]);
        times.sort_unstable();
        times
            .windows(2)
            .map(|pair| pair[1] - pair[0])
            .fold(0, u64::max)
    }

    /// The fault was active during the first needed operation. Without one, it began or ended just before the failure.
    fn finds_fault(&self, symptom: Symptom<'_>) -> bool {
        let operations = self.operations.first().map(|needed| needed.among(symptom));
        let onset = self.onset(symptom);
        let is_meant = |fault: &&FaultRecord| {
            fault.observed_ns.is_some()
                && accepts(&self.fault, |kind| kind == ANY_FAULT || kind == fault.kind)
                && matches(self.at.as_deref(), fault.facts().function.as_deref())
        };
        symptom.run.faults.iter().filter(is_meant).any(|fault| {
            let due_ns = fault.triggered.as_ref().map(|trigger| trigger.due_ns);
            let began_ns = due_ns.or(fault.asked_ns).unwrap_or(fault.intended_ns);
            let healed_ns = fault.healed_ns.unwrap_or(u64::MAX);
            let is_during = |operation: &&Operation| {
                began_ns.saturating_sub(SLACK_NS) <= end_ns(operation)
                    && operation.invoked_ns <= healed_ns
            };
            match &operations {
                Some(operations) => operations.iter().any(is_during),
                None => {
                    onset.contains(&began_ns)
                        || onset.contains(&fault.heal_asked_ns.unwrap_or(healed_ns))
                }
            }
        })
    }

    fn finds_step(&self, symptom: Symptom<'_>) -> bool {
        let log = StepLog::read(&symptom.run.folder).ok().flatten();
        log.unwrap_or_default().steps.iter().any(|step| {
            step.outcome.is_some()
                && step.start_ns <= *symptom.span(0).end()
                && matches(self.step.as_deref(), Some(&step.step))
        })
    }

    fn finds_line(&self, text: &str, symptom: Symptom<'_>, near: &RangeInclusive<u64>) -> bool {
        // Without a member, a pattern that names it does not compile.
        let member = symptom.node(symptom.member());
        let filled = member.map(|node| fill(text, &node.name, host(&node.address)));
        let Ok(regex) = pattern(filled.as_deref().unwrap_or(text)) else {
            return false;
        };
        let is_meant =
            |log: &&LoadedLog| self.any_node || symptom.witness.nodes.contains(&log.node);
        symptom.run.logs.iter().filter(is_meant).any(|log| {
            let offset_ns = symptom
                .node(Some(&log.node))
                .and_then(|node| node.clock_offset_ns);
            let zero_ns = symptom
                .run
                .meta
                .started_wall_ns
                .saturating_add_signed(offset_ns.unwrap_or(0));
            // A line without a time stamp was written between the stamps around it.
            let (mut at_ns, mut is_undated_match) = (0, false);
            for line in log.bytes.split(|byte| *byte == b'\n') {
                let stamp_ns = stamp_in(line).map(|ns| ns.saturating_sub(zero_ns));
                at_ns = stamp_ns.unwrap_or(at_ns);
                let is_match = is_undated_match || (at_ns <= *near.end() && regex.is_match(line));
                if is_match && at_ns >= *near.start() {
                    return true;
                }
                is_undated_match = is_match && stamp_ns.is_none();
            }
            is_undated_match
        })
    }
}

impl NeededOperation {
    fn among<'a>(&self, symptom: Symptom<'a>) -> Vec<&'a Operation> {
        let near = symptom.span(length_ns(self.within.as_deref()).unwrap_or(u64::MAX));
        let is_earlier = |operation: &Operation| {
            operation.invoked_ns <= symptom.witness.start_ns || symptom.witness.end_ns == 0
        };
        let error = self.error.as_deref().and_then(|text| pattern(text).ok());
        let is_meant = |operation: &&Operation| {
            let message = operation.error.as_ref().map_or("", |error| &error.message);
            accepts(&self.f, |f| *f == *operation.f)
                && match self.of {
                    OperationScope::Witness => {
                        symptom.witness.operations.contains(&operation.index)
                    }
                    OperationScope::Member => {
                        is_earlier(operation) && member_of(operation) == symptom.member()
                    }
                    OperationScope::Run => is_earlier(operation),
                }
                && end_ns(operation) >= *near.start()
                && self
                    .outcome
                    .is_none_or(|outcome| outcome == operation.outcome)
                && error.iter().all(|regex| regex.is_match(message.as_bytes()))
                && self
                    .value
                    .iter()
                    .all(|(key, value)| operation.input.get(key) == Some(value))
                && (!self.leader || symptom.is_of_leader(operation))
        };
        symptom
            .run
            .history
            .operations
            .iter()
            .filter(is_meant)
            .collect()
    }
}

impl<'a> Symptom<'a> {
    fn member(self) -> Option<&'a str> {
        match self.witness.nodes.as_slice() {
            [only] if self.facts.member.is_none() => Some(only),
            _ => self.facts.member.as_deref(),
        }
    }

    fn node(self, name: Option<&str>) -> Option<&'a NodeMeta> {
        self.run
            .meta
            .nodes
            .iter()
            .find(|node| Some(&*node.name) == name)
    }

    fn operations(self) -> impl Iterator<Item = &'a Operation> {
        let all = self.run.history.operations.iter();
        all.filter(move |operation| self.witness.operations.contains(&operation.index))
    }

    /// The whole run for a witness without times.
    fn span(self, margin_ns: u64) -> RangeInclusive<u64> {
        match self.witness.end_ns {
            0 => 0..=u64::MAX,
            end_ns => {
                self.witness.start_ns.saturating_sub(margin_ns)..=end_ns.saturating_add(margin_ns)
            }
        }
    }

    fn is_of_leader(self, operation: &Operation) -> bool {
        let address = self
            .node(member_of(operation))
            .map(|node| host(&node.address));
        let during = operation.invoked_ns.saturating_sub(SLACK_NS)..=end_ns(operation);
        let mut views = self
            .run
            .views
            .iter()
            .filter(|view| during.contains(&view.end_ns));
        // A leader that removes itself may be named only by views that no longer list it.
        let own = views
            .clone()
            .filter_map(|view| view.members())
            .flatten()
            .filter(|member| member.address.as_deref().map(host) == address);
        let ids = Vec::from_iter(own.filter_map(|member| member.raft_id));
        views.any(|view| {
            view.raft
                .and_then(|raft| raft.leader)
                .is_some_and(|id| ids.contains(&id))
        })
    }
}
