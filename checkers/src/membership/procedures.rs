//! `procedures`: upgrades, recoveries and an operator's other changes reach their goals.
//!
//! The invariants judge the members afterwards, and `set-full` the data. This checker adds:
//!
//! | witness | |
//! | --- | --- |
//! | `unfinished` | in the healed cluster, the next step of a procedure fails [`TRIES`] times |
//! | `old-release` | a member runs another release than that of its last upgrade |
//! | `old-identity` | at quiescence a source has the name or address that a member had before |
//! | `old-certificate` | a member has another certificate than that of the last rotation |
//! | `two-clusters` | a member that a recovery dropped still reads or writes |
//!
//! A procedure whose effect the product does not show is unknown.

mod evidence;
pub mod settings;

use harness_core::{
    history::{Operation, Outcome},
    membership::{
        ChangeKind, REMOVED_PROBE, member_of,
        procedure::{self, Agenda, FINISH, INSPECT, Inspection, Procedure, ProcedureAttempt},
        refusal::NoAnswer,
        roster::host,
    },
    meta::Meta,
    operation::{ClusterChange, OperationKinds},
    verdict::{Budget, CheckInput, CheckResult, Checker},
    view::Source,
};
use serde::Deserialize;

use super::{
    analysis::{MembershipAnalysis, SettledState, error_suffix},
    judgement::{InvariantFinding, InvariantJudgement, join_names, nodes_of},
    order::still_inside,
    presence::{describe_copies, sources_of},
    quiet,
    standing::MemberStatus,
};
use crate::{
    descriptor::CheckerInfo,
    reach, selftest,
    verify::{self, Verifier},
    words::{self, TimeFormatter, cut},
};

pub const NAME: &str = "procedures";
/// What the steps of a scenario did. The checker gets that file of a run among the logs.
pub const STEPS_FILE: &str = "steps.json";
/// How often a step must have failed after the heal.
pub const TRIES: usize = 3;
/// In the value of an `inspect`: for each release of the member, the files of its running code that it changed.
pub const CHANGED_CODE: &str = "changed_code";
/// In the value of a `recover`: true if the survivor accepted writes without the product's recovery.
pub const NEVER_DOWN: &str = "never_down";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    verifier: Verifier::Each(verify::procedures::witness),
    planted: || vec![selftest::procedures::family()],
    ..CheckerInfo::new(
        NAME,
        "upgrades, recoveries and changes of names, addresses and certificates reach their goals",
        |_, _| Ok(Box::new(ProceduresChecker)),
    )
};

pub(crate) struct ProceduresChecker;

impl Checker for ProceduresChecker {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _: &dyn Budget) -> CheckResult {
        let analysis = quiet::analyse(input);
        let planned = Vec::from_iter(procedure::planned_names(input.meta));
        if planned.is_empty() && analysis.procedures.is_empty() {
            return InvariantJudgement::not_applicable("the run had no procedure").result(NAME);
        }
        let has = |wanted| analysis.procedures.iter().any(|it| it.has_changed(wanted));
        let mut judgement = match has(ClusterChange::Name) || has(ClusterChange::Address) {
            true => {
                InvariantJudgement::at_quiescence(&analysis, "", |it| old_identities(&analysis, it))
            }
            false => InvariantJudgement::default(),
        };
        unfinished(&analysis, &mut judgement);
        inspections(&analysis, &mut judgement);
        evidence::require(&analysis, &mut judgement);
        judgement.findings.extend(two_clusters(&analysis));
        require_planned(&analysis, &planned, &mut judgement);
        judgement.looked_at = analysis.procedures.len();
        judgement.valid = summary(&analysis);
        judgement.result(NAME)
    }
}

/// Each procedure that the run was to do must be described, and must have begun.
fn require_planned(
    analysis: &MembershipAnalysis<'_>,
    planned: &[&str],
    judgement: &mut InvariantJudgement,
) {
    let kinds = OperationKinds::of(analysis.input.meta);
    for &f in planned {
        if !kinds.is_procedure(f) {
            let why = format!("this program has no procedure {f:?}; use the one that made the run");
            judgement.gaps.push(("not-read", why));
        } else if attempts_of(analysis, f).is_empty() {
            let why = format!("no {f} was begun: {}", why_not_begun(&analysis.input));
            judgement.gaps.push(("not-tried", why));
        }
    }
}

