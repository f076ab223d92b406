//! `wrong-requests`: an operator's wrong request is refused, and changes nothing.
//!
//! Each operation has the answer, and the state before and after the request. A request gets one witness, of the
//! first kind that applies. Its story lists the other breaches too.
//!
//! | witness | |
//! | --- | --- |
//! | `accepted` | the product reported success, or a second daemon went on running |
//! | `changed-members` | a source gained an entry, or lost that of a member |
//! | `changed-files` | a file of the member vanished, or one that never changes was written |
//! | `stopped-serving` | the member accepted a write before the request, and none after it |
//! | `no-restart` | the member accepted no write after its next start |
//! | `changed-roles` | a member has another role, although the roles were at rest |
//! | `unanswered` | the request hung, or its command crashed |
//!
//! A fault or another change during the request can cause all but the first, so only the answer is judged then.
//! A fault that merely keeps other members down throughout is no such cause.

mod changes;
mod planted;
#[cfg(test)]
mod tests;

use harness_core::{
    history::{Operation, Outcome},
    membership::wrong::{self, Answer, WRONG_REQUEST, WrongRecord},
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity},
};
use serde::Deserialize;

use super::{
    analysis::MembershipAnalysis,
    disturbance::{Disturbance, DisturbanceCause},
    judgement::{InvariantFinding, InvariantJudgement},
};
use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    verify::{self, Verifier},
    words::{self, end_ns},
};

pub const NAME: &str = wrong::CHECKER;
/// How much of a product's message a story quotes.
const QUOTED_CHARS: usize = 300;

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    options: option_names::<WrongRequests>,
    verifier: Verifier::Each(verify::wrong::witness),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "an operator's wrong requests are refused, and change nothing",
        |_, options| Ok(Box::new(parse_options::<WrongRequests>(options)?)),
    )
};

/// The checker, with its options.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct WrongRequests {
    /// In a system's file: the requests that the product promises to refuse. The system offers only those, so the
    /// judgement itself does not depend on the list.
    pub refuses: Vec<String>,
}

/// One way in which a request broke the rule.
struct Breach {
    kind: &'static str,
    /// Follows the request's name in the title and the signature, so it names no node.
    predicate: &'static str,
    sentence: String,
}

impl Breach {
    fn new(kind: &'static str, predicate: &'static str, sentence: String) -> Self {
        Self {
            kind,
            predicate,
            sentence,
        }
    }
}

impl Checker for WrongRequests {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _: &dyn Budget) -> CheckResult {
        let operations = input.history.operations.iter();
        let begun = Vec::from_iter(operations.filter(|operation| {
            &*operation.f == WRONG_REQUEST && operation.outcome != Outcome::Fail
        }));
        if begun.is_empty() {
            return InvariantJudgement::not_applicable("no wrong request was sent").result(NAME);
        }
        let analysis = MembershipAnalysis::new(input);
        let mut judgement = InvariantJudgement::default();
        let mut disturbed = 0;
        for operation in &begun {
            let Some(record) = WrongRecord::of(operation) else {
                let why = format!(
                    "the wrong request of operation {} has no result; raise its step's within, or change-timeout",
                    operation.index
                );
                judgement.gaps.push(("not-read", why));
                continue;
            };
            let is_undisturbed = is_undisturbed(&analysis, operation, &record);
            disturbed += usize::from(!is_undisturbed);
            judge(
                &analysis,
                (operation, &record),
                is_undisturbed,
                &mut judgement,
            );
        }
        judgement.looked_at = begun.len();
        judgement.valid = summary(begun.len(), disturbed);
        judgement.result(NAME)
    }
}

fn summary(sent: usize, disturbed: usize) -> String {
    let requests = words::plural(sent, "wrong request", "wrong requests");
    match disturbed {
        0 => format!("{requests}: none was accepted, and none changed anything"),
        _ => format!(
            "{requests}: none was accepted; the effects of {} were not judged, because a fault or another change ran meanwhile",
            words::count(disturbed)
        ),
    }
}

fn judge(
    analysis: &MembershipAnalysis<'_>,
    (operation, record): (&Operation, &WrongRecord),
    is_undisturbed: bool,
    judgement: &mut InvariantJudgement,
) {
    let mut breaches = Vec::new();
    if matches!(record.answer, Answer::Accepted(_)) {
        breaches.push(Breach::new("accepted", "was accepted", String::new()));
    }
    if is_undisturbed {
        breaches.extend(effects(analysis, operation, record));
        if record.before.constant_files.is_some() != record.after.constant_files.is_some() {
            let why = format!(
                "the files of {} were not read both before and after operation {}",
                record.member, operation.index
            );
            judgement.gaps.push(("not-read", why));
        }
    }
    let Some(first) = breaches.first() else {
        if matches!(record.answer, Answer::Lost(_)) {
            let text = format!("{}: {}", record.request, describe_answer(&record.answer));
            let note = words::note("answer-lost", Severity::Warning, text);
            judgement.notes.push(note);
        }
        return;
    };
    // These rest on a time limit, which a starved machine can exceed.
    let is_by_time = ["stopped-serving", "no-restart", "unanswered"].contains(&first.kind);
    let waits = &analysis.waits;
    let member = Some(record.member.as_str());
    let waited = waits.of_request(member, operation.invoked_ns, end_ns(operation));
    let finding = finding(operation, record, &breaches);
    judgement.add_timeout(finding, waited.filter(|_| is_by_time));
}

