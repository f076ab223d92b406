//! Sentences on what a run exercised: operations, joins and removes, faults that took effect, and checkers.

use harness_core::{format::MISMATCH, history::Outcome, operation::NO_COVER, verdict::Verdict};

use super::{
    ReportInput,
    check::CheckView,
    fault::FaultTable,
    membership::{MembershipView, statements},
    sentence::Sentence,
    series::TimeSeries,
    tally::OperationTally,
};
use crate::{
    number,
    text::{capital, full_stop},
};

/// The anchor of the table of operations.
pub(super) const OPERATIONS: &str = "operations-by-kind";
/// Shortest interval without an ok operation that is reported.
const REPORTED_GAP_NS: u64 = number::NS_PER_S;

/// The input for the sentences.
pub(super) struct StoryInput<'a> {
    pub input: &'a ReportInput<'a>,
    pub tally: &'a OperationTally,
    pub faults: &'a FaultTable,
    pub checks: &'a [CheckView],
    pub membership: Option<&'a MembershipView>,
    pub series: &'a TimeSeries,
}

/// Error kinds of operations that a correct system must refuse, with the reason.
const EXPECTED_FAILURES: [(&str, &str); 2] = [
    (
        NO_COVER,
        "the account had too little money for the transfer",
    ),
    (MISMATCH, "the compare-and-set found another value"),
];

/// Says how many of the failed operations are no sign of trouble. Empty, or ends in a space.
fn expected_failures(tally: &OperationTally) -> String {
    let sentences = EXPECTED_FAILURES.iter().filter_map(|(kind, why)| {
        let rows = tally.errors.iter().filter(|row| row.kind == *kind);
        let count: u64 = rows.map(|row| row.count).sum();
        (count > 0).then(|| format!("{} failed by design: {why}. ", number::count(count)))
    });
    sentences.collect()
}

/// Summarises operations by kind and outcome.
pub(super) fn exercised(scene: &StoryInput<'_>) -> Sentence {
    let counts = scene.tally.counts;
    let kinds: Vec<String> = scene
        .tally
        .kinds
        .iter()
        .map(|kind| format!("{} {}", number::count(kind.counts.all()), kind.name))
        .collect();
    let lead = format!(
        "{} ended ok, {} fail, {} info",
        number::counted(counts.ok, "operation"),
        number::count(counts.fail),
        number::count(counts.info)
    );
    let mut text = if kinds.is_empty() {
        "No operation was invoked.".to_owned()
    } else {
        format!("By kind: {}.", kinds.join(", "))
    };
    text.insert_str(0, &expected_failures(scene.tally));
    if let Some(latency) = scene.tally.latency {
        text.push_str(&format!(
            " Latency of ok operations: p50 {}, p99 {}, maximum {}.",
            number::duration(latency.p50_ns),
            number::duration(latency.p99_ns),
            number::duration(latency.max_ns)
        ));
    }
    // These counts are not a finding, so they get a tick only in a valid run.
    let verdict = match scene.input.verdict.verdict {
        Verdict::Valid => Verdict::Valid,
        _ => Verdict::NotApplicable,
    };
    Sentence::new(verdict, lead, text).proof(OPERATIONS, "operations")
}

pub(super) fn valid(scene: &StoryInput<'_>) -> Vec<Sentence> {
    let changed = scene
        .membership
        .and_then(|membership| statements::exercised(membership, scene.checks));
    let mut sentences: Vec<Sentence> = changed.into_iter().collect();
    sentences.extend([
        exercised(scene),
        fault_coverage(scene.faults),
        judged(scene),
    ]);
    let service = scene
        .checks
        .iter()
        .find(|check| check.name == "service" && check.verdict == Verdict::Valid);
    sentences.extend(service.filter(|_| scene.faults.total > 0).map(|check| {
        let text = format!("During the load, {}.", check.summary);
        Sentence::new(Verdict::Valid, "The service was measured", text)
            .proof(&check.anchor, "checker service")
    }));
    sentences.extend(gap(scene));
    sentences
}

fn fault_coverage(faults: &FaultTable) -> Sentence {
    if faults.total == 0 {
        return Sentence::new(
            Verdict::Valid,
            "No fault was injected",
            "This run does not show how the system tolerates faults.",
        )
        .proof("faults", "faults");
    }
    let kinds: Vec<String> = faults
        .effective_by_kind
        .iter()
        .map(|(kind, count)| format!("{} {kind}", number::count(*count)))
        .collect();
    let lead = format!(
        "{} of {} took effect",
        number::count(faults.total - faults.ineffective),
        number::counted(faults.total, "fault")
    );
    let text = format!(
        "{}; {} observed healed.",
        if kinds.is_empty() {
            "None".to_owned()
        } else {
            kinds.join(", ")
        },
        number::count(faults.healed)
    );
    Sentence::new(Verdict::Valid, lead, text).proof("faults", "faults")
}

fn judged(scene: &StoryInput<'_>) -> Sentence {
    let named = |wanted: Verdict| {
        scene
            .checks
            .iter()
            .filter(|check| check.verdict == wanted && check.invariant.is_none())
            .map(|check| check.name.clone())
            .collect::<Vec<_>>()
    };
    let invariants = |wanted: Verdict| {
        let of = |check: &&CheckView| check.verdict == wanted && check.invariant.is_some();
        scene.checks.iter().filter(of).count() as u64
    };
    let mut valid = named(Verdict::Valid);
    let held = invariants(Verdict::Valid);
    let mut lead = format!(
        "{} found nothing wrong",
        number::counted(valid.len() as u64, "checker")
    );
    if held > 0 {
        lead = format!("{} of membership held", number::counted(held, "invariant"));
        if !valid.is_empty() {
            let others = number::counted(valid.len() as u64, "other checker");
            lead.push_str(&format!(", and {others} found nothing wrong"));
        }
    }
    let mut idle = named(Verdict::NotApplicable);
    let unasked = invariants(Verdict::NotApplicable);
    if unasked > 0 {
        idle.push(number::counted(unasked, "invariant"));
    }
    valid.extend(
        (valid.is_empty() && held > 0)
            .then(|| "The table of checkers describes each one".to_owned()),
    );
    let mut text = full_stop(capital(&valid.join(", ")));
    if !idle.is_empty() {
        text.push_str(&format!(" Not applicable: {}.", idle.join(", ")));
    }
    Sentence::new(Verdict::Valid, lead, text).proof("checkers", "checkers")
}

fn gap(scene: &StoryInput<'_>) -> Option<Sentence> {
    let gap = scene.series.longest_gap?;
    let length = gap.end_ns - gap.start_ns;
    if length < REPORTED_GAP_NS {
        return None;
    }
    let open = scene
        .input
        .history
        .operations
        .iter()
        .filter(|operation| operation.outcome != Outcome::Ok)
        .filter(|operation| (gap.start_ns..gap.end_ns).contains(&operation.invoked_ns))
        .count() as u64;
    let lead = format!("No operation succeeded for {}", number::duration(length));
    let text = format!(
        "From {} to {}; {} invoked in that interval ended fail or info.",
        number::instant(gap.start_ns),
        number::instant(gap.end_ns),
        number::counted(open, "operation")
    );
    let mut sentence = Sentence::new(Verdict::Valid, lead, text).proof("time", "time axis");
    sentence.around = scene
        .faults
        .around(gap.start_ns, gap.end_ns)
        .as_deref()
        .map(capital)
        .map(full_stop);
    Some(sentence)
}
