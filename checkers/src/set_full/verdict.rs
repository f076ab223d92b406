//! Decides what became of each element, and sums that up in a result.

use harness_core::{
    history::Operation,
    verdict::{CheckResult, Checker, Severity, Verdict},
};
use serde_json::json;

use super::{NONE, SetAnalysis, SetElement, SetFull, story::witness};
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
        let (verdict, summary) = if broken {
            let parts: Vec<String> = [
                (lost.len(), "lost"),
                (failed.len(), "present although their add failed"),
                (unexpected.len(), "never added"),
                (duplicated.len(), "duplicated"),
                (if stale_counts { stale.len() } else { 0 }, "stale"),
            ]
            .into_iter()
            .filter(|(number, _)| *number > 0)
            .map(|(number, word)| format!("{} {word}", words::count(number as u64)))
            .collect();
            let of = words::plural(
                acknowledged,
                "acknowledged element",
                "acknowledged elements",
            );
            (Verdict::Invalid, format!("{} of {of}", parts.join(", ")))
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
            let of = words::plural(
                acknowledged,
                "acknowledged element",
                "acknowledged elements",
            );
            let text = format!(
                "recovery cost {cost} of {of}, which no survivor had; the others are still there"
            );
            (Verdict::Valid, text)
        } else {
            (
                Verdict::Valid,
                format!(
                    "all {} are still there in {}",
                    words::plural(
                        acknowledged,
                        "acknowledged element",
                        "acknowledged elements"
                    ),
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
        result.figures = [
            (
                "attempt_count",
                json!(
                    analysis
                        .elements
                        .iter()
                        .filter(|element| element.add.is_some())
                        .count()
                ),
            ),
            ("acknowledged_count", json!(acknowledged)),
            ("stable_count", json!(stable.len())),
            ("lost_count", json!(lost.len())),
            ("stale_count", json!(stale.len())),
            ("never_read_count", json!(never.len())),
            ("duplicated_count", json!(duplicated.len())),
            ("failed_present_count", json!(failed.len())),
            ("unexpected_count", json!(unexpected.len())),
            ("read_count", json!(analysis.reads.len())),
            ("stale_max_ms", json!(latencies)),
        ]
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect();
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
        let table: [(&str, &Vec<usize>, Severity, &str); 6] = [
            (
                "lost",
                lost,
                Severity::Error,
                "acknowledged or read, then lost",
            ),
            (
                "failed-present",
                failed,
                Severity::Error,
                "present although the add failed",
            ),
            (
                "unexpected",
                unexpected,
                Severity::Error,
                "present without a preceding add",
            ),
            (
                "duplicated",
                duplicated,
                Severity::Error,
                "more than once in one read",
            ),
            (
                "stale",
                stale,
                stale_severity,
                "missing from a read after being acknowledged or read, but present later",
            ),
            (
                "never-read",
                never,
                Severity::Info,
                "acknowledged, but not covered by a later read",
            ),
        ];
        for (kind, elements, severity, words) in table {
            if elements.is_empty() {
                continue;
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
            if severity == Severity::Error {
                let witnesses = elements
                    .iter()
                    .take(WITNESSES_PER_KIND)
                    .filter_map(|at| witness(kind, analysis, *at));
                result.witnesses.extend(witnesses);
            }
        }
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
    let longest = stale
        .iter()
        .filter_map(|at| {
            let element = &analysis.elements[*at];
            let from = element.add?.completed_ns?;
            Some(
                analysis.reads[element.last_stale as usize]
                    .invoked_ns
                    .saturating_sub(from),
            )
        })
        .max()
        .unwrap_or(0);
    #[expect(clippy::cast_precision_loss, reason = "shown with few digits")]
    let ms = longest as f64 / 1e6;
    ms
}
