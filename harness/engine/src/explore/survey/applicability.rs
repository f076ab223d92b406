//! Decides whether a situation applies to a system and a lab.

use harness_workloads::{
    procedures::wrong::{Needs, Offer},
    workload::set,
};

use super::situation::{
    Asked, ClusterState, FEWEST_TOLERANT_MEMBERS, OperatorRequest, Removed, SurveySetting,
    SurveySituation,
};
use crate::explore::vocabulary::{KILL, NO_SPACE, PARTITION, Variation, Vocabulary};

/// The kind of fault that stops a member gracefully.
pub const STOP: &str = "stop";
/// Five members, a joiner and the canary. The built-in lab grows to this size for the walks that need it.
const MAX_NODES: usize = 7;

pub fn wrong_request(name: &str, vocabulary: &Vocabulary) -> Option<Offer> {
    let mut offers = vocabulary.wrong_requests.iter().copied();
    offers.find(|offer| offer.name == name)
}

/// The system's own setting that the situation has, if any.
pub fn variation<'a>(
    situation: &SurveySituation,
    vocabulary: &'a Vocabulary,
) -> Option<&'a Variation> {
    let SurveySetting::Own(label) = &situation.setting else {
        return None;
    };
    let with_holdings = &vocabulary.optional_holdings.variations;
    let mut variations = vocabulary.variations.iter().chain(with_holdings);
    variations.find(|variation| variation.label == *label)
}

/// The most voters that the situation's cluster has. It is `usize::MAX` if every member votes.
pub fn max_voters(situation: &SurveySituation, vocabulary: &Vocabulary) -> usize {
    variation(situation, vocabulary).map_or(vocabulary.voters, |variation| variation.voters)
}

/// Whether members can come and go in the situation's run. Otherwise all nodes of the lab are members.
pub fn has_changes(situation: &SurveySituation, vocabulary: &Vocabulary) -> bool {
    let variation = variation(situation, vocabulary);
    vocabulary.has_changes && variation.is_none_or(|variation| variation.allows_changes)
}

/// The members, the node that joins if one does, and the canary.
pub fn needed_nodes(situation: &SurveySituation, vocabulary: &Vocabulary) -> usize {
    let has_joiner = match &situation.request {
        OperatorRequest::Join(_)
        | OperatorRequest::FailedJoin(_)
        | OperatorRequest::JoinDuringPromotion => true,
        OperatorRequest::Wrong(name, _) => {
            wrong_request(name, vocabulary).is_some_and(|offer| offer.needs == Needs::FormerMember)
        }
        _ => false,
    };
    let others = usize::from(has_joiner) + usize::from(has_changes(situation, vocabulary));
    situation.members.saturating_add(others)
}

/// Why the situation does not apply. `None` if it does.
pub fn obstacle(situation: &SurveySituation, vocabulary: &Vocabulary) -> Option<&'static str> {
    size_obstacle(situation, vocabulary)
        .or_else(|| setting_obstacle(situation, vocabulary))
        .or_else(|| state_obstacle(situation, vocabulary))
        .or_else(|| request_obstacle(situation, vocabulary))
        .or_else(|| leader_obstacle(situation, vocabulary))
}

fn size_obstacle(situation: &SurveySituation, vocabulary: &Vocabulary) -> Option<&'static str> {
    let lab_size = vocabulary.all_nodes.len();
    if !has_changes(situation, vocabulary) {
        let applies = situation.request.keeps_members() && situation.members == lab_size;
        return (!applies).then_some("the members are fixed");
    }
    let sizes = vocabulary.settings.iter().map(|setting| setting.initial);
    if Some(situation.members) < sizes.min() {
        return Some("the system forms no cluster of so few members");
    }
    let available = if vocabulary.can_add_nodes {
        MAX_NODES.max(lab_size)
    } else {
        lab_size
    };
    (needed_nodes(situation, vocabulary) > available).then_some("the lab has too few nodes")
}

fn setting_obstacle(situation: &SurveySituation, vocabulary: &Vocabulary) -> Option<&'static str> {
    match (&situation.setting, variation(situation, vocabulary)) {
        (SurveySetting::Own(_), None) => Some("the system has no such setting"),
        (_, Some(variation)) if !variation.allows_changes && !has_set(vocabulary) => {
            Some("the setting needs fixed members, and the system has no workload for them")
        }
        (SurveySetting::Sql | SurveySetting::DenseLoad, _) => lack_of_sql(vocabulary),
        (SurveySetting::DataLayer, _) => lack_of_write_errors(vocabulary),
        _ => None,
    }
}

pub fn has_set(vocabulary: &Vocabulary) -> bool {
    vocabulary.workloads.contains(&set::DESCRIPTOR.name)
}

fn lack_of_sql(vocabulary: &Vocabulary) -> Option<&'static str> {
    if !vocabulary.has_sql {
        return Some("the system takes no SQL");
    }
    (!vocabulary.exposes_raft())
        .then_some("SQL would test only the database that the product embeds")
}

fn lack_of_write_errors(vocabulary: &Vocabulary) -> Option<&'static str> {
    if lack_of_sql(vocabulary).is_some() {
        return Some("write errors are tried only on dqlite itself");
    }
    let is_offered = vocabulary.faults().iter().any(|kind| kind == NO_SPACE);
    (!is_offered).then_some("the search may not fail writes")
}