/// The procedures that a run can have, in the order in which they are reported: built-in ones, then added ones.
fn names_in_order(meta: &Meta) -> Vec<&str> {
    let mut names = Vec::from_iter(Procedure::ALL.iter().map(|known| known.as_str()));
    names.extend(procedure::planned_names(meta).filter(|f| Procedure::from_word(f).is_none()));
    names
}

fn attempts_of<'a, 'h>(
    analysis: &'a MembershipAnalysis<'h>,
    f: &str,
) -> Vec<&'a ProcedureAttempt<'h>> {
    let all = analysis.procedures.iter();
    all.filter(|attempt| &*attempt.operation.f == f).collect()
}

/// The part of [`STEPS_FILE`] that this checker reads.
#[derive(Deserialize)]
struct ScenarioSteps {
    /// The step at which the steps ended early, with its answer.
    stopped: Option<String>,
}

/// In a scenario only the steps begin procedures, so a longer load would not help.
fn why_not_begun(input: &CheckInput<'_>) -> String {
    let file = input.logs.iter().find(|log| log.node == STEPS_FILE);
    let steps = file.and_then(|file| serde_json::from_slice::<ScenarioSteps>(file.bytes).ok());
    match steps.map(|steps| steps.stopped) {
        Some(Some(step)) => {
            let step = Vec::from_iter(step.split_whitespace()).join(" ");
            format!(
                "the scenario stopped at {}",
                words::excerpt(step.as_bytes())
            )
        }
        Some(None) => {
            "no step of the scenario got that far; steps.json has their answers".to_owned()
        }
        None => "the cluster was never in a state for it; raise time-limit, or inject fewer faults"
            .to_owned(),
    }
}

/// `5 × upgrade (etcd 3.5.16 → 3.5.30), 1 × lose`.
fn summary(analysis: &MembershipAnalysis<'_>) -> String {
    let mut parts = Vec::new();
    for f in names_in_order(analysis.input.meta) {
        let attempts = attempts_of(analysis, f);
        let mut versions: Vec<String> = attempts
            .iter()
            .filter_map(|attempt| attempt.value.versions.first_key_value())
            .map(|(package, (old, new))| cut(&format!("{package} {old} → {new}"), 80))
            .collect();
        versions.dedup();
        if !versions.is_empty() {
            parts.push(format!(
                "{} × {f} ({})",
                attempts.len(),
                versions.join(", ")
            ));
        } else if !attempts.is_empty() {
            parts.push(format!("{} × {f}", attempts.len()));
        }
    }
    parts.join(", ")
}

/// Whether the error is the harness's own, such as a mistyped command of a check, so that the product was never asked.
fn is_unsent(operation: &Operation) -> bool {
    let kind = operation.error.as_ref().map_or("", |error| &error.kind);
    match NoAnswer::from_word(kind) {
        Some(NoAnswer::NotAllowed | NoAnswer::NotReady) => true,
        // With an unknown outcome, it is the product's answer that is malformed.
        Some(NoAnswer::Nonsense) => operation.outcome == Outcome::Fail,
        _ => false,
    }
}

