//! A set that only grows: every acknowledged element is in every read from then on.
//!
//! For each element, in the order of the history:
//!
//! ```text
//! add 5   ├── ok ──┤  known from here (or from the end of the first read that has it)
//! read             │        ├─ 5 is in ─┤
//! read             │                      ├─ 5 is not in ─┤     ← lost: no later read has it
//! ```
//!
//! - **lost**: a read invoked after it was known lacks it, and that is a member's last read (see `last_reads`)
//!   or no later read contains it;
//! - **stable**: not lost, and the last read (by invocation) that contains it is later than the last that lacks it;
//! - **never-read**: neither, for example because no read was invoked after it was acknowledged;
//! - **stale**: stable, but a read invoked after it was known lacks it. Invalid with the option
//!   `linearizable`, otherwise a warning;
//! - **duplicated**: one read contains it twice, which is invalid;
//! - **failed-present**: its add failed, but a read contains it;
//! - **unexpected**: a read contains it, but no add of it had been invoked.
//!
//! An indeterminate add may appear at any time or never. The verdict is unknown without a read invoked after
//! the last acknowledged add, or if all final reads of a member failed, since losses could go undetected.
//! It is also unknown if a read is neither a list of the adds' type nor null, which is an empty set.
//! Based on Jepsen's set-full.
//!
//! An element that the survivor of a `recover` did not have is not lost, but that recovery's cost, and a warning.
//! With `linearizable`, that does not excuse an element that a read had lacked before any recovery began.
//!
//! Histories of `[key, value]` pairs are checked per key (see `keyed`).

pub(crate) mod last_reads;
mod losses;
mod story;
mod verdict;

use std::collections::{BTreeMap, HashSet};

use harness_core::{
    history::{Operation, Outcome},
    membership::procedure::ProcedureAttempt,
    operation::{ClusterChange, OperationKinds},
    verdict::{Budget, CheckInput, CheckResult, Checker, Exhausted, Verdict},
};
use serde::Deserialize;

use crate::{
    descriptor::names,
    descriptor::{Alias, CheckerInfo, parse_options},
    generate::{GeneratedWorkload, Plant},
    keyed::{self, ValueRole, ValueShape},
    reply::Types,
    selftest::{
        family::{Bug, Family, Judge},
        generated,
    },
    txn::atoms::{Atoms, QuickMap, ValueAtom},
    verify::{self, Verifier},
    words,
};
use last_reads::{LastReads, member};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "set-full",
    about: "every acknowledged element stays in the set",
    aliases: || vec![Alias::Synonym("set")],
    options: names::options::<Options>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(SetFull::new(parse_options(options)?))),
    verifier: Verifier::PerKey {
        has_keys: verify::keys::in_set,
        each: verify::collections::set,
    },
    planted: || vec![planted_bugs()],
};

/// Elements between budget checks.
const SPEND_EVERY: usize = 1 << 14;

#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Whether a stale element is invalid.
    pub linearizable: bool,
    /// The `f` of adds.
    pub add: String,
    /// The `f` of reads.
    pub read: String,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            linearizable: false,
            add: "add".to_owned(),
            read: "read".to_owned(),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct SetFull {
    options: Options,
}

impl SetFull {
    pub fn new(options: Options) -> Self {
        Self { options }
    }
}

const NONE: u32 = u32::MAX;

struct SetElement<'a> {
    value: ValueAtom,
    /// The last acknowledged add, else the last indeterminate one, else a failed one.
    add: Option<&'a Operation>,
    all_failed: bool,
    /// Index of its first add that may have taken effect.
    first_try: Option<u64>,
    acknowledged: bool,
    /// Index of the first event that proves that it is in the set.
    known: Option<u64>,
    first_present: u32,
    last_present: u32,
    last_absent: u32,
    last_stale: u32,
    duplicated_in: u32,
    /// A last read that lacks it although it was known.
    lacking_in: u32,
    is_in_a_last_read: bool,
    /// Whether it was lost before the first recovery began.
    was_lost_before_recovery: bool,
}

#[derive(Default)]
struct SetAnalysis<'a> {
    elements: Vec<SetElement<'a>>,
    /// Maps a value to its index in `elements`.
    indices: QuickMap<u64, u32>,
    atoms: Atoms,
    reads: Vec<&'a Operation>,
    /// Reads whose result is not a list of the `added` types.
    malformed: Vec<&'a Operation>,
    added: Types,
    recoveries: Vec<ProcedureAttempt<'a>>,
    last_reads: LastReads,
    /// By member: how many known elements its last read lacks.
    lacking: BTreeMap<String, usize>,
}

