//! `final-reads`: once nothing is written any more, every running member gives the same answers.
//!
//! A run repeats each final read until the members agree or the settle time is over, so only a member's last try
//! counts. Two answers that differ are **invalid**, even if each is legal by itself, as old balances with the right
//! total are. A member whose last try failed makes the verdict **unknown**. For sets, `set-full` does both. If no member
//! returns the data, `availability` makes the run invalid.
//!
//! In another tool's history, the final reads are those with Jepsen's `:final?`, and each process stands for a member.
//!
//! The leader may have given all those answers. `completeness` says whose own copies were read.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use harness_core::{
    event::Process,
    facts::UnknownCause,
    history::{History, Operation, Outcome},
    meta::{
        Meta, Phase,
        record::{Measurements, keys},
    },
    operation::{DataChange, OperationKinds},
    verdict::{
        Budget, CheckInput, CheckResult, Checker, Severity, Verdict, WITNESS_LIMIT, Witness,
    },
};
use serde_json::{Value, json};

use crate::{
    descriptor::CheckerInfo,
    selftest::family::{Bug, Family, Judge, SimulatedRun},
    verify::{Verification, Verifier},
    words,
};

pub const NAME: &str = "final-reads";
pub const PHASE: &str = "final-reads";
/// The key under which a run's record stores [`Measurements::final_readers`].
pub const READERS: &str = keys::FINAL_READERS;
/// The key under which a run's record stores [`Measurements::not_running_at_end`].
pub const NOT_RUNNING: &str = keys::NOT_RUNNING_AT_END;
/// How long a run asks a member that fails a final read, at the least.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// The error kind of a final read whose copy has not caught up yet.
pub const BEHIND: &str = "behind";
/// The error kind with which a client says that the data it was asked for certainly does not exist.
pub const MISSING: &str = "missing";
const DIFFER: &str = "members-differ";
const NOT_READ: &str = "not-read";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    verifier: Verifier::Each(verify),
    planted: || vec![planted_bugs()],
    ..CheckerInfo::new(
        NAME,
        "at the end of a run, every running member returns the same data",
        |_, _| Ok(Box::new(MembersAgree)),
    )
};

struct MembersAgree;

/// Whether the final reads are those with Jepsen's `:final?`. A run has a phase for them instead.
pub(crate) fn are_marked(input: &CheckInput<'_>) -> bool {
    let kinds = OperationKinds::of(input.meta);
    let mut operations = input.history.operations.iter();
    input.meta.phase(PHASE).is_none() && operations.any(|read| is_marked_read(read, &kinds))
}

/// Jepsen also marks final operations that change the data, such as a drain.
fn is_marked_read(operation: &Operation, kinds: &OperationKinds) -> bool {
    operation.is_final() && kinds.only_reads(operation)
}

/// The node through which a final read of a run went, or the process of a marked one.
fn reader(read: &Operation) -> String {
    match read.is_final() {
        true => format!("process {}", read.process),
        false => read.node.as_deref().unwrap_or_default().to_owned(),
    }
}

/// For each request, the last try of each [`reader`].
pub(crate) fn last_tries<'a>(
    input: &CheckInput<'a>,
) -> BTreeMap<String, BTreeMap<String, &'a Operation>> {
    let (phase, kinds) = (input.meta.phase(PHASE), OperationKinds::of(input.meta));
    let is_final = |read: &&Operation| match phase {
        Some(phase) => read.invoked_ns >= phase.start_ns.unsigned_abs(),
        None => is_marked_read(read, &kinds),
    };
    let mut tries: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for read in input.history.operations.iter().filter(is_final) {
        let request = format!("{} {}", read.f, read.input.read());
        tries.entry(request).or_default().insert(reader(read), read);
    }
    tries
}

impl Checker for MembersAgree {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        let (requests, are_marked) = (last_tries(input), are_marked(input));
        let members = match Measurements::of(input.meta).final_readers {
            Some(members) => members,
            None if are_marked => {
                let readers = requests.values().flat_map(BTreeMap::keys).cloned();
                Vec::from_iter(BTreeSet::from_iter(readers))
            }
            None => {
                let summary = "no run has read through each member";
                return CheckResult::new(NAME, Verdict::NotApplicable, summary);
            }
        };
        let kinds = OperationKinds::of(input.meta);
        let is_add =
            |operation: &Operation| kinds.data_change(&operation.f) == Some(DataChange::Add);
        let is_set = are_marked && input.history.operations.iter().any(is_add);
        let mut result = CheckResult::unknown(NAME, "");
        let (mut unread, mut differing) = (BTreeSet::new(), 0);
        for tries in requests.values() {
            if let Err(limit) = budget.spend(0) {
                return CheckResult::unknown(NAME, format!("{limit} while comparing"));
            }
            let mut answered = Vec::new();
            for member in &members {
                let last = tries.get(member).copied();
                match last.filter(|read| read.outcome == Outcome::Ok) {
                    Some(read) => answered.push(read),
                    // Another tool need not have each process make each request.
                    None if are_marked && last.is_none() => {}
                    None => drop(unread.insert(member.as_str())),
                }
                if let Some(error) = last.and_then(|read| read.error.as_ref()) {
                    let why = words::error_excerpt(&error.message);
                    let text = format!("the last read through {member} failed: {why}");
                    result.note(NOT_READ, Severity::Error, text);
                }
            }
            result.looked_at += answered.len() as u64;
            if let Some(witness) = difference(&answered, is_set) {
                differing += 1;
                result
                    .witnesses
                    .extend((differing <= WITNESS_LIMIT).then_some(witness));
            }
        }
        let reads = words::plural(requests.len(), "final read", "final reads");
        (result.verdict, result.summary) = if differing > 0 {
            let count = words::count(differing);
            (
                Verdict::Invalid,
                format!("members differ in {count} of {reads}"),
            )
        } else if requests.is_empty() {
            (
                Verdict::Unknown,
                "no member could be read at the end".to_owned(),
            )
        } else if !unread.is_empty() {
            let names = Vec::from_iter(unread).join(", ");
            (
                Verdict::Unknown,
                format!("the data of {names} could not be read at the end"),
            )
        } else {
            (
                Verdict::Valid,
                format!(
                    "{reads} gave the same answer through {}",
                    members.join(", ")
                ),
            )
        };
        result.set_figure("differing_count", differing);
        result.set_cause(UnknownCause::NodeUnread);
        words::finish(result)
    }
}

