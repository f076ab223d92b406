//! Checks that the requested faults took effect.
//!
//! Each requested kind needs at least one fault that was observed and then healed by the harness. Otherwise
//! the run did not test what it should, and the verdict is `unknown`. So it is if a lane's trigger never
//! fired, even if other lanes cover that kind. A fault that was not observed, or that a node healed by
//! itself, earns no coverage. Failed heals are reported.

mod met;
mod planted;

use harness_core::{
    facts::UnknownCause,
    fault::FaultRecord,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict},
};

use crate::{descriptor::CheckerInfo, verify::Verifier, words};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "faults",
    about: "every kind of fault that was requested was observed and healed",
    aliases: Vec::new,
    options: Vec::new,
    models: Vec::new,
    make: |_, _| Ok(Box::new(Faults)),
    verifier: Verifier::None,
    planted: || vec![planted::family()],
};

#[derive(Clone, Copy, Debug, Default)]
pub struct Faults;

/// Whether the fault was observed, and healed by the harness.
fn earns_coverage(fault: &FaultRecord) -> bool {
    fault.took_effect() && fault.healed_ns.is_some()
}

fn reason(fault: &FaultRecord) -> &str {
    if fault.self_healed {
        "a node healed it by itself"
    } else if fault.asked_ns.is_none() {
        let problem = fault.problems.last();
        problem.map_or("it was never injected", String::as_str)
    } else if fault.observed_ns.is_none() {
        "its effect was not observed"
    } else if fault.healed_ns.is_none() {
        "its heal was not confirmed"
    } else {
        "it counts"
    }
}

impl Checker for Faults {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let mut wanted: Vec<&str> = Vec::new();
        for kind in &input.meta.nemesis {
            if kind != "none" && !wanted.contains(&kind.as_str()) {
                wanted.push(kind);
            }
        }
        let faults = input.faults;
        let counted = faults.iter().filter(|fault| earns_coverage(fault)).count();
        let mut missing: Vec<(&str, String)> = wanted
            .iter()
            .filter(|kind| {
                !faults
                    .iter()
                    .any(|fault| fault.kind == **kind && earns_coverage(fault))
            })
            .map(|kind| (*kind, why_missing(kind, faults)))
            .collect();
        for fault in faults.iter().filter(|fault| fault.never_fired()) {
            let reported = missing.iter().any(|(kind, _)| *kind == fault.kind);
            if !reported {
                let why = fault.problems.last().cloned().unwrap_or_default();
                missing.push((&fault.kind, words::excerpt(why.as_bytes())));
            }
        }
        let mut result = if wanted.is_empty() && faults.is_empty() {
            CheckResult::new(
                self.name(),
                Verdict::NotApplicable,
                "no fault was requested",
            )
        } else if let Some((kind, why)) = missing.first() {
            CheckResult::unknown(
                self.name(),
                format!("the fault {kind} was not tested: {why}"),
            )
        } else {
            let summary = format!(
                "{counted} of {} took effect and were healed",
                words::plural(faults.len(), "fault", "faults")
            );
            CheckResult::new(self.name(), Verdict::Valid, summary)
        };
        for (kind, why) in &missing {
            result.note(
                "not-covered",
                Severity::Error,
                format!("the fault {kind} was not tested: {why}"),
            );
        }
        for fault in faults.iter().filter(|fault| !earns_coverage(fault)) {
            let kind = if fault.self_healed {
                "self-healed"
            } else if fault.observed_ns.is_none() {
                "not-observed"
            } else {
                "not-healed"
            };
            let mut text = format!(
                "fault {} ({}): {}",
                fault.id,
                words::cut(&fault.label, words::EXCERPT_LIMIT_CHARS),
                reason(fault)
            );
            if let Some(problem) = fault.problems.last()
                && fault.asked_ns.is_some()
            {
                text = format!("{text}; {}", words::error_excerpt(problem));
            }
            result.note(kind, Severity::Warning, text);
        }
        for fault in faults
            .iter()
            .filter(|fault| earns_coverage(fault) && !fault.problems.is_empty())
        {
            let problem = fault.problems.last().map_or("", String::as_str);
            let text = format!(
                "fault {}: {}, but it was healed in the end",
                fault.id,
                words::error_excerpt(problem)
            );
            result.note("problem", Severity::Info, text);
        }
        result.notes.extend(met::warnings(input));
        result.looked_at = faults.len() as u64;
        let of = |what: fn(&FaultRecord) -> bool| faults.iter().filter(|fault| what(fault)).count();
        result.set_figure("fault_count", faults.len());
        result.set_figure("counted", counted);
        result.set_figure("observed_count", of(|fault| fault.observed_ns.is_some()));
        result.set_figure("healed_count", of(|fault| fault.healed_ns.is_some()));
        result.set_figure("self_healed_count", of(|fault| fault.self_healed));
        result.set_figure("open_count", of(FaultRecord::needs_heal));
        if of(FaultRecord::never_fired) > 0 {
            result.set_cause(UnknownCause::TriggerNeverFired);
        } else if of(|fault| fault.asked_ns.is_some() && fault.observed_ns.is_none()) > 0 {
            result.set_cause(UnknownCause::FaultNotObserved);
        }
        words::finish(result)
    }
}

fn why_missing(kind: &str, faults: &[FaultRecord]) -> String {
    let mut of_kind = faults.iter().filter(|fault| fault.kind == kind);
    match of_kind.next() {
        None => "none was injected".to_owned(),
        Some(first) => format!(
            "{}{}",
            match 1 + of_kind.count() {
                1 => String::new(),
                tried => format!("it was tried {tried} times, and the first time "),
            },
            words::excerpt(reason(first).as_bytes())
        ),
    }
}
