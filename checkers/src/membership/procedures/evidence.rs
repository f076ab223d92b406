//! Whether the product shows that a procedure took effect. That its steps succeeded proves nothing.
//!
//! As with faults, the run is unknown unless one procedure of each kind has evidence, and a further one without it
//! is a warning. An upgrade needs it on every member that was inspected.

use harness_core::{
    history::{Operation, Outcome},
    membership::{
        member_of,
        procedure::{EVIDENCE, INSPECT, Procedure, ProcedureAttempt, other_address, other_name},
        roster::host,
    },
    meta::record::RunSettings,
    operation::ClusterChange,
    verdict::{CheckInput, Severity},
    view::{Member, View},
};

use super::{CHANGED_CODE, NEVER_DOWN, attempts_of, names_in_order};
use crate::{
    membership::{analysis::MembershipAnalysis, judgement::InvariantJudgement},
    words::{self, cut},
};

const KIND: &str = "no-evidence";

pub(super) fn require(analysis: &MembershipAnalysis<'_>, judgement: &mut InvariantJudgement) {
    let operations = analysis.input.history.operations.iter();
    let inspections = Vec::from_iter(
        operations.filter(|operation| &*operation.f == INSPECT && operation.outcome == Outcome::Ok),
    );
    for f in names_in_order(analysis.input.meta) {
        let mut done = attempts_of(analysis, f);
        done.retain(|attempt| attempt.operation.outcome == Outcome::Ok);
        let missing = done
            .iter()
            .map(|attempt| missing(analysis, attempt, &inspections));
        let missing = Vec::from_iter(missing);
        let is_upgrade = done
            .iter()
            .any(|attempt| attempt.may_change(ClusterChange::Release));
        let is_unknown = is_upgrade || !missing.contains(&None);
        for why in missing.into_iter().flatten() {
            if !is_unknown {
                judgement
                    .notes
                    .push(words::note(KIND, Severity::Warning, why));
            } else if judgement.gaps.iter().all(|(_, known)| *known != why) {
                judgement.gaps.push((KIND, why));
            }
        }
    }
}

/// Why a successful procedure has no evidence, if it has none.
fn missing(
    analysis: &MembershipAnalysis<'_>,
    attempt: &ProcedureAttempt<'_>,
    inspections: &[&Operation],
) -> Option<String> {
    let (f, result) = (&attempt.operation.f, &attempt.operation.output);
    // An added procedure may do more than its changes say, so it must bring evidence of its own.
    let is_added = Procedure::from_word(f).is_none();
    if is_added && result[EVIDENCE].as_str().is_none_or(str::is_empty) {
        return Some(format!("the {f} succeeded without evidence of its effect"));
    }
    let mut changes = attempt.changes.iter();
    changes.find_map(|change| unseen_change(analysis, attempt, *change, inspections))
}

/// Why the run does not show this change of a successful procedure, if it does not.
fn unseen_change(
    analysis: &MembershipAnalysis<'_>,
    attempt: &ProcedureAttempt<'_>,
    change: ClusterChange,
    inspections: &[&Operation],
) -> Option<String> {
    let (f, member) = (&attempt.operation.f, &attempt.value.member);
    let unlisted = |what: &str| {
        (!shows_new_identity(&analysis.input, attempt, change)).then(|| {
            format!("no source showed the new {what} of {member} after its {f}; the steps must change it, and a source with each member's {what} must be read before the member leaves")
        })
    };
    match change {
        ClusterChange::Release | ClusterChange::Certificate if inspections.is_empty() => {
            Some(format!(
                "no member was inspected after the {f}; that needs the phase recover, and a member that runs"
            ))
        }
        ClusterChange::Release if RunSettings::of(analysis.input.meta).upgrades_to_same_build => {
            None
        }
        ClusterChange::Release => same_code(analysis, attempt, inspections),
        ClusterChange::Certificate if attempt.value.to.is_none() => Some(format!(
            "the {f} did not name the new certificate; its result must have the fingerprint under \"to\""
        )),
        ClusterChange::Address => unlisted("address"),
        ClusterChange::Name => unlisted("name"),
        ClusterChange::DropsOthers if attempt.operation.output[NEVER_DOWN] == true => {
            Some(format!(
                "{member} still accepted writes, so the product's recovery was not run; a majority must be lost first"
            ))
        }
        // Certificates are compared one by one. A wipe succeeds only once the process is seen to be gone, and the
        // removal and join after it are judged like any other.
        _ => None,
    }
}

fn same_code(
    analysis: &MembershipAnalysis<'_>,
    upgrade: &ProcedureAttempt<'_>,
    inspections: &[&Operation],
) -> Option<String> {
    let release = upgrade.value.to.as_deref().unwrap_or_default();
    let (mut is_read, mut same) = (false, Vec::new());
    for inspection in inspections {
        if let Some(files) = inspection.output[CHANGED_CODE][release].as_array() {
            is_read = true;
            same.extend(member_of(inspection).filter(|_| files.is_empty()));
        }
    }
    let release = cut(release, 60);
    if !is_read {
        // Older runs have only the versions of packages.
        let is_older = inspections.iter().any(|inspection| {
            inspection.output[CHANGED_CODE].is_null() && !inspection.output["release"].is_null()
        });
        let mut alike = analysis
            .procedures
            .iter()
            .filter(|other| other.value.to == upgrade.value.to);
        let is_shown = is_older && alike.any(|other| !other.value.versions.is_empty());
        return (!is_shown).then(|| {
            format!("no member was seen to run other code after the upgrade to {release}")
        });
    }
    (!same.is_empty()).then(|| {
        format!(
            "the upgrade to {release} changed no program, library or script that runs on {}; it must replace what the system starts",
            same.join(", ")
        )
    })
}

fn shows_new_identity(
    input: &CheckInput<'_>,
    attempt: &ProcedureAttempt<'_>,
    change: ClusterChange,
) -> bool {
    let member = &attempt.value.member;
    let node = input.meta.nodes.iter().find(|node| node.name == *member);
    let address = node
        .and_then(|node| host(&node.address).parse().ok())
        .map(other_address);
    let name = Some(other_name(member));
    let is_new = |entry: &Member| match (change, &entry.address) {
        (ClusterChange::Name, _) => entry.name == name,
        (_, Some(listed)) => host(listed)
            .parse()
            .is_ok_and(|listed| Some(listed) == address),
        (_, None) => false,
    };
    let later = input
        .views
        .iter()
        .filter(|view| view.end_ns >= attempt.operation.invoked_ns);
    later.filter_map(View::members).flatten().any(is_new)
}