/// The breaches that lie in what followed the request, the gravest first.
fn effects(
    analysis: &MembershipAnalysis<'_>,
    operation: &Operation,
    record: &WrongRecord,
) -> Vec<Breach> {
    let member = &record.member;
    let not_serving = record.not_serving.as_deref().map(|why| {
        let why = quoted(why);
        format!("{member} accepted a write before the request, and none after it: {why}.")
    });
    let not_restarted = record.not_restarted.as_deref().map(|why| {
        let why = quoted(why);
        format!("After its next start, {member} accepted no write: {why}.")
    });
    // With a member down, a product may wait for that member before it answers.
    let is_unanswered = matches!(record.answer, Answer::Crashed(_))
        || (matches!(record.answer, Answer::Hung(_)) && record.down.is_empty());
    let all = [
        (
            "changed-members",
            "changed the members",
            changes::of_members(&analysis.roster, record),
        ),
        (
            "changed-files",
            "changed a member's files",
            changes::of_files(record),
        ),
        ("stopped-serving", "kept a member from serving", not_serving),
        ("no-restart", "kept a member from restarting", not_restarted),
        (
            "changed-roles",
            "changed the roles",
            changes::of_roles(analysis, operation, record),
        ),
        (
            "unanswered",
            "got no answer",
            is_unanswered.then(String::new),
        ),
    ];
    all.into_iter()
        .filter_map(|(kind, predicate, sentence)| Some(Breach::new(kind, predicate, sentence?)))
        .collect()
}

/// `breaches` is not empty.
fn finding(operation: &Operation, record: &WrongRecord, breaches: &[Breach]) -> InvariantFinding {
    let (first, request) = (&breaches[0], quoted(&record.request));
    let short = format!("{request} {}", first.predicate);
    let mut story = format!(
        "In operation {} on {}, {}. {}",
        operation.index,
        record.member,
        quoted(&record.description),
        describe_answer(&record.answer)
    );
    for breach in breaches.iter().filter(|it| !it.sentence.is_empty()) {
        story.push(' ');
        story.push_str(&breach.sentence);
    }
    let title = format!("The wrong request {short}.");
    let mut finding = InvariantFinding::new(first.kind, short.clone(), title, story)
        .of(&record.member)
        .subject(&request);
    finding.facts.detail = Some(short);
    finding.about(&[operation]).on([record.member.clone()])
}

fn describe_answer(answer: &Answer) -> String {
    let what = match answer {
        Answer::Refused(_) => "The product refused that",
        Answer::Accepted(_) => "The product accepted that",
        Answer::Hung(_) => "The request hung",
        Answer::Crashed(_) => "The product's command crashed",
        Answer::Lost(_) => "The connection broke",
    };
    format!("{what}: {}.", quoted(answer.text()))
}

fn quoted(text: &str) -> String {
    let line = words::escaped(text.trim().trim_end_matches('.').as_bytes());
    words::cut(&line, QUOTED_CHARS)
}

/// Whether nothing but the request can have changed the cluster between its two readings.
fn is_undisturbed(
    analysis: &MembershipAnalysis<'_>,
    operation: &Operation,
    record: &WrongRecord,
) -> bool {
    let (start_ns, end_ns) = (operation.invoked_ns, end_ns(operation));
    let is_harmless = |disturbance: &Disturbance| match disturbance.cause {
        _ if disturbance.end_ns <= start_ns || disturbance.start_ns >= end_ns => true,
        DisturbanceCause::Procedure(index) => index == operation.index,
        DisturbanceCause::Fault(id) => analysis.input.faults.iter().any(|fault| {
            let is_throughout = fault.observed_ns.is_some_and(|at_ns| at_ns <= start_ns)
                && fault.heal_asked_ns.is_none_or(|at_ns| at_ns >= end_ns);
            let is_on_down = fault.nodes.iter().all(|node| record.down.contains(node));
            fault.id == id && is_throughout && is_on_down && !fault.nodes.is_empty()
        }),
        // The harness starts a daemon again that the request itself may have ended.
        DisturbanceCause::Restart | DisturbanceCause::Forming => true,
        DisturbanceCause::Change(_) | DisturbanceCause::Shell => false,
    };
    analysis.disturbances.iter().all(is_harmless)
}
