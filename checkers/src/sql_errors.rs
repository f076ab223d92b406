//! Checks that no SQL statement got an answer that a correct server cannot give.
//!
//! The statements of the built-in workloads are valid, and their tables exist. A fault may delay or refuse them, but it
//! never makes the database malformed or a parameter unfit. The client recognizes such an [`ImpossibleAnswer`], and
//! records it as the kind of the operation's error. This checker turns each kind into a witness.
//!
//! A missing table is only a warning if a node may rightly have had no data: after a wipe, a damaged file or a `shell`
//! step, and in a run whose members change.

use harness_core::{
    event::OpError,
    history::{Operation, Outcome},
    meta::record::{Measurements, MembershipSettings},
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

/// The fault that deletes a member's data.
const WIPE: &str = "wipe";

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

/// In the order of [`ImpossibleAnswer`].
static KINDS: [&str; 6] = [
    "sql-corrupt",
    "sql-missing-table",
    "sql-misuse",
    "sql-garbled",
    "sql-wrong-result",
    "sql-vacuum-refused",
];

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
        KINDS[self as usize]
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
    fn excuses(&self, answer: ImpossibleAnswer, input: &CheckInput<'_>) -> bool {
        let mut faults = input.faults.iter();
        let may_lack_data = faults.any(|fault| fault.kind == WIPE || fault.damaged_a_file())
            || MembershipSettings::initial_members_in(input.meta).is_some()
            || !Measurements::of(input.meta).shell_steps_ns.is_empty();
        match answer {
            ImpossibleAnswer::MissingTable => self.allow_missing_table || may_lack_data,
            ImpossibleAnswer::VacuumRefused => self.allow_refused_vacuum,
            _ => false,
        }
    }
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
            let mut answered = operations.iter().filter_map(|operation| {
                let error = operation.error.as_deref()?;
                (error.kind == kind).then_some((operation, error))
            });
            let Some((first, error)) = answered.next() else {
                continue;
            };
            let story = story(first, error, answered.count());
            if self.excuses(answer, input) {
                result.note(kind, Severity::Warning, story);
                continue;
            }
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

fn story(first: &Operation, error: &OpError, further_count: usize) -> String {
    let message = words::excerpt(error.message.as_bytes());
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
