//! `revisions`: the revision of the store never goes back, and each write moves it.
//!
//! An answer may carry the revision at which its operation took effect. It must be at least that of every answer which
//! came before the operation began. That of a write must be higher, and no other write may have it. Revisions may have
//! gaps, since the history does not have every write.

mod planted;

use std::collections::HashMap;

use harness_core::{
    event::Process,
    history::{Operation, Outcome},
    order::OrderBy,
    verdict::{Budget, CheckInput, CheckResult, Checker, Verdict, Witness},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    verify::{Verification, Verifier},
    words::{self, end_ns},
};

pub const NAME: &str = "revisions";
/// The file of a run that the checker gets among the logs.
pub const FILE: &str = "revisions.jsonl";
const WENT_BACK: &str = "revision-went-back";
const REUSED: &str = "revision-reused";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: NAME,
    about: "the revision in the answers never goes back, and each write gets its own",
    aliases: Vec::new,
    options: option_names::<Revisions>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(parse_options::<Revisions>(options)?)),
    verifier: Verifier::Each(verify),
    planted: || vec![planted::family()],
};

/// The revision that one answer has carried. [`FILE`] has one on each line.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct AnsweredRevision {
    pub process: u64,
    /// A time within the operation of that process.
    pub at_ns: u64,
    pub revision: u64,
    /// Whether the operation has made this revision.
    pub wrote: bool,
}

#[derive(Clone, Copy)]
struct Answer<'a> {
    operation: &'a Operation,
    revision: u64,
    wrote: bool,
}

/// The operations that are `ok` and have a revision, in the order of their invocations.
fn answers<'a>(input: &CheckInput<'a>) -> serde_json::Result<Vec<Answer<'a>>> {
    let mut of_process: HashMap<Process, Vec<&Operation>> = HashMap::new();
    for operation in &input.history.operations {
        of_process
            .entry(operation.process)
            .or_default()
            .push(operation);
    }
    let operation_of = |line: AnsweredRevision| {
        let own = of_process.get(&Process::Client(line.process))?;
        let last = *own[..own.partition_point(|it| it.invoked_ns <= line.at_ns)].last()?;
        (last.outcome == Outcome::Ok && line.at_ns <= end_ns(last)).then_some(last)
    };
    let mut answers = Vec::new();
    for file in input.logs.iter().filter(|log| log.node == FILE) {
        for line in serde_json::Deserializer::from_slice(file.bytes).into_iter() {
            let line: AnsweredRevision = line?;
            answers.extend(operation_of(line).map(|operation| Answer {
                operation,
                revision: line.revision,
                wrote: line.wrote,
            }));
        }
    }
    answers.order_by_key(|answer| answer.operation.index);
    Ok(answers)
}

/// The first answer whose revision is behind that of an earlier one, with that earlier answer before it.
fn first_step_back<'a>(answers: &[Answer<'a>]) -> Option<[Answer<'a>; 2]> {
    let mut by_end = answers.to_vec();
    by_end.order_by_key(|answer| answer.operation.completed_index);
    let mut ended = by_end.into_iter().peekable();
    let mut highest: Option<Answer<'_>> = None;
    for answer in answers {
        let began = Some(answer.operation.index);
        while let Some(earlier) = ended.next_if(|it| it.operation.completed_index < began) {
            highest = highest
                .filter(|it| it.revision >= earlier.revision)
                .or(Some(earlier));
        }
        if let Some(highest) = highest
            && answer.revision < highest.revision.saturating_add(answer.wrote.into())
        {
            return Some([highest, *answer]);
        }
    }
    None
}

fn first_reuse<'a>(answers: &[Answer<'a>]) -> Option<[Answer<'a>; 2]> {
    let mut writers = HashMap::new();
    let mut writes = answers.iter().filter(|answer| answer.wrote);
    writes.find_map(|write| Some([writers.insert(write.revision, *write)?, *write]))
}

fn describe(answer: Answer<'_>) -> String {
    let verb = if answer.wrote { "wrote" } else { "read" };
    let node = answer.operation.node.as_ref();
    let through = node
        .map(|node| format!(" through {node}"))
        .unwrap_or_default();
    format!(
        "{} {verb} revision {}{through}",
        words::process(answer.operation),
        answer.revision
    )
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Revisions {}

impl Checker for Revisions {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let answers = match answers(input) {
            Ok(answers) if answers.is_empty() => {
                return CheckResult::new(NAME, Verdict::NotApplicable, "no answer has a revision");
            }
            Ok(answers) => answers,
            Err(error) => return CheckResult::unknown(NAME, format!("{FILE}: {error}")),
        };
        let count = words::plural(answers.len(), "revision", "revisions");
        let mut result = CheckResult::new(NAME, Verdict::Valid, format!("{count}, in order"));
        result.looked_at = answers.len() as u64;
        // After the first anomaly, most later answers repeat it.
        let (kind, title, link, [first, second]) =
            match (first_step_back(&answers), first_reuse(&answers)) {
                (Some(pair), _) => (WENT_BACK, "The revision went back.", "After that", pair),
                (None, Some(pair)) => (REUSED, "Two writes got one revision.", "Meanwhile", pair),
                (None, None) => return result,
            };
        let story = format!(
            "Process {}. {link}, process {}.",
            describe(first),
            describe(second)
        );
        words::add_anomaly(
            &mut result,
            kind,
            title,
            story,
            &[first.operation, second.operation],
        );
        result.verdict = Verdict::Invalid;
        result.summary = format!(
            "revision {} came after revision {}",
            second.revision, first.revision
        );
        words::finish(result)
    }
}

fn verify(_options: &Value, input: &CheckInput<'_>, witness: &Witness) -> Verification {
    let mut named = answers(input).unwrap_or_default();
    named.retain(|answer| witness.operations.contains(&answer.operation.index));
    let [first, second] = named[..] else {
        return Verification::Refuted("it does not name two answers with revisions".to_owned());
    };
    let repeats = second.wrote && second.revision == first.revision;
    let follows = first.operation.completed_index < Some(second.operation.index);
    let is_proved = match witness.kind.as_str() {
        REUSED => repeats && first.wrote,
        _ => follows && (repeats || second.revision < first.revision),
    };
    Verification::of(is_proved, "their revisions are in a possible order")
}
