//! Checks that no SQL statement got an answer that a correct server cannot give.
//!
//! The statements of the built-in workloads are valid, and their tables exist. A fault may delay or refuse them, but it
//! never makes the database malformed or a parameter unfit. The client recognizes such an [`ImpossibleAnswer`], and
//! records it as the kind of the operation's error. This checker turns each kind into a witness.
//!
//! A missing table is only a warning if a node may rightly have had no data: in a run with a wipe, a damaged file or a
//! `shell` step, and near a change of the members.

use std::{cell::LazyCell, ops::RangeInclusive, sync::LazyLock};

use harness_core::{
    event::OpError,
    history::{Operation, Outcome},
    internal::{Effect, Effects},
    meta::record::Measurements,
    operation::{ClusterChange, OperationKinds},
    seed::Seed,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, Witness},
};
use rand::{Rng, seq::IndexedRandom as _};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    selftest::family::{Bug, Family, Judge, SimulatedRun},
    verify::{Verification, Verifier},
    words,
};

pub const NAME: &str = "sql-errors";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: NAME,
    about: "no SQL statement gets an answer that a correct server cannot give",
    aliases: Vec::new,
    options: option_names::<SqlErrors>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(parse_options::<SqlErrors>(options)?)),
    verifier: Verifier::Each(verify),
    planted: || vec![planted()],
};

/// An operation that began before the end of a change has its answer within this time.
const AFTER_CHANGE_NS: u64 = 5_000_000_000;
const ALWAYS: RangeInclusive<u64> = 0..=u64::MAX;

/// What is wrong with a server's answer to a valid statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ImpossibleAnswer {
    Corrupt,
    MissingTable,
    /// The statement or its parameters are called faulty, or the server has misused SQLite.
    Misuse,
    /// The answer is no message of the protocol, or belongs to another request.
    Garbled,
    /// A query whose result the client knows beforehand has returned another.
    WrongResult,
    /// Only older servers refuse `VACUUM`.
    VacuumRefused,
}

static KINDS: LazyLock<[&str; 6]> =
    LazyLock::new(|| ImpossibleAnswer::ALL.map(ImpossibleAnswer::kind));

impl ImpossibleAnswer {
    const ALL: [Self; 6] = [
        Self::Corrupt,
        Self::MissingTable,
        Self::Misuse,
        Self::Garbled,
        Self::WrongResult,
        Self::VacuumRefused,
    ];

    /// The kind of the error in the history, and of the witness.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Corrupt => "sql-corrupt",
            Self::MissingTable => "sql-missing-table",
            Self::Misuse => "sql-misuse",
            Self::Garbled => "sql-garbled",
            Self::WrongResult => "sql-wrong-result",
            Self::VacuumRefused => "sql-vacuum-refused",
        }
    }

    fn title(self) -> &'static str {
        match self {
            Self::Corrupt => "The server says that its database is corrupt.",
            Self::MissingTable => "The server lacks a table that was created.",
            Self::Misuse => "The server refuses a valid statement as faulty.",
            Self::Garbled => "The server's answer does not fit the request.",
            Self::WrongResult => "A query has returned a wrong result.",
            Self::VacuumRefused => "The server refuses VACUUM.",
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct SqlErrors {
    /// Set for a server that is known to compile statements before it has applied its log.
    allow_missing_table: bool,
    /// Set for a server that is not known to support `VACUUM`.
    allow_refused_vacuum: bool,
}

impl SqlErrors {
    /// The times at which a correct server may give this answer.
    fn excused_ns(
        &self,
        answer: ImpossibleAnswer,
        input: &CheckInput<'_>,
    ) -> Vec<RangeInclusive<u64>> {
        match answer {
            ImpossibleAnswer::MissingTable if self.allow_missing_table => vec![ALWAYS],
            ImpossibleAnswer::MissingTable => times_without_data_ns(input),
            ImpossibleAnswer::VacuumRefused if self.allow_refused_vacuum => vec![ALWAYS],
            _ => Vec::new(),
        }
    }
}

/// The times at which a client may reach a node that rightly lacks the cluster's data. A node that joins or has left can
/// have a database of its own, and a change that did not succeed can leave it so.
fn times_without_data_ns(input: &CheckInput<'_>) -> Vec<RangeInclusive<u64>> {
    let mut faults = input.faults.iter();
    if faults
        .any(|fault| Effects::of(&fault.kind).has(Effect::DeletesData) || fault.damaged_a_file())
        || !Measurements::of(input.meta).shell_steps_ns.is_empty()
    {
        return vec![ALWAYS];
    }
    let kinds = OperationKinds::of(input.meta);
    let operations = input.history.operations.iter();
    let changes = operations.filter(|operation| kinds.changes_cluster(&operation.f));
    let time_of = |change: &Operation| {
        let is_recovery = kinds.changes(&change.f, ClusterChange::DropsOthers);
        if change.outcome == Outcome::Info || is_recovery {
            return change.invoked_ns..=u64::MAX;
        }
        change.invoked_ns..=words::end_ns(change).saturating_add(AFTER_CHANGE_NS)
    };
    changes.map(time_of).collect()
}

impl Checker for SqlErrors {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let operations = &input.history.operations;
        let total = words::plural(operations.len(), "operation", "operations");
        let summary = format!("no impossible answer in {total}");
        let mut result = CheckResult::new(NAME, Verdict::Valid, summary);
        result.looked_at = operations.len() as u64;
        for answer in ImpossibleAnswer::ALL {
            let kind = answer.kind();
            let excused_ns = LazyCell::new(|| self.excused_ns(answer, input));
            let is_excused = |operation: &&Operation| {
                let answered_ns = words::end_ns(operation);
                excused_ns.iter().any(|time| time.contains(&answered_ns))
            };
            let answered = operations.iter().filter(|operation| {
                let error = operation.error.as_deref();
                error.is_some_and(|error| error.kind == kind)
            });
            let (excused, blamed): (Vec<&Operation>, Vec<&Operation>) =
                answered.partition(is_excused);
            if let [first, ref further @ ..] = excused[..] {
                result.note(kind, Severity::Warning, story(first, further.len()));
            }
            let [first, ref further @ ..] = blamed[..] else {
                continue;
            };
            let story = story(first, further.len());
            if result.verdict == Verdict::Valid {
                (result.verdict, result.summary) = (Verdict::Invalid, story.clone());
            }
            result.note(kind, Severity::Error, story.clone());
            let witness = words::blame_last(kind, answer.title(), story, &[first]);
            result.witnesses.push(witness);
        }
        words::finish(result)
    }
}

