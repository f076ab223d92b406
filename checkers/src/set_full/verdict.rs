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

impl SetFull {
    pub(super) fn judge(&self, analysis: &SetAnalysis<'_>) -> CheckResult {
        let mut fates: Vec<(ElementOutcome, usize)> = Vec::with_capacity(analysis.elements.len());
        let (mut stale, mut duplicated) = (Vec::new(), Vec::new());
        let (mut cost, mut is_cost_unread) = (0, false);
        for (at, element) in analysis.elements.iter().enumerate() {
            let fate = fate(element, analysis);
            if fate == ElementOutcome::Lost
                && let Some(recovery) = analysis.recovery_without(element)
            {
                cost += 1;
                is_cost_unread |= recovery.value.held.is_none();
                continue;
            }
            if fate == ElementOutcome::Stable && element.last_stale != NONE {
                stale.push(at);
            }
            if element.duplicated_in != NONE {
                duplicated.push(at);
            }
            fates.push((fate, at));
        }
        let of = |wanted: ElementOutcome| -> Vec<usize> {
            fates
                .iter()
                .filter(|(fate, _)| *fate == wanted)
                .map(|(_, at)| *at)
                .collect()
        };
        let (lost, failed, unexpected, never, stable) = (
            of(ElementOutcome::Lost),
            of(ElementOutcome::FailedPresent),
            of(ElementOutcome::Unexpected),
            of(ElementOutcome::NeverRead),
            of(ElementOutcome::Stable),
        );
        let last_known = analysis.last_add();
        let final_read =
            last_known.is_none_or(|known| analysis.reads.iter().any(|read| read.index > known));
        let stale_counts = self.options.linearizable && !stale.is_empty();
        let broken = !lost.is_empty()
            || !failed.is_empty()
            || !unexpected.is_empty()
            || !duplicated.is_empty()
            || stale_counts;
        let acknowledged = analysis
            .elements
            .iter()
            .filter(|element| element.acknowledged)
            .count();
        let elements = words::plural(
            acknowledged,
            "acknowledged element",
            "acknowledged elements",
        );
        let (verdict, summary) = if broken {
            let found = words::tally(&[
                (lost.len(), "lost"),
                (failed.len(), "present although their add failed"),
                (unexpected.len(), "never added"),
                (duplicated.len(), "duplicated"),
                (if stale_counts { stale.len() } else { 0 }, "stale"),
            ]);
            (Verdict::Invalid, format!("{found} of {elements}"))
        } else if is_cost_unread {
            let gone = words::plural(cost, "element is", "elements are");
            let why = "whose survivor's data could not be read first";
            (
                Verdict::Unknown,
                format!("{gone} gone after a recovery, {why}"),
            )
        } else if acknowledged == 0 {
            (Verdict::Unknown, "no add was acknowledged".to_owned())
        } else if analysis.reads.is_empty() || !final_read {
            (
                Verdict::Unknown,
                "no read succeeded after the last acknowledged add: a loss could not be seen"
                    .to_owned(),
            )
        } else if cost > 0 {
            let text = format!(
                "recovery cost {cost} of {elements}, which no survivor had; the others are still there"
            );
            (Verdict::Valid, text)
        } else {
            (
                Verdict::Valid,
                format!(
                    "all {elements} are still there in {}",
                    words::plural(analysis.reads.len(), "read", "reads")
                ),
            )
        };
        let mut result = CheckResult::new(self.name(), verdict, summary);
        result.looked_at = (analysis.reads.len() + analysis.elements.len()) as u64;
        self.report(
            &mut result,
            analysis,
            [&lost, &failed, &unexpected, &duplicated, &stale, &never],
        );
        let latencies = stale_latencies_ms(analysis, &stale);
        let attempts = analysis.elements.iter().filter_map(|element| element.add);
        result.set_figure("attempt_count", attempts.count());
        result.set_figure("acknowledged_count", acknowledged);
        result.set_figure("stable_count", stable.len());
        result.set_figure("lost_count", lost.len());
        result.set_figure("stale_count", stale.len());
        result.set_figure("never_read_count", never.len());
        result.set_figure("duplicated_count", duplicated.len());
        result.set_figure("failed_present_count", failed.len());
        result.set_figure("unexpected_count", unexpected.len());
        result.set_figure("read_count", analysis.reads.len());
        result.set_figure("stale_max_ms", latencies);
        if cost > 0 {
            let text = format!(
                "{} that no survivor had went with a recovery",
                words::plural(cost, "element", "elements")
            );
            result.note("cost-of-recovery", Severity::Warning, text);
            result.set_figure("recovery_cost_count", cost);
        }
        result
    }

    fn report(
        &self,
        result: &mut CheckResult,
        analysis: &SetAnalysis<'_>,
        kinds: [&Vec<usize>; 6],
    ) {
        let [lost, failed, unexpected, duplicated, stale, never] = kinds;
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
        report("lost", lost, Severity::Error, words);
        let words = "present although the add failed";
        report("failed-present", failed, Severity::Error, words);
        let words = "present without a preceding add";
        report("unexpected", unexpected, Severity::Error, words);
        let words = "more than once in one read";
        report("duplicated", duplicated, Severity::Error, words);
        let words = "missing from a read after being acknowledged or read, but present later";
        report("stale", stale, stale_severity, words);
        let words = "acknowledged, but not covered by a later read";
        report("never-read", never, Severity::Info, words);
    }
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