fn unfinished(analysis: &MembershipAnalysis<'_>, judgement: &mut InvariantJudgement) {
    let (meta, operations) = (analysis.input.meta, &analysis.input.history.operations);
    let agenda = Agenda::of_run(meta).after(operations);
    let (Some(phase), Some((f, value))) = (meta.phase(FINISH), agenda.next_step()) else {
        return;
    };
    let member = value["member"].as_str().unwrap_or_default();
    let from_ns = u64::try_from(phase.start_ns).unwrap_or(0);
    let until_ns = phase.end_ns.and_then(|end| u64::try_from(end).ok());
    let is_error_in_phase = |operation: &&Operation| {
        (from_ns..until_ns.unwrap_or(u64::MAX)).contains(&operation.invoked_ns)
            && member_of(operation) == Some(member)
            && operation.error.is_some()
    };
    let errors = operations.iter().filter(is_error_in_phase);
    let (unsent, failed): (Vec<_>, Vec<_>) = errors.partition(|operation| is_unsent(operation));
    let unreached = reach::out_of_reach(&analysis.input, member, from_ns);
    let (Some(last), true, None) = (failed.last(), failed.len() >= TRIES, &unreached) else {
        let why = unreached.unwrap_or_else(|| match unsent.last() {
            Some(last) => format!("the harness could not request it{}", error_suffix(last)),
            None => "it was tried too few times".to_owned(),
        });
        let text = format!("the {f} of {member} is left to do: {why}");
        return judgement.gaps.push(("not-tried", text));
    };
    let is_lost = agenda.lost().any(|lost| lost == member);
    let (short, title) = match is_lost {
        true => (
            "a lost member cannot be replaced".to_owned(),
            format!("{member} was lost, and cannot be replaced."),
        ),
        false => (
            format!("{f} cannot be finished"),
            format!("The {f} of {member} cannot be finished."),
        ),
    };
    let story = format!(
        "After the heal it failed {} times. The last {} ended {}{}.",
        failed.len(),
        last.f,
        last.outcome.as_str(),
        error_suffix(last)
    );
    let mut finding = InvariantFinding::new("unfinished", short, title, story).of(member);
    finding.facts.subject = (!is_lost).then(|| f.to_string());
    judgement.add(finding.about(&[last]).on([member.to_owned()]));
}

fn inspections(analysis: &MembershipAnalysis<'_>, judgement: &mut InvariantJudgement) {
    let last = |is_meant: &dyn Fn(&ProcedureAttempt<'_>) -> bool| {
        let last = analysis.procedures.iter().rfind(|it| is_meant(it));
        last.filter(|it| it.operation.outcome == Outcome::Ok)
    };
    // Without the new fingerprint there is nothing to compare, which `evidence` reports.
    let rotation =
        last(&|it| it.may_change(ClusterChange::Certificate)).filter(|it| it.value.to.is_some());
    let all = analysis.input.history.operations.iter();
    for inspect in all.filter(|it| &*it.f == INSPECT) {
        let member = member_of(inspect).unwrap_or_default();
        let upgrade = last(&|it| {
            it.may_change(ClusterChange::Release) && it.value.nodes().any(|name| name == member)
        });
        let found = Inspection::deserialize(&*inspect.output).ok();
        let Some(found) = found.filter(|_| inspect.outcome == Outcome::Ok) else {
            let why = format!("{member} could not be inspected{}", error_suffix(inspect));
            judgement.gaps.push(("not-read", why));
            continue;
        };
        for (kind, what, attempt, has) in [
            ("old-release", "release", upgrade, found.release),
            (
                "old-certificate",
                "certificate",
                rotation,
                found.certificate,
            ),
        ] {
            let Some(attempt) = attempt.filter(|it| it.value.to != has) else {
                continue;
            };
            let (wanted, has) = (attempt.value.to.as_deref(), has.as_deref());
            let finding = InvariantFinding::new(
                kind,
                format!("a member has an old {what}"),
                format!("{member} has an old {what}."),
                format!(
                    "Operation {} ({}) succeeded with the {what} {}, and afterwards {member} has {}.",
                    attempt.operation.index,
                    attempt.operation.f,
                    cut(wanted.unwrap_or_default(), 60),
                    cut(has.unwrap_or("the one that it began with"), 80)
                ),
            );
            let operations = [attempt.operation, inspect];
            let finding = finding.of(member).subject(what);
            judgement.add(finding.about(&operations).on([member.to_owned()]));
        }
    }
}

fn old_identities(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
) -> Vec<InvariantFinding> {
    let mut found = Vec::new();
    for attempt in &analysis.procedures {
        for change in [ClusterChange::Name, ClusterChange::Address] {
            if attempt.has_changed(change) {
                found.extend(old_identity(analysis, settled, attempt, change));
            }
        }
    }
    found
}

