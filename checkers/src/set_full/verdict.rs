//! Decides what became of each element, and sums that up in a result.

use harness_core::{
    history::Operation,
    verdict::{CheckResult, Checker, Severity, Verdict},
};

use super::{NONE, SetAnalysis, SetElement, SetFull, losses, story::witness};
use crate::words;

const WITNESSES_PER_KIND: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum ElementOutcome {
    Lost,
    FailedPresent,
    Unexpected,
    NeverRead,
    Stable,
    Absent,
}

/// The positions of the elements in the analysis, by what became of them.
#[derive(Default)]
struct ElementsByOutcome {
    lost: Vec<usize>,
    failed_present: Vec<usize>,
    unexpected: Vec<usize>,
    never_read: Vec<usize>,
    stable_count: usize,
    /// Stable elements that an earlier read lacked.
    stale: Vec<usize>,
    /// Elements that some read had twice, whatever else became of them.
    duplicated: Vec<usize>,
    /// The number of lost elements that are excused, because a recovery went on from a survivor without them.
    recovery_cost: usize,
    /// Whether the survivor's data could not be read before such a recovery, so that the excuse is unproven.
    is_cost_unproven: bool,
    acknowledged_count: usize,
}

impl ElementsByOutcome {
    fn of(analysis: &SetAnalysis<'_>) -> Self {
        let mut sorted = Self::default();
        for (at, element) in analysis.elements.iter().enumerate() {
            sorted.acknowledged_count += usize::from(element.acknowledged);
            match fate(element, analysis) {
                ElementOutcome::Lost => {
                    if let Some(recovery) = analysis.recovery_without(element) {
                        sorted.recovery_cost += 1;
                        sorted.is_cost_unproven |= recovery.value.held.is_none();
                        continue;
                    }
                    sorted.lost.push(at);
                }
                ElementOutcome::FailedPresent => sorted.failed_present.push(at),
                ElementOutcome::Unexpected => sorted.unexpected.push(at),
                ElementOutcome::NeverRead => sorted.never_read.push(at),
                ElementOutcome::Stable => {
                    sorted.stable_count += 1;
                    if element.last_stale != NONE {
                        sorted.stale.push(at);
                    }
                }
                ElementOutcome::Absent => {}
            }
            if element.duplicated_in != NONE {
                sorted.duplicated.push(at);
            }
        }
        sorted
    }
}

impl SetFull {
    pub(super) fn judge(&self, analysis: &SetAnalysis<'_>) -> CheckResult {
        let elements = ElementsByOutcome::of(analysis);
        let (verdict, summary) = self.verdict_of(analysis, &elements);
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.looked_at = (analysis.reads.len() + analysis.elements.len()) as u64;
        self.report(&mut result, analysis, &elements);
        set_figures(&mut result, analysis, &elements);
        if elements.recovery_cost > 0 {
            let gone = words::plural(elements.recovery_cost, "element", "elements");
            let text = format!("{gone} that no survivor had went with a recovery");
            result.note("cost-of-recovery", Severity::Warning, text);
            result.set_figure("recovery_cost_count", elements.recovery_cost);
        }
        result
    }

    /// The verdict and its summary.
    fn verdict_of(
        &self,
        analysis: &SetAnalysis<'_>,
        elements: &ElementsByOutcome,
    ) -> (Verdict, String) {
        let acknowledged = words::plural(
            elements.acknowledged_count,
            "acknowledged element",
            "acknowledged elements",
        );
        let forbidden_stale = if self.options.linearizable {
            elements.stale.len()
        } else {
            0
        };
        let violations = [
            (elements.lost.len(), "lost"),
            (
                elements.failed_present.len(),
                "present although their add failed",
            ),
            (elements.unexpected.len(), "never added"),
            (elements.duplicated.len(), "duplicated"),
            (forbidden_stale, "stale"),
        ];
        if violations.iter().any(|(count, _)| *count > 0) {
            let found = words::tally(&violations);
            return (Verdict::Invalid, format!("{found} of {acknowledged}"));
        }
        let cost = elements.recovery_cost;
        if elements.is_cost_unproven {
            let gone = words::plural(cost, "element is", "elements are");
            let summary = format!(
                "{gone} gone after a recovery, whose survivor's data could not be read first"
            );
            return (Verdict::Unknown, summary);
        }
        if elements.acknowledged_count == 0 {
            return (Verdict::Unknown, "no add was acknowledged".to_owned());
        }
        if !has_read_after_last_add(analysis) {
            let summary =
                "no read succeeded after the last acknowledged add: a loss could not be seen";
            return (Verdict::Unknown, summary.to_owned());
        }
        let summary = if cost > 0 {
            format!(
                "recovery cost {cost} of {acknowledged}, which no survivor had; the others are still there"
            )
        } else {
            let reads = words::plural(analysis.reads.len(), "read", "reads");
            format!("all {acknowledged} are still there in {reads}")
        };
        (Verdict::Valid, summary)
    }

