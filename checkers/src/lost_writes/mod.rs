//! `lost-writes`: the data at the end of a run has every acknowledged write of `register`, `bank` and `append`.
//!
//! No read of the load counts, so a stale read can neither cause nor hide a finding. A write is lost if no member's
//! last answer has it; `final-reads` reports members that differ. In another tool's history, the final reads are those
//! with Jepsen's `:final?`, and they must have been invoked after the write was acknowledged.
//!
//! | workload | proof of a loss |
//! | --- | --- |
//! | `append` | the final list lacks the element |
//! | `register` | the final value was written before the write began |
//! | `bank` | no choice of the indeterminate transfers leads to the final balances |
//! | with receipts | the write's receipt, a row of its own transaction, is missing. Later writes cannot hide that |

mod balances;
mod planted;

use std::collections::{BTreeMap, HashMap, HashSet};

use harness_core::{
    history::{Operation, Outcome},
    meta::Meta,
    verdict::{Budget, CheckInput, CheckResult, Checker, HistoryBytes, Verdict, Witness},
};
use serde_json::Value;

use crate::{
    descriptor::CheckerInfo,
    final_reads,
    verify::Verifier,
    words::{self, end_ns},
};

pub const NAME: &str = "lost-writes";
/// Set in `workload_options` by a run that calls for this checker.
pub const OPTION: &str = "lost_writes";
/// The final read of all receipts: `KEY=VALUE` for a register, and the `receipt` in the result of a transfer.
pub const RECEIPTS: &str = "receipts";
const LOST: &str = "lost-write";
const STALE: &str = "stale-read";
const TITLE: &str = "An acknowledged write was lost.";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    verifier: Verifier::Each(planted::verify),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "the data at the end of a run has every acknowledged write",
        |_, _| Ok(Box::new(LostWrites)),
    )
};

struct LostWrites;

pub fn is_called_for(meta: &Meta) -> bool {
    meta.workload_options[OPTION] == true
}

/// Whether another checker's result needs [`Losses`], and so the whole history.
pub(crate) fn may_correct(source: &HistoryBytes<'_>, result: &CheckResult) -> bool {
    let is_doubtful = |witness: &Witness| {
        witness.explanation.is_some() || [STALE, LOST].contains(&&*witness.kind)
    };
    source.run.is_some_and(|(meta, _)| is_called_for(meta))
        && result.witnesses.iter().any(is_doubtful)
}

/// The members' last answers, by what they show.
#[derive(Default)]
struct FinalData<'a> {
    receipts: Option<(&'a Operation, HashSet<&'a str>)>,
    /// By key: a read, and each element or value that some member has.
    keys: HashMap<i64, (&'a Operation, Vec<&'a Value>)>,
    balances: Vec<&'a Operation>,
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

impl<'a> FinalData<'a> {
    fn of(input: &CheckInput<'a>) -> Self {
        let mut data = Self::default();
        let tries = final_reads::last_tries(input).into_values().flatten();
        for (_, read) in tries.filter(|(_, read)| read.outcome == Outcome::Ok) {
            let answer: &Value = &read.output;
            match &*read.f {
                RECEIPTS => {
                    let (_, all) = data.receipts.get_or_insert((read, HashSet::new()));
                    all.extend(items(answer).iter().filter_map(Value::as_str));
                }
                "read" if read.input.is_null() => data.balances.push(read),
                "read" => data.add(read, &answer[0], items(answer).get(1..).unwrap_or_default()),
                _ => {
                    for step in items(answer) {
                        if step[2].is_array() || step[2].is_null() {
                            data.add(read, &step[1], items(&step[2]));
                        }
                    }
                }
            }
        }
        data
    }

    /// Leaves out a malformed answer, which the workload's own checker reports.
    fn add(&mut self, read: &'a Operation, key: &Value, values: &'a [Value]) {
        let is_typed = values.iter().all(|value| value.is_i64() || value.is_null());
        if let Some(key) = key.as_i64().filter(|_| is_typed) {
            self.keys
                .entry(key)
                .or_insert((read, Vec::new()))
                .1
                .extend(values);
        }
    }
}

/// The key and the new value of a register's write.
fn assignment(operation: &Operation) -> Option<(i64, i64)> {
    let pointer = match &*operation.f {
        "write" => "/1",
        "cas" => "/1/1",
        _ => return None,
    };
    let input = operation.input.read();
    input[0].as_i64().zip(input.pointer(pointer)?.as_i64())
}

/// Whether it is a write of one of the built-in data workloads.
pub(crate) fn is_write(operation: &Operation) -> bool {
    match &*operation.f {
        "add" | "write" | "cas" | "transfer" | "enqueue" => true,
        "txn" => items(&operation.input.read())
            .iter()
            .any(|step| step[0] != "r"),
        _ => false,
    }
}

/// The acknowledged writes, set against the final data.
pub(crate) struct Losses<'a> {
    data: FinalData<'a>,
    /// By index: the write, and the read that lacks it.
    lost: BTreeMap<u64, [&'a Operation; 2]>,
    acknowledged: usize,
    unread: usize,
}