impl SetAnalysis<'_> {
    /// Index of the last acknowledgement of an add.
    fn last_add(&self) -> Option<u64> {
        let acknowledged = self.elements.iter().filter(|element| element.acknowledged);
        acknowledged
            .filter_map(|element| element.add?.completed_index)
            .max()
    }

    /// Names the members that lack what others have, and those that were not read.
    fn name_members(&self, result: &mut CheckResult) {
        let is_disputed =
            |element: &SetElement<'_>| element.lacking_in != NONE && element.is_in_a_last_read;
        if self.elements.iter().any(is_disputed) {
            let members = self
                .lacking
                .iter()
                .map(|(member, count)| format!("{member} lacks {}", words::count(*count)));
            let text = format!("the last reads differ: {}", words::list(members));
            result.summary = format!("{}; {text}", result.summary);
        }
        if !self.last_reads.unread.is_empty() {
            let members = words::list(self.last_reads.unread.iter().cloned());
            let text = format!(
                "no final read through {members} succeeded: a loss there could not be seen"
            );
            words::left_out(result, "not-read", text);
        }
    }

    /// The first recovery after an element's add, unless its survivor is known to have had the element.
    fn recovery_without(&self, element: &SetElement<'_>) -> Option<&ProcedureAttempt<'_>> {
        let has_other_cause = element.is_in_a_last_read || element.was_lost_before_recovery;
        let add = element.add.filter(|_| !has_other_cause)?;
        let mut recoveries = self.recoveries.iter();
        let first = recoveries.find(|it| it.operation.completed_index > Some(add.index))?;
        let had = first.value.held.as_ref().zip(add.input.as_i64());
        had.is_none_or(|(held, element)| !held.contains(&element))
            .then_some(first)
    }
}

impl Checker for SetFull {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let roles = [
            (
                &*self.options.add,
                ValueRole::Argument(ValueShape::Anything),
            ),
            (
                &*self.options.read,
                ValueRole::Returns(ValueShape::Collection),
            ),
        ];
        keyed::judge(self.name(), input, budget, &roles, |input, budget| {
            self.check_one(input, budget)
        })
    }
}

impl SetFull {
    fn check_one(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let analysis = match self.analyze(input, budget) {
            Ok(analysis) => analysis,
            Err(limit) => {
                return CheckResult::unknown(
                    self.name(),
                    format!("{limit} while collecting elements"),
                );
            }
        };
        let mut result = self.judge(&analysis);
        if let Some(first) = analysis.malformed.first() {
            words::unreadable(
                &mut result,
                analysis.malformed.len(),
                first,
                &format!("a list of {}", analysis.added),
            );
        } else if result.verdict == Verdict::Unknown {
            words::nothing_judged(&mut result, input.history);
        }
        analysis.name_members(&mut result);
        words::finish(result)
    }

    fn analyze<'a>(
        &self,
        input: &CheckInput<'a>,
        budget: &dyn Budget,
    ) -> Result<SetAnalysis<'a>, Exhausted> {
        let kinds = OperationKinds::of(input.meta);
        let mut analysis = SetAnalysis::default();
        let mut read = Vec::new();
        for operation in &input.history.operations {
            if *operation.f == *self.options.add {
                analysis.add(operation);
                if analysis.elements.len().is_multiple_of(SPEND_EVERY) {
                    budget.spend(analysis.memory_bytes())?;
                }
            } else if *operation.f == *self.options.read {
                read.push(operation);
            } else {
                let recovery = ProcedureAttempt::of(operation, &kinds)
                    .filter(|attempt| attempt.has_changed(ClusterChange::DropsOthers));
                analysis.recoveries.extend(recovery);
            }
        }
        // As in Jepsen, a set of pairs that is read as integers is invalid.
        if analysis.added == Types::LIST {
            analysis.added = Types::LIST.with(Types::INTEGER);
        }
        analysis.last_reads = LastReads::among(&read, analysis.last_add(), input.meta);
        read.retain(|operation| operation.outcome == Outcome::Ok);
        let mut found = Vec::new();
        for operation in read {
            let list = analysis.atoms.read_list(&operation.output, &mut found);
            let is_list = list.is_some() || operation.output.is_null();
            let types = found.iter().map(|atom| analysis.atoms.type_of(*atom));
            let only_integers = analysis.atoms.others().next().is_none();
            if is_list && (only_integers || analysis.added.admit(types.collect())) {
                analysis.read(operation, &found);
            } else {
                analysis.malformed.push(operation);
            }
            budget.spend(analysis.memory_bytes())?;
        }
        analysis.absences();
        if self.options.linearizable && !analysis.recoveries.is_empty() {
            let mut operations = input.history.operations.iter();
            let first = operations.find(|it| kinds.changes(&it.f, ClusterChange::DropsOthers));
            analysis.mark_lost_before(first.map_or(0, |recovery| recovery.index));
        }
        analysis.compare_last_reads(budget)?;
        Ok(analysis)
    }
}

fn earlier(known: Option<u64>, index: Option<u64>) -> Option<u64> {
    match (known, index) {
        (Some(known), Some(index)) => Some(known.min(index)),
        (known, index) => known.or(index),
    }
}