fn state_obstacle(situation: &SurveySituation, vocabulary: &Vocabulary) -> Option<&'static str> {
    let is_small = situation.members < FEWEST_TOLERANT_MEMBERS;
    let fault = match situation.state {
        ClusterState::AllUp => return None,
        ClusterState::Large => return lack_of_sql(vocabulary),
        ClusterState::StandByStopped if !has_stand_by_and_spare(situation, vocabulary) => {
            return Some("the cluster has no stand-by, or no spare to take its role");
        }
        ClusterState::QuorumLost if !bounds_stop_without_quorum(vocabulary) => {
            return Some("the system promises nothing without a quorum");
        }
        ClusterState::LeaderStopped if is_small && !vocabulary.exposes_raft() => {
            return Some("the system need not hand over its only vote");
        }
        ClusterState::FollowerStopped
        | ClusterState::StandByStopped
        | ClusterState::LeaderStopped
        | ClusterState::Stopped
        | ClusterState::StoppedInTurn => STOP,
        _ => KILL,
    };
    let all_vote = max_voters(situation, vocabulary) == usize::MAX;
    if situation.state.has_dead_member() && all_vote && is_small {
        return Some("the other member alone has no quorum");
    }
    lack_of_fault(fault, vocabulary)
}

fn bounds_stop_without_quorum(vocabulary: &Vocabulary) -> bool {
    let system = vocabulary.plain_run.config.configured.on(&[]);
    system.request_rules().stop_without_quorum_ms.is_some()
}

fn has_stand_by_and_spare(situation: &SurveySituation, vocabulary: &Vocabulary) -> bool {
    variation(situation, vocabulary).is_some_and(|variation| {
        let without_vote = situation.members.saturating_sub(variation.voters);
        (1..without_vote).contains(&variation.stand_bys)
    })
}

fn lack_of_fault(kind: &str, vocabulary: &Vocabulary) -> Option<&'static str> {
    let plain = vocabulary.settings.first();
    let has_fault = plain.is_some_and(|plain| plain.has(kind));
    (!has_fault).then_some("the search may not end a member in this way")
}

fn request_obstacle(situation: &SurveySituation, vocabulary: &Vocabulary) -> Option<&'static str> {
    let can_transfer = vocabulary.capabilities.transfer.is_some();
    let is_offered = match &situation.request {
        OperatorRequest::Serve | OperatorRequest::Join(_) | OperatorRequest::WriteOnFullDisk(_) => {
            true
        }
        OperatorRequest::Remove(Removed::NonVoter, _)
        | OperatorRequest::HandOver
        | OperatorRequest::JoinDuringPromotion
            if situation.members <= max_voters(situation, vocabulary) =>
        {
            return Some("every member votes");
        }
        OperatorRequest::Remove(_, asked) | OperatorRequest::ForceRemove(_, asked) => {
            *asked != Asked::Itself || vocabulary.can_leave()
        }
        OperatorRequest::FailedJoin(fail_by) => vocabulary.join_failures.contains(fail_by),
        // A leader that adjusts the roles can give a new one to the member that is just stopping.
        OperatorRequest::HandOver
            if has_changes(situation, vocabulary) && has_fixed_roles(vocabulary) =>
        {
            return Some("it is tried in a setting with fixed roles");
        }
        OperatorRequest::HandOver => vocabulary.capabilities.sources.is_some(),
        OperatorRequest::Transfer
        | OperatorRequest::TransferAround
        | OperatorRequest::TransferToFullDisk => can_transfer,
        OperatorRequest::CutOffLeader => return lack_of_fault(PARTITION, vocabulary),
        OperatorRequest::KillOnFullDisk => return lack_of_fault(KILL, vocabulary),
        OperatorRequest::Stop => return lack_of_fault(STOP, vocabulary),
        OperatorRequest::Procedure(procedure) | OperatorRequest::ProcedureOnLeader(procedure) => {
            let with_holdings = &vocabulary.optional_holdings.procedures;
            (vocabulary.procedures.contains(procedure) || with_holdings.contains(procedure))
                && situation.members >= procedure.members_min()
        }
        OperatorRequest::Wrong(name, _) => match wrong_request(name, vocabulary) {
            Some(offer) if offer.may_damage => return Some("it is known to damage the product"),
            offer => offer.is_some(),
        },
        OperatorRequest::JoinDuringPromotion if vocabulary.exposes_raft() => {
            return lack_of_fault(KILL, vocabulary);
        }
        OperatorRequest::JoinDuringPromotion => false,
        OperatorRequest::StartChild => vocabulary.exposes_raft(),
        OperatorRequest::Vacuum => vocabulary.has_sql,
        OperatorRequest::Tour(_) => return lack_of_sql(vocabulary),
        OperatorRequest::TransferInTransaction | OperatorRequest::TransferAndBackInTransaction => {
            vocabulary.has_sql && can_transfer
        }
        OperatorRequest::KillInTransaction => {
            return lack_of_sql(vocabulary).or_else(|| lack_of_fault(KILL, vocabulary));
        }
        OperatorRequest::StopInTransaction => {
            return lack_of_sql(vocabulary).or_else(|| lack_of_fault(STOP, vocabulary));
        }
    };
    (!is_offered).then_some("the system has no such request")
}

fn has_fixed_roles(vocabulary: &Vocabulary) -> bool {
    let mut variations = vocabulary.variations.iter();
    variations.any(|variation| !variation.allows_changes)
}

/// Every request but the plainest is made through, or about, the leader or a follower.
fn leader_obstacle(situation: &SurveySituation, vocabulary: &Vocabulary) -> Option<&'static str> {
    let treats_members_alike = situation.request == OperatorRequest::Serve
        && matches!(
            situation.state,
            ClusterState::AllUp | ClusterState::Killed | ClusterState::Stopped
        );
    let applies = treats_members_alike || vocabulary.reports_leader();
    (!applies).then_some("the system does not say which member leads")
}
