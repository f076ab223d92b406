//! Refuses conditions of a scenario that can never hold, because "not reproduced" would read as "fixed".
//!
//! These checks apply to the scenario that a command names, not to the copy in a stored try, which must open.

use harness_checkers::{logs::patterns::PATTERNS, registry, txn};
use harness_config::yaml::YamlError;
use harness_core::{
    meta::record::Measurements,
    verdict::{COMPLETENESS, Severity},
};
use harness_report::{
    glossary::{ANOMALIES, FINDINGS},
    signature::ID_DIGITS,
};
use harness_run::scenario::{Scenario, outcome::is_result_of, unknown};
use harness_workloads::judges;

use super::RunConfig;

/// Checkers that are valid or unknown, but never invalid.
const WITHOUT_WITNESSES: [&str; 4] = [COMPLETENESS, "faults", "growth", "stats"];
const LINEAR: &[&str] = &["linearizable", "fifo-queue"];
const TRANSACTIONAL: [&str; 3] = ["list-append", "rw-register", "weak-isolation"];
/// Kinds of witnesses that the glossary has without their checkers.
const GENERAL_KINDS: [(&str, &[&str]); 8] = [
    ("stale-read", LINEAR),
    ("future-read", &["linearizable", "fifo-queue", "stream"]),
    ("unwritten-read", LINEAR),
    (
        "lost",
        &["set-full", "total-queue", "counter", "no-lost", "stream"],
    ),
    ("pending", &["no-pending"]),
    ("leader-without-a-vote", &["leader-is-voter"]),
    ("long-fork", &["long-fork"]),
    ("causal-reverse", &["causal-reverse"]),
];

/// The kinds of witnesses that a checker or invariant can report.
fn witness_kinds(checker: &str) -> Vec<String> {
    let findings = FINDINGS.iter().map(|(term, by)| (term.word, *by));
    let mut kinds: Vec<String> = findings
        .chain(GENERAL_KINDS)
        .filter(|(_, by)| by.iter().any(|result| is_result_of(checker, result)))
        .map(|(kind, _)| kind.to_owned())
        .collect();
    if checker == "logs" {
        let errors = PATTERNS.iter().filter(|it| it.severity == Severity::Error);
        kinds.extend(errors.map(|pattern| pattern.kind.to_owned()));
    } else if TRANSACTIONAL.contains(&checker) {
        kinds.extend(txn::anomalies().into_iter().map(|(name, _)| name));
        kinds.extend(ANOMALIES.iter().map(|term| term.word.to_owned()));
    }
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}

/// Checks `signature` and `witness` of each condition.
pub fn check_names(scenario: &Scenario) -> Result<(), YamlError> {
    let is_id_start = |text: &String| {
        (1..=ID_DIGITS).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_hexdigit())
    };
    for (condition, mut path) in scenario.conditions() {
        if !condition.signature.iter().all(is_id_start) {
            path.push("signature".into());
            let reason = format!(
                "write an id of {ID_DIGITS} hexadecimal digits or its start; harness show RUN prints it"
            );
            return Err(scenario.document.error(&path, reason));
        }
        let checker = condition.invariant.as_ref().or(condition.checker.as_ref());
        if let Some((checker, kind)) = checker.zip(condition.witness.as_ref()) {
            let kinds = witness_kinds(checker);
            if !kinds.contains(kind) {
                path.push("witness".into());
                let what = format!("witness of {checker}");
                let reason = unknown(&what, kind, kinds.iter().map(String::as_str));
                return Err(scenario.document.error(&path, reason));
            }
        }
    }
    Ok(())
}

/// Checks that the checkers of a run with this configuration can reproduce the scenario.
pub fn check_reproducible(scenario: &Scenario, config: &RunConfig) -> Result<(), YamlError> {
    let (workload, simulated) = (config.workload.name(), config.system.simulated);
    let mut meta = config.initial_meta();
    // The run will read through its members, which calls for the checker of final reads.
    Measurements::update(&mut meta, |measured| {
        measured.final_readers = Some(Vec::new())
    });
    let checkers = judges::checker_options(&meta).into_iter();
    let mut judging: Vec<&str> = checkers.map(|(name, _)| name).collect();
    // Only the end of a run shows whether there are replicas to compare.
    judging.extend((!simulated).then_some(harness_checkers::replicas::NAME));
    judging.extend((!simulated).then_some(harness_checkers::raft::NAME));
    // A scenario's steps may be procedures.
    if config.workload.membership().is_some() {
        judging.push(harness_checkers::membership::procedures::NAME);
        judging.push(harness_checkers::membership::wrong::NAME);
    }
    // A run records its failure domains once its cluster is formed.
    let domains = config.values.get("failure-domains");
    if domains.is_some() && config.workload.membership().is_some() {
        judging.push(harness_checkers::membership::spread::NAME);
    }
    let has_holdings = config
        .values
        .switch(harness_workloads::holdings::OPTION.name);
    judging.extend(has_holdings.then_some(harness_checkers::holdings::NAME));
    judging.retain(|name| !WITHOUT_WITNESSES.contains(name));
    scenario.require_reproducible(&|name| {
        if name == harness_checkers::service::NAME && !config.values.switch("strict-service") {
            return Some(format!(
                "{name} only warns; add strict-service: true to options"
            ));
        }
        if judging.iter().any(|result| is_result_of(name, result)) {
            return None;
        }
        let problem = if WITHOUT_WITNESSES.contains(&name) {
            "is never invalid".to_owned()
        } else {
            format!("does not judge the workload {workload} on {}", meta.system)
        };
        let infos = judging.iter().filter_map(|name| registry::info(name));
        let mut names: Vec<&str> = infos.map(|info| info.name).collect();
        names.dedup();
        Some(format!(
            "{name} {problem}; name one of {}",
            names.join(", ")
        ))
    })
}

#[cfg(test)]
mod tests {
    use harness_checkers::selftest;
    use harness_core::membership::invariants::INVARIANTS;

    use super::*;

    #[test]
    fn every_planted_kind_and_every_checker_with_witnesses_is_listed() {
        let all: Vec<String> = registry::names()
            .into_iter()
            .flat_map(witness_kinds)
            .collect();
        for kind in selftest::witness_kinds() {
            assert!(all.contains(&kind), "{kind}");
        }
        let invariants = INVARIANTS.iter().map(|invariant| invariant.name);
        for name in registry::names().into_iter().chain(invariants) {
            let has_none = WITHOUT_WITNESSES.contains(&name);
            assert_eq!(witness_kinds(name).is_empty(), has_none, "{name}");
        }
    }
}