impl<'a> Losses<'a> {
    pub(crate) fn of(input: &CheckInput<'a>) -> Self {
        let (data, operations) = (FinalData::of(input), &input.history.operations);
        // The event by which each value of a register was certainly written for the last time.
        let mut written_by: HashMap<(i64, i64), u64> = HashMap::new();
        for write in operations
            .iter()
            .filter(|write| write.outcome != Outcome::Fail)
        {
            if let Some(pair) = assignment(write) {
                let end = write
                    .completed_index
                    .filter(|_| write.outcome == Outcome::Ok);
                let latest = written_by.entry(pair).or_default();
                *latest = end.unwrap_or(u64::MAX).max(*latest);
            }
        }
        let are_marked = final_reads::are_marked(input);
        let knows_accounts = input.meta.workload_options["accounts"].is_array();
        let (mut lost, mut acknowledged, mut unread) = (BTreeMap::new(), 0, 0);
        for write in operations
            .iter()
            .filter(|write| write.outcome == Outcome::Ok && is_write(write))
        {
            // Each read that must show the write, with whether it does. `None` if that read failed.
            let mut proofs = Vec::new();
            let mut receipt = None;
            if let Some((key, value)) = assignment(write) {
                receipt = Some(format!("{key}={value}"));
                let is_older = |last: &&Value| {
                    last.as_i64().is_none_or(|last| {
                        written_by
                            .get(&(key, last))
                            .is_some_and(|end| *end < write.index)
                    })
                };
                proofs.push(
                    data.keys
                        .get(&key)
                        .map(|(read, last)| (*read, last.is_empty() || !last.iter().all(is_older))),
                );
            } else if &*write.f == "transfer" {
                receipt = write.output.read()["receipt"].as_str().map(str::to_owned);
                let has_balances = knows_accounts && !data.balances.is_empty();
                proofs.extend((!has_balances).then_some(None));
            } else {
                for step in items(&write.input.read())
                    .iter()
                    .filter(|step| step[0] == "append")
                {
                    let list = step[1].as_i64().and_then(|key| data.keys.get(&key));
                    proofs.push(list.map(|(read, list)| (*read, list.contains(&&step[2]))));
                }
                // Another tool's history can have writes of other shapes.
                proofs.extend((are_marked && proofs.is_empty()).then_some(None));
            }
            if let Some(((read, all), receipt)) = data.receipts.as_ref().zip(receipt) {
                proofs.push(Some((*read, all.contains(&*receipt))));
            }
            // A marked read can overlap a write, and then need not show it.
            for proof in &mut proofs {
                proof
                    .take_if(|(read, has_it)| !*has_it && Some(read.index) < write.completed_index);
            }
            acknowledged += 1;
            unread += usize::from(proofs.iter().any(Option::is_none));
            if let Some((read, _)) = proofs.into_iter().flatten().find(|(_, has_it)| !has_it) {
                lost.insert(write.index, [write, read]);
            }
        }
        Self {
            data,
            lost,
            acknowledged,
            unread,
        }
    }

    /// Whether another checker's witness rests on a lost write, or on a read of a register that returned one.
    pub(crate) fn explain(&self, input: &CheckInput<'_>, witness: &Witness) -> bool {
        let all = &input.history.operations;
        witness.operations.iter().any(|index| {
            let at = all.binary_search_by_key(index, |operation| operation.index);
            let seen = at
                .ok()
                .and_then(|at| all[at].output[0].as_i64().zip(all[at].output[1].as_i64()));
            self.lost.contains_key(index)
                || seen.is_some()
                    && self
                        .lost
                        .values()
                        .any(|[write, _]| assignment(write) == seen)
        })
    }

    /// The reads of a register only suggest whether a write was lost or missed. The final data decides it.
    pub(crate) fn correct(
        &self,
        input: &CheckInput<'_>,
        witness: &mut Witness,
        stale_reads: Option<&str>,
    ) {
        let (kind, title, explanation) = match &*witness.kind {
            STALE if self.explain(input, witness) => (LOST, TITLE, None),
            LOST if self.data.receipts.is_some() && self.lost.is_empty() => {
                (STALE, "A read missed a write that had ended.", stale_reads)
            }
            _ => return,
        };
        (witness.kind, witness.title) = (kind.to_owned(), title.to_owned());
        witness.explanation = explanation.map(str::to_owned);
    }
}

impl Checker for LostWrites {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let are_marked = final_reads::are_marked(input);
        if input.meta.phase(final_reads::PHASE).is_none() && !are_marked {
            return CheckResult::new(NAME, Verdict::NotApplicable, "there are no final reads");
        }
        let losses = Losses::of(input);
        let writes = words::plural(
            losses.acknowledged,
            "acknowledged write",
            "acknowledged writes",
        );
        let mut result = CheckResult::new(
            NAME,
            Verdict::Valid,
            format!("the final data lacks none of {writes}"),
        );
        result.looked_at = losses.acknowledged as u64;
        let lost = losses.lost.values();
        if let Some(([first, read], [last, _])) = lost.clone().next().zip(lost.clone().next_back())
        {
            result.verdict = Verdict::Invalid;
            result.summary = format!(
                "the final data lacks {} of {writes}",
                words::count(lost.len())
            );
            let story = format!(
                "The {} {}{} was acknowledged at {}, and no member has it at the end. In all, {}, the last from {}.",
                first.f,
                words::show(&first.input),
                words::on_node(first),
                words::seconds(end_ns(first)),
                result.summary,
                words::seconds(end_ns(last)),
            );
            let mut witness = words::witness(LOST, TITLE, story, &[first, read], &[first.index]);
            witness.end_ns = end_ns(last);
            result.witnesses.push(witness);
            result.set_figure("lost_count", lost.len());
        } else if losses.unread > 0 {
            let text = format!(
                "no final read covers {} of {writes}",
                words::count(losses.unread)
            );
            words::left_out(&mut result, "not-read", text);
        } else if are_marked && losses.acknowledged == 0 {
            words::left_out(
                &mut result,
                "not-read",
                "no write was acknowledged".to_owned(),
            );
        } else if !are_marked && !losses.data.balances.is_empty() {
            balances::judge(input, &losses.data, &mut result, budget);
        }
        result
    }
}