/// An answer as text, with every list in one order.
fn unordered(answer: &Value) -> String {
    let Some(items) = answer.as_array() else {
        return answer.to_string();
    };
    let mut items = Vec::from_iter(items.iter().map(unordered));
    items.sort_unstable();
    format!("[{}]", items.join(","))
}

/// Sets the rarest answer against the most common one. The elements of a set may come in any order.
fn difference(reads: &[&Operation], is_set: bool) -> Option<Witness> {
    let mut by_answer: BTreeMap<String, Vec<&Operation>> = BTreeMap::new();
    for read in reads {
        let answer = match is_set {
            true => unordered(&read.output.read()),
            false => read.output.read().to_string(),
        };
        by_answer.entry(answer).or_default().push(read);
    }
    if by_answer.len() < 2 {
        return None;
    }
    let rare = by_answer.values().min_by_key(|group| group.len())?;
    let common = by_answer.values().max_by_key(|group| group.len())?;
    let [few, most] = [rare, common].map(|group| {
        let readers = BTreeSet::from_iter(group.iter().map(|read| reader(read)));
        Vec::from_iter(readers).join(", ")
    });
    let (odd, usual) = (rare[0].output.read(), common[0].output.read());
    // Of a transaction, only the first step that differs is shown.
    let [odd_steps, usual_steps] =
        [&odd, &usual].map(|answer| answer.as_array().into_iter().flatten());
    let step = odd_steps
        .zip(usual_steps)
        .find(|(one, other)| one != other && one.is_array());
    let (odd, usual) = step.unwrap_or((&odd, &usual));
    let when = match rare[0].is_final() {
        true => "In the final reads",
        false => "After the last write and the settle time",
    };
    let story = format!(
        "{when}, {few} still returned {}, and {most} returned {}.",
        words::show(odd),
        words::show(usual)
    );
    let title = format!("The data of {few} differs from that of {most}.");
    Some(words::witness(
        DIFFER,
        &title,
        story,
        &[rare[0], common[0]],
        &[rare[0].index],
    ))
}

fn verify(_options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let all = input.history.operations.iter();
    let is_last_answer = |read: &&Operation| {
        let is_same_reader = |other: &Operation| match read.is_final() {
            true => other.is_final() && other.process == read.process,
            false => other.node == read.node,
        };
        let mut same = all
            .clone()
            .filter(|other| is_same_reader(other) && other.f == read.f);
        read.outcome == Outcome::Ok
            && !same.any(|other| other.index > read.index && other.input == read.input)
    };
    let named = all
        .clone()
        .filter(|read| witness.operations.contains(&read.index));
    let proved = matches!(
        Vec::from_iter(named.filter(is_last_answer))[..],
        [one, other] if one.input == other.input && one.output != other.output
    );
    Verification::of(
        proved,
        "these are not two different last answers to one read",
    )
}

/// Two rounds through three members, one of which lags in the first.
fn planted_bugs() -> Family {
    const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];
    let make = |seed: u64, bug: Option<usize>| {
        let read = |number: u64| {
            let is_odd = number % 3 == seed % 3 && (number < 3 || bug.is_some());
            let fails = is_odd && number >= 3 && bug == Some(1);
            let error = harness_core::event::OpError::new("no-leader", "it knows no leader");
            let moved = u64::from(is_odd);
            Operation {
                index: 2 * number,
                invoked_ns: 2 * number,
                process: Process::Client(number),
                node: Some(MEMBERS[number as usize % 3].into()),
                f: "read".into(),
                input: Value::Null.into(),
                outcome: if fails { Outcome::Fail } else { Outcome::Ok },
                completed_index: Some(2 * number + 1),
                completed_ns: Some(2 * number + 1),
                output: json!({"0": 10 - moved, "1": 10 + moved}).into(),
                error: fails.then(|| error.into()),
            }
        };
        let history = History {
            operations: (0..6).map(read).collect(),
            ..History::default()
        };
        let mut meta = Meta {
            phases: vec![Phase {
                name: PHASE.to_owned(),
                start_ns: 0,
                end_ns: None,
            }],
            ..Meta::default()
        };
        Measurements::update(&mut meta, |measured| {
            measured.final_readers = Some(MEMBERS.map(str::to_owned).into());
        });
        Some(SimulatedRun::of_history(history, meta))
    };
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: vec![
            Bug::new("member-stays-behind").found_by(NAME, &[DIFFER]),
            Bug::new("member-not-read").found_by(NAME, &[NOT_READ]),
        ],
        make: Box::new(make),
    }
}