fn story(first: &Operation, further_count: usize) -> String {
    let message = first.error.as_deref().map_or("", |error| &error.message);
    let message = words::excerpt(message.as_bytes());
    let (f, time) = (&first.f, words::seconds(words::end_ns(first)));
    let mut story = format!("the {f} at {time} ended with: {message}");
    if further_count > 0 {
        story += &format!(" (and {} more)", words::count(further_count));
    }
    story
}

/// The operation that the witness blames has ended with an error of the witness's kind.
fn verify(_options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let operations = input.history.operations.iter();
    let blamed = operations.filter(|operation| witness.culprits.contains(&operation.index));
    let mut errors = blamed.filter_map(|operation| operation.error.as_ref());
    let is_proved = witness.kind.starts_with("sql-") && errors.any(|it| it.kind == witness.kind);
    Verification::of(is_proved, "no blamed operation has such an error")
}

/// Histories with the errors that faults cause. Each bug replaces one of them by an impossible answer.
fn planted() -> Family {
    const OPERATIONS: u64 = 40;
    const OF_FAULTS: [&str; 5] = [
        "busy",
        "not-leader",
        "leadership-lost",
        "timeout",
        "rejected",
    ];
    let bug =
        |kind: &'static &'static str| Bug::new(kind).found_by(NAME, std::slice::from_ref(kind));
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge::new(NAME)],
        bugs: KINDS.iter().map(bug).collect(),
        make: Box::new(|seed, bug| {
            let mut rng = Seed(seed).stream("selftest sql errors").draw(0);
            let mut run = SimulatedRun::with_phase("load", 0);
            let broken = rng.random_range(0..OPERATIONS);
            for number in 0..OPERATIONS {
                let kind = match bug {
                    Some(bug) if number == broken => Some(&KINDS[bug]),
                    _ if rng.random() => OF_FAULTS.choose(&mut rng),
                    _ => None,
                };
                let outcome = kind.map_or(Outcome::Ok, |_| Outcome::Fail);
                let values = [number.into(), Value::Null];
                run.push(number * 2, "n1", "add", outcome, values);
                let error = kind.map(|kind| OpError::new(*kind, "refused").into());
                run.history.operations.last_mut()?.error = error;
            }
            Some(run)
        }),
    }
}

#[cfg(test)]
mod tests {
    use harness_core::verdict::Unlimited;

    use super::*;

    #[test]
    fn a_missing_table_is_excused_only_near_a_change_or_after_one_of_unknown_outcome() {
        for (join, missing_after_s, expected) in [
            (Outcome::Ok, 1, Verdict::Valid),
            (Outcome::Ok, 30, Verdict::Invalid),
            (Outcome::Info, 30, Verdict::Valid),
        ] {
            let mut run = SimulatedRun::with_phase("load", 0);
            run.push(0, "n1", "join", join, ["n4".into(), Value::Null]);
            run.push(
                missing_after_s * 1_000_000_000,
                "n1",
                "add",
                Outcome::Fail,
                [1.into(), Value::Null],
            );
            let error = OpError::new(
                ImpossibleAnswer::MissingTable.kind(),
                "no such table: elements",
            );
            run.history.operations.last_mut().unwrap().error = Some(error.into());
            let result = run.with_input(|input| SqlErrors::default().check(input, &Unlimited));
            assert_eq!(result.verdict, expected, "{join:?} {missing_after_s}");
        }
    }
}