    /// Adds a note for each kind of outcome that occurred, and witnesses for the kinds that are errors.
    fn report(
        &self,
        result: &mut CheckResult,
        analysis: &SetAnalysis<'_>,
        sorted: &ElementsByOutcome,
    ) {
        let stale_severity = if self.options.linearizable {
            Severity::Error
        } else {
            Severity::Warning
        };
        let mut report = |kind, elements: &[usize], severity, words| {
            if elements.is_empty() {
                return;
            }
            result.note(
                kind,
                severity,
                format!(
                    "{} {words}: {}",
                    words::plural(elements.len(), "element", "elements"),
                    words::list(elements.iter().map(|at| analysis.show(*at)))
                ),
            );
            if kind == "lost" {
                result
                    .witnesses
                    .extend(losses::witnesses(analysis, elements));
            } else if severity == Severity::Error {
                let witnesses = elements
                    .iter()
                    .take(WITNESSES_PER_KIND)
                    .filter_map(|at| witness(kind, analysis, *at));
                result.witnesses.extend(witnesses);
            }
        };
        let words = "acknowledged or read, then lost";
        report("lost", &sorted.lost, Severity::Error, words);
        let words = "present although the add failed";
        report(
            "failed-present",
            &sorted.failed_present,
            Severity::Error,
            words,
        );
        let words = "present without a preceding add";
        report("unexpected", &sorted.unexpected, Severity::Error, words);
        let words = "more than once in one read";
        report("duplicated", &sorted.duplicated, Severity::Error, words);
        let words = "missing from a read after being acknowledged or read, but present later";
        report("stale", &sorted.stale, stale_severity, words);
        let words = "acknowledged, but not covered by a later read";
        report("never-read", &sorted.never_read, Severity::Info, words);
    }
}

fn has_read_after_last_add(analysis: &SetAnalysis<'_>) -> bool {
    let last_add = analysis.last_add();
    let mut reads = analysis.reads.iter();
    reads.any(|read| last_add.is_none_or(|added| read.index > added))
}

fn set_figures(result: &mut CheckResult, analysis: &SetAnalysis<'_>, elements: &ElementsByOutcome) {
    let attempts = analysis.elements.iter().filter_map(|element| element.add);
    result.set_figure("attempt_count", attempts.count());
    result.set_figure("acknowledged_count", elements.acknowledged_count);
    result.set_figure("stable_count", elements.stable_count);
    result.set_figure("lost_count", elements.lost.len());
    result.set_figure("stale_count", elements.stale.len());
    result.set_figure("never_read_count", elements.never_read.len());
    result.set_figure("duplicated_count", elements.duplicated.len());
    result.set_figure("failed_present_count", elements.failed_present.len());
    result.set_figure("unexpected_count", elements.unexpected.len());
    result.set_figure("read_count", analysis.reads.len());
    result.set_figure(
        "stale_max_ms",
        stale_latencies_ms(analysis, &elements.stale),
    );
}

fn fate(element: &SetElement<'_>, analysis: &SetAnalysis<'_>) -> ElementOutcome {
    let reads = &analysis.reads;
    let present = element.last_present != NONE;
    if present {
        // A read may only contain elements whose add was invoked before the read completed.
        let end = reads[element.first_present as usize]
            .completed_index
            .unwrap_or(u64::MAX);
        match element.add {
            None => return ElementOutcome::Unexpected,
            Some(_) if element.all_failed => return ElementOutcome::FailedPresent,
            Some(_) if element.first_try.is_some_and(|tried| tried > end) => {
                return ElementOutcome::Unexpected;
            }
            Some(_) => {}
        }
    }
    if element.lacking_in != NONE {
        return ElementOutcome::Lost;
    }
    if present && (element.last_absent == NONE || element.last_absent < element.last_present) {
        return ElementOutcome::Stable;
    }
    let known_before_absent = element.last_absent != NONE
        && element
            .known
            .is_some_and(|known| known < reads[element.last_absent as usize].index);
    // A later read that was not judged may have had it.
    let is_later = |read: &&Operation| read.index > reads[element.last_absent as usize].index;
    if known_before_absent && !analysis.malformed.last().is_some_and(is_later) {
        return ElementOutcome::Lost;
    }
    if element.acknowledged || present {
        ElementOutcome::NeverRead
    } else {
        ElementOutcome::Absent
    }
}

/// The longest time from the completion of an add to the invocation of a read that lacks its element.
fn stale_latencies_ms(analysis: &SetAnalysis<'_>, stale: &[usize]) -> f64 {
    let latency_ns = |at: &usize| {
        let element = &analysis.elements[*at];
        let read = analysis.reads[element.last_stale as usize];
        Some(read.invoked_ns.saturating_sub(element.add?.completed_ns?))
    };
    let longest = stale.iter().filter_map(latency_ns).max().unwrap_or(0);
    #[expect(clippy::cast_precision_loss, reason = "shown with few digits")]
    let ms = longest as f64 / 1e6;
    ms
}