impl<'a> SetAnalysis<'a> {
    fn memory_bytes(&self) -> u64 {
        let index_bytes = self.indices.capacity() * size_of::<(u64, u32)>();
        (self.elements.len() * size_of::<SetElement<'_>>() + index_bytes) as u64
    }

    fn show(&self, at: usize) -> String {
        words::show(&self.atoms.value(self.elements[at].value))
    }

    fn element(&mut self, value: ValueAtom) -> &mut SetElement<'a> {
        let next = self.elements.len();
        let at = *self.indices.entry(value.word()).or_insert(next as u32) as usize;
        if at == next {
            self.elements.push(SetElement {
                value,
                add: None,
                all_failed: false,
                first_try: None,
                acknowledged: false,
                known: None,
                first_present: NONE,
                last_present: NONE,
                last_absent: NONE,
                last_stale: NONE,
                duplicated_in: NONE,
                lacking_in: NONE,
                is_in_a_last_read: false,
                was_lost_before_recovery: false,
            });
        }
        &mut self.elements[at]
    }

    fn add(&mut self, operation: &'a Operation) {
        let value = self.atoms.lazy(&operation.input);
        self.added = self.added.with(self.atoms.type_of(value));
        let element = self.element(value);
        match operation.outcome {
            Outcome::Fail if element.add.is_some() => {}
            Outcome::Fail => {
                element.add = Some(operation);
                element.all_failed = true;
            }
            Outcome::Ok | Outcome::Info => {
                element.all_failed = false;
                element.first_try = earlier(element.first_try, Some(operation.index));
                let acknowledged = operation.outcome == Outcome::Ok;
                if acknowledged || !element.acknowledged {
                    element.add = Some(operation);
                }
                element.acknowledged |= acknowledged;
                if acknowledged {
                    element.known = earlier(element.known, operation.completed_index);
                }
            }
        }
    }

    fn read(&mut self, operation: &'a Operation, found: &[ValueAtom]) {
        let number = self.reads.len() as u32;
        self.reads.push(operation);
        for value in found {
            let element = self.element(*value);
            if element.last_present == number {
                element.duplicated_in = number;
            }
            if element.first_present == NONE {
                element.first_present = number;
            }
            element.known = earlier(element.known, operation.completed_index);
            element.last_present = number;
        }
    }

    /// Marks the known elements that the last read before this event lacks.
    fn mark_lost_before(&mut self, recovery_index: u64) {
        let has_ended =
            |read: &&Operation| read.completed_index.is_some_and(|end| end < recovery_index);
        let Some(read) = self.reads.iter().copied().rfind(has_ended) else {
            return;
        };
        let mut found = Vec::new();
        self.atoms.read_list(&read.output, &mut found);
        let present: HashSet<u64> = found.iter().map(|value| value.word()).collect();
        for element in &mut self.elements {
            let was_known = element.known.is_some_and(|known| known < read.index);
            element.was_lost_before_recovery =
                was_known && !present.contains(&element.value.word());
        }
    }

    fn compare_last_reads(&mut self, budget: &dyn Budget) -> Result<(), Exhausted> {
        let mut present = vec![NONE; self.elements.len()];
        let mut found = Vec::new();
        for (number, read) in (0..).zip(&self.reads) {
            if !self.last_reads.indices.contains(&read.index) {
                continue;
            }
            budget.spend(self.memory_bytes())?;
            self.atoms.read_list(&read.output, &mut found);
            for at in found
                .iter()
                .filter_map(|value| self.indices.get(&value.word()))
            {
                present[*at as usize] = number;
            }
            let mut lacking = 0;
            for (element, present) in self.elements.iter_mut().zip(&present) {
                if *present == number {
                    element.is_in_a_last_read = true;
                } else if element.known.is_some_and(|known| known < read.index) {
                    element.lacking_in = number;
                    lacking += 1;
                }
            }
            if lacking > 0 {
                self.lacking.insert(member(read), lacking);
            }
        }
        Ok(())
    }

    /// Finds for each element the latest read without it, and the latest one that began after it was known.
    /// Scans the reads backwards. An element is dropped once both are found or no earlier read can be stale.
    fn absences(&mut self) {
        let mut present = vec![NONE; self.elements.len()];
        let mut open: Vec<u32> = (0..self.elements.len() as u32).collect();
        let mut found = Vec::new();
        for (number, read) in self.reads.iter().enumerate().rev() {
            let number = number as u32;
            self.atoms.read_list(&read.output, &mut found);
            for value in &found {
                if let Some(at) = self.indices.get(&value.word()) {
                    present[*at as usize] = number;
                }
            }
            open.retain(|at| {
                let element = &mut self.elements[*at as usize];
                let known_before = element.known.is_some_and(|known| known < read.index);
                if present[*at as usize] != number {
                    if element.last_absent == NONE {
                        element.last_absent = number;
                    }
                    if known_before && element.last_stale == NONE {
                        element.last_stale = number;
                    }
                }
                element.last_absent == NONE || known_before && element.last_stale == NONE
            });
            if open.is_empty() {
                return;
            }
        }
    }
}

fn planted_bugs() -> Family {
    let judges = vec![Judge::new(CHECKER.name)];
    let bugs = vec![
        Bug::new("lost-element").found_by("set-full", &["lost"]),
        Bug::new("duplicate-element").found_by("set-full", &["duplicated"]),
    ];
    Family::of_operations(
        "set",
        judges,
        bugs,
        generated::histories(
            GeneratedWorkload::Set,
            &[Plant::LostElement, Plant::DuplicateElement],
        ),
    )
}
