//! How the user narrows a search: the targets in `--nemesis`, and the change of `--only`.
//!
//! Episodes and plays are drawn as if nothing were given. The given targets then replace the drawn ones, and the
//! vocabulary offers no episode that contradicts them. A search without targets makes no further random draws here.

use harness_nemesis::targeting::NodeAlias;
use harness_report::campaign::exploration::{Exploration, RunKind};
use harness_workloads::{check::Catalog, workload::membership::NamedChange};

mod change;
mod faults;
mod load;
#[cfg(test)]
mod tests;

use self::faults::refusal;
pub use self::{
    change::{CHANGE_OPTIONS, GivenChange, without_change},
    faults::{GivenFaults, TargetText, can_have_crash_point},
    load::GivenLoad,
};
use super::Vocabulary;
use crate::{
    explore::{
        random::{episode::FIRST_LEADER, request::Request},
        survey,
    },
    failure::Failure,
    request::RunRequest,
};

/// The checks or situations that `--only` lists. In a search, it is taken for a change if it can be one.
pub fn situations(
    request: &RunRequest,
    exploration: &Exploration,
    catalog: &Catalog,
) -> Vec<String> {
    let only = request.options.get("only").and_then(|only| only.as_str());
    let is_of_checks = |only: &&str| {
        let first = only.split([',', '/']).next().unwrap_or_default();
        catalog.named(first).is_some() && NamedChange::parse_for_membership(only).is_err()
    };
    let list = only.filter(|only| survey::is_alone(exploration) || is_of_checks(only));
    let list = list.unwrap_or_default();
    // The name of a situation may have commas in its setting, so it stands alone.
    match list.contains('/') {
        true => vec![list.trim().to_owned()],
        false => list
            .split_terminator(',')
            .map(|name| name.trim().to_owned())
            .collect(),
    }
}

/// Refuses a given change or target that no run of the exploration could have.
pub fn check(vocabulary: &Vocabulary) -> Result<(), Failure> {
    let given = &vocabulary.given_faults;
    if let Some(change) = vocabulary.given_change {
        let episodes = vocabulary.first_episodes();
        let mut rounds = episodes.iter().flat_map(|episode| &episode.rounds);
        if rounds.all(|round| round.change == Request::Idle) {
            return Err(Failure::usage(format!(
                "only: the lab is too small for a {} that leaves enough members; give it more with --nodes",
                change.name
            )));
        }
    }
    let changes = Vec::from_iter(vocabulary.changes_of(FIRST_LEADER));
    if let Some(kind) = given.kind_without_subject(&changes) {
        return Err(refusal(format!(
            "no change of this search has the node that {kind} targets; write {kind}:leader, or leave the target out"
        )));
    }
    for (_, lane) in &given.with_target {
        let is_follower = lane.target.alias(&vocabulary.all_nodes) == Some(NodeAlias::Follower);
        let needs_leader = is_follower || lane.target.needs_leader();
        if needs_leader && vocabulary.offer.capabilities.leader.is_none() {
            return Err(refusal(format!(
                "the system does not say which node leads, so {lane} has no node; name a node, or leave the target out"
            )));
        }
    }
    Ok(())
}

/// The kinds of runs that can keep to what the user has given, among those that `--kinds` names.
pub fn run_kinds(vocabulary: &Vocabulary, wanted: &[RunKind]) -> Result<Vec<RunKind>, Failure> {
    let workload = vocabulary.given_load.workload.as_deref();
    let has_only_delays =
        vocabulary.faults().is_empty() && !vocabulary.data.at_functions.is_empty();
    let is_about_data = workload
        .is_some_and(|name| name != harness_workloads::workload::membership::DESCRIPTOR.name)
        || has_only_delays;
    if is_about_data {
        let is_of_data = |kind: &RunKind| {
            *kind == RunKind::Lanes || (*kind == RunKind::Plays && !has_only_delays)
        };
        let has_only = vocabulary.given_change.is_some() || !vocabulary.only_situations.is_empty();
        if has_only || !wanted.iter().all(is_of_data) {
            return Err(Failure::usage(
                "kinds: a data workload runs in lanes and plays, and a delay in lanes; leave --kinds and --only out",
            ));
        }
        let all = [RunKind::Lanes, RunKind::Plays]
            .into_iter()
            .filter(is_of_data);
        return Ok(all
            .filter(|kind| wanted.is_empty() || wanted.contains(kind))
            .collect());
    }
    let wanted = match wanted {
        [] if workload.is_some() => &[RunKind::Episodes],
        given => given,
    };
    let is_of_check = |kind: &RunKind| matches!(kind, RunKind::Survey | RunKind::Episodes);
    if !vocabulary.only_situations.is_empty() {
        return match wanted.iter().all(is_of_check) {
            true => Ok(wanted.to_vec()),
            false => Err(Failure::usage(
                "kinds: only the survey and episodes keep to the check of --only; leave --kinds out",
            )),
        };
    }
    let has_faults_but_none_for_plays =
        !vocabulary.faults().is_empty() && vocabulary.faults_of_plays().is_empty();
    let reason = if vocabulary.given_change.is_some() {
        "only episodes keep to the one change of --only"
    } else if has_faults_but_none_for_plays {
        "only episodes aim a fault at the subject of a change"
    } else {
        return Ok(wanted.to_vec());
    };
    if wanted.iter().any(|kind| *kind != RunKind::Episodes) {
        return Err(Failure::usage(format!(
            "kinds: {reason}; leave --kinds out"
        )));
    }
    Ok(vec![RunKind::Episodes])
}
