//! The "What happened" section, worst first.
//!
//! Rules:
//! - There are at most [`LIMIT`] statements, each with a link to its evidence.
//! - Invalid repeats the findings, unknown gives the reason and a remedy, valid lists what the run exercised.
//! - The harness's forced removals and wipes always have a statement.
//! - Every statement is backed by a table further down.

use harness_core::{
    facts::UnknownCause,
    verdict::{COMPLETENESS, CheckResult, Severity, Verdict},
};

use super::{
    check::CheckView,
    exercise::{self, StoryInput},
    fault::{FaultRowState, FaultTable},
    finding::Finding,
    forced,
    membership::statements,
    sentence::Sentence,
};
use crate::{
    number,
    text::{brief, capital, full_stop},
};

/// Sentences, at most.
pub const LIMIT: usize = 5;

/// The sentences, and how many did not fit.
pub(super) fn top_statements(
    findings: &[Finding],
    scene: &StoryInput<'_>,
) -> (Vec<Sentence>, usize) {
    let first = findings.iter().take(LIMIT);
    let mut sentences: Vec<_> = first.map(Finding::sentence).collect();
    sentences.extend(unknown(scene));
    if scene.input.verdict.verdict == Verdict::Valid {
        sentences.extend(exercise::valid(scene));
    } else if sentences.len() < LIMIT {
        sentences.push(exercise::exercised(scene));
    }
    let forced = forced::sentence(scene.input);
    let room = LIMIT - usize::from(forced.is_some());
    let left_out = sentences.len().saturating_sub(room);
    sentences.truncate(room);
    sentences.extend(forced);
    (sentences, left_out)
}

fn unknown(scene: &StoryInput<'_>) -> Vec<Sentence> {
    let mut sentences = Vec::new();
    if scene.checks.is_empty() {
        let again = format!(
            "Judge what was recorded: harness check {}.",
            crate::text::shell_word(scene.input.folder)
        );
        sentences.push(
            Sentence::new(Verdict::Unknown, "Nothing was judged", again)
                .proof("checkers", "checkers"),
        );
    }
    for (reason, checks) in statements::unjudged(scene.checks) {
        sentences.extend(unjudged(&reason, &checks, scene));
    }
    // A violation often keeps a kind of operation from succeeding, and a longer run would not help.
    let is_invalid = scene.input.verdict.verdict == Verdict::Invalid;
    let of = |check: &&CheckView| {
        (check.verdict == Verdict::Unknown && check.invariant.is_none())
            && !(is_invalid && check.name == "stats")
    };
    for check in scene.checks.iter().filter(of) {
        if check.name == COMPLETENESS && !check.notes.is_empty() {
            sentences.insert(0, incomplete(check));
        } else {
            sentences.extend(unjudged(check.reason(), &[check], scene));
        }
    }
    sentences.extend(faults_without_effect(scene.faults));
    sentences
}

/// Reports data that the run failed to record, which explains most other unknown verdicts.
fn incomplete(check: &CheckView) -> Sentence {
    let errors = check
        .notes
        .iter()
        .filter(|note| note.severity == Severity::Error);
    let rest: Vec<String> = errors
        .skip(1)
        .map(|note| full_stop(capital(&brief(&note.text))))
        .collect();
    let advice = "The verdict covers only what was recorded; repeat the run for a complete result.";
    let text = format!("{} {advice}", rest.join(" "));
    Sentence::new(
        Verdict::Unknown,
        capital(&brief(check.reason())),
        text.trim(),
    )
    .proof(&check.anchor, format!("checker {}", check.name))
}

/// One sentence for all checks that are unknown for the same reason.
fn unjudged(reason: &str, checks: &[&CheckView], scene: &StoryInput<'_>) -> Option<Sentence> {
    let first = checks.first()?;
    let names: Vec<&str> = checks.iter().map(|check| check.name.as_str()).collect();
    let lead = match checks {
        [one] => format!("{} could not be judged", one.name),
        several => format!("{} invariants could not be judged", several.len()),
    };
    let list = if checks.len() > 1 {
        format!(" They are {}.", names.join(", "))
    } else {
        String::new()
    };
    let text = format!(
        "{}{list} {}",
        full_stop(capital(&brief(reason))),
        remedy_for(first, scene)
    );
    let link = format!("checker {}", first.name);
    Some(Sentence::new(Verdict::Unknown, lead, text).proof(&first.anchor, link))
}

fn faults_without_effect(faults: &FaultTable) -> Option<Sentence> {
    let without: Vec<_> = faults
        .rows
        .iter()
        .filter(|row| !matches!(row.state, FaultRowState::Healed | FaultRowState::NotHealed))
        .collect();
    let first = without.first()?;
    let why = first
        .problems
        .first()
        .map_or_else(|| first.state.words().to_owned(), |problem| brief(problem));
    let lead = format!(
        "{} of {} never took effect",
        number::count(faults.ineffective),
        number::counted(faults.total, "fault")
    );
    let text = format!("Fault {} ({}): {}", first.id, first.label, full_stop(why));
    Some(
        Sentence::new(Verdict::Unknown, lead, text)
            .proof(&first.anchor, format!("fault {}", first.id)),
    )
}

fn remedy_for(check: &CheckView, scene: &StoryInput<'_>) -> String {
    use UnknownCause as Cause;
    let folder = crate::text::shell_word(scene.input.folder);
    let judge = |how: &str| format!("Judge the stored run {how}: harness check {folder}.");
    let repeat = |how: &str| format!("Repeat the run{how}.");
    let cause = check.result(scene.input).map(CheckResult::cause);
    match cause.unwrap_or(Cause::Other) {
        // The estimate covers one step; later steps need a little more.
        Cause::Memory { needed_mib } => format!(
            "Judge the stored run with more memory: harness check --memory {} {folder}.",
            needed_mib.saturating_add(needed_mib / 4)
        ),
        Cause::SystemMemory => judge("where more memory is free"),
        Cause::Limit => judge("with a larger limit, --timeout or --memory"),
        Cause::NoChecker => {
            format!("It is recorded: once there is a checker, harness check {folder} judges it.")
        }
        Cause::CoresLost => judge("again, by exit statuses"),
        Cause::FaultNotObserved => {
            repeat("; harness doctor shows what a node lacks to inject that fault")
        }
        Cause::TriggerNeverFired => {
            repeat(" for longer, or with a trigger that the system reaches")
        }
        Cause::NeverOk => {
            repeat(" for longer, or with fewer faults, so that each kind ends ok at least once")
        }
        Cause::ClientReply => "Correct the client's reply, and repeat the run.".to_owned(),
        Cause::FewSamples => repeat(
            " with a shorter sampling interval, and with more time between joins, removes and faults",
        ),
        Cause::NotQuiet => repeat(" with more time at its end, so that the sources can settle"),
        Cause::NodeUnread => repeat(" once every node answers; harness lab status shows which do"),
        Cause::SourceUnread => {
            repeat(" once that source can be read; the error is under Final state")
        }
        _ => format!("Fix that and repeat the run, or judge it again: harness check {folder}."),
    }
}