/// Reports the sources that still have the name or address which this successful attempt has changed.
fn old_identity(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    attempt: &ProcedureAttempt<'_>,
    change: ClusterChange,
) -> Option<InvariantFinding> {
    let name = &attempt.value.member;
    let id = analysis.roster.named(name)?;
    let mut nodes = analysis.input.meta.nodes.iter();
    let node = nodes.find(|node| node.name == *name)?;
    // A node joins under its own name and address.
    let has_joined_since = analysis.changes.of(id).any(|later| {
        later.kind == ChangeKind::Join
            && (attempt.end_ns()..=settled.until_ns).contains(&later.operation.invoked_ns)
    });
    let is_in_effect = attempt.end_ns() <= settled.since_ns
        && settled.statuses[id].status == MemberStatus::In
        && !has_joined_since;
    let is_rename = change == ClusterChange::Name;
    let has_old = |number: &usize| {
        let reading = &analysis.readings[*number];
        reading
            .entries(id)
            .any(|entry| match entry.address.as_deref() {
                // The name of a certificate is only a label.
                None if reading.view.source == Source::Truststore => false,
                _ if is_rename => entry.name.as_ref() == Some(name),
                address => address.map(host) == Some(host(&node.address)),
            })
    };
    let wrong = Vec::from_iter(settled.readings.iter().copied().filter(has_old));
    if !is_in_effect || wrong.is_empty() {
        return None;
    }
    let what = if is_rename { "name" } else { "address" };
    let clock = TimeFormatter::spanning([attempt.end_ns(), settled.until_ns]);
    let finding = InvariantFinding::new(
        "old-identity",
        format!("an old {what} in {}", sources_of(analysis, &wrong)),
        format!("{name} still has its old {what}."),
        format!(
            "The {} of {name} succeeded at {}, and at {} its old {what} is in {}.",
            attempt.operation.f,
            clock.at(attempt.end_ns()),
            clock.at(settled.until_ns),
            describe_copies(analysis, &wrong)
        ),
    );
    let finding = finding
        .listing(analysis, id, &wrong)
        .subject(what)
        .about(&[attempt.operation])
        .between(attempt.end_ns(), settled.until_ns);
    Some(finding.on(nodes_of(analysis, &wrong)))
}

fn two_clusters(analysis: &MembershipAnalysis<'_>) -> Option<InvariantFinding> {
    let all = analysis.input.history.operations.iter();
    let inside = all.filter(|it| &*it.f == REMOVED_PROBE && still_inside(it) == Some(true));
    let (recovery, probe) = inside.into_iter().find_map(|probe| {
        let id = analysis.roster.named(member_of(probe)?)?;
        let removal = analysis.status_at(id, probe.invoked_ns).cause?;
        let recovery = analysis.procedures.iter().find(|attempt| {
            attempt.operation.index == removal.operation.index
                && attempt.has_changed(ClusterChange::DropsOthers)
        })?;
        Some((recovery, probe))
    })?;
    let (survivor, old) = (&recovery.value.member, &recovery.value.others);
    let clock = TimeFormatter::spanning([recovery.end_ns(), words::end_ns(probe)]);
    let finding = InvariantFinding::new(
        "two-clusters",
        "two clusters after a recovery".to_owned(),
        "There are two clusters.".to_owned(),
        format!(
            "{survivor} became a cluster without {} at {}. The old members have returned with their data: at {}, {} still served.",
            join_names(old),
            clock.at(recovery.end_ns()),
            clock.at(words::end_ns(probe)),
            member_of(probe)?
        ),
    );
    let finding = finding.about(&[recovery.operation, probe]);
    Some(finding.on(recovery.value.nodes().cloned()))
}

#[cfg(test)]
mod tests {
    use harness_core::{
        history::History,
        meta::Meta,
        verdict::{LogText, Unlimited},
    };
    use serde_json::json;

    use super::*;

    #[test]
    fn a_procedure_that_a_failed_step_prevented_names_that_step() {
        let meta = Meta {
            workload_options: json!({ procedure::OPTION: ["lose"], "initial_members": ["n1"] }),
            ..Meta::default()
        };
        let steps = json!({"stopped": "line 4: shell: fail (\x1b[31mno\x1b[0m\npool)"}).to_string();
        let file = LogText {
            node: STEPS_FILE,
            path: STEPS_FILE,
            bytes: steps.as_bytes(),
        };
        let history = History::default();
        for (logs, end) in [
            (&[file][..], "stopped at line 4: shell: fail (no pool)"),
            (&[], "raise time-limit, or inject fewer faults"),
        ] {
            let input = CheckInput {
                logs,
                ..CheckInput::of_history(&history, &meta)
            };
            let summary = ProceduresChecker.check(&input, &Unlimited).summary;
            assert!(summary.ends_with(end), "{summary}");
        }
    }
}
