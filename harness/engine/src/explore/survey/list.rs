//! The fixed list of situations, in groups that each share a cluster.
//!
//! Within a group, a situation usually leaves as many members as the next one needs. Otherwise the walk joins or
//! removes members in between. A request that products often refuse comes last in its group, because a refusal ends
//! the walk. The longest groups come first, so that the labs finish at about the same time.

use harness_core::{
    membership::{FailBy, wrong::WRONG_REQUEST},
    operation::ClusterChange,
};
use harness_workloads::{procedures::wrong::Needs, sql::tour::TOURS};

use super::situation::{
    Asked,
    ClusterState::{
        self, AllUp, FollowerDown, FollowerStopped, Killed, KilledInTurn, Large, LeaderDown,
        LeaderStopped, QuorumLost, StandByStopped, Stopped, StoppedInTurn,
    },
    OperatorRequest::{
        self, CutOffLeader, FailedJoin, ForceRemove, HandOver, Join, JoinDuringPromotion,
        KillInTransaction, KillOnFullDisk, Procedure, ProcedureOnLeader, Remove, Serve, StartChild,
        Stop, StopInTransaction, Tour, Transfer, TransferAndBackInTransaction, TransferAround,
        TransferInTransaction, TransferToFullDisk, Vacuum, WriteOnFullDisk, Wrong,
    },
    Removed, SurveySetting, SurveySituation,
};
use crate::explore::{
    procedure::NamedProcedure,
    vocabulary::{Variation, Vocabulary},
};

/// The number of members, their state, and the request.
type Row = (usize, ClusterState, OperatorRequest);

/// The size of cluster on which a request is tried if it is tried on only one.
const USUAL_MEMBERS: usize = 3;

/// A tour takes several seconds, so all of them would make the longest walk.
const PROCEDURES_PER_GROUP: usize = 6;

const JOIN_VIA_LEADER: OperatorRequest = Join(Asked::Leader);
const JOIN_VIA_FOLLOWER: OperatorRequest = Join(Asked::Follower);
const REMOVE_VIA_LEADER: OperatorRequest = Remove(Removed::Follower, Asked::Leader);
const REMOVE_VIA_FOLLOWER: OperatorRequest = Remove(Removed::Follower, Asked::Follower);
const REMOVE_LEADER: OperatorRequest = Remove(Removed::Leader, Asked::Follower);
const FOLLOWER_LEAVES: OperatorRequest = Remove(Removed::Follower, Asked::Itself);
const LEADER_LEAVES: OperatorRequest = Remove(Removed::Leader, Asked::Itself);
const EVICT_VIA_LEADER: OperatorRequest = ForceRemove(Removed::Dead, Asked::Leader);
const EVICT_VIA_FOLLOWER: OperatorRequest = ForceRemove(Removed::Dead, Asked::Follower);

/// The member may wait a minute for a quorum, so no other situation waits behind it.
const WITHOUT_QUORUM: &[Row] = &[(3, QuorumLost, Stop)];

const THREE: &[Row] = &[
    (3, AllUp, Serve),
    (3, AllUp, Transfer),
    (3, AllUp, REMOVE_VIA_LEADER),
    (2, AllUp, JOIN_VIA_LEADER),
    (3, AllUp, REMOVE_LEADER),
    (2, AllUp, JOIN_VIA_FOLLOWER),
    (3, AllUp, JOIN_VIA_LEADER),
    (3, AllUp, JOIN_VIA_FOLLOWER),
    (3, AllUp, REMOVE_VIA_FOLLOWER),
    (3, AllUp, FOLLOWER_LEAVES),
    (3, AllUp, LEADER_LEAVES),
    // The last member to stop can wait a minute for a quorum, so no walk stops all members twice.
    (3, StoppedInTurn, Serve),
    (3, AllUp, ForceRemove(Removed::Follower, Asked::Leader)),
];

const THREE_RESTARTED: &[Row] = &[
    (3, KilledInTurn, Serve),
    (3, Killed, Serve),
    (3, Killed, Transfer),
    (3, Killed, REMOVE_VIA_LEADER),
    (2, Killed, JOIN_VIA_LEADER),
    (3, Stopped, Serve),
    (3, Stopped, REMOVE_LEADER),
    (2, Stopped, JOIN_VIA_FOLLOWER),
    (3, Stopped, JOIN_VIA_FOLLOWER),
];

const THREE_ONE_DOWN: &[Row] = &[
    (3, FollowerDown, Serve),
    (3, LeaderStopped, Serve),
    (3, FollowerDown, Transfer),
    (3, LeaderDown, EVICT_VIA_FOLLOWER),
    (3, FollowerDown, EVICT_VIA_LEADER),
    (3, FollowerDown, JOIN_VIA_LEADER),
    (3, FollowerDown, Remove(Removed::Dead, Asked::Leader)),
];

/// A joiner may ask the members in any order, so it takes several joins for it to begin with the one that is down.
const JOINS_WITH_ONE_DOWN: &[Row] = &[
    (3, LeaderDown, JOIN_VIA_FOLLOWER),
    (3, FollowerStopped, JOIN_VIA_FOLLOWER),
    (4, AllUp, JoinDuringPromotion),
];

const ONE_AND_TWO: &[Row] = &[
    (1, AllUp, Serve),
    (1, AllUp, JOIN_VIA_LEADER),
    (2, AllUp, Serve),
    (2, FollowerDown, Serve),
    (2, LeaderStopped, Serve),
    (2, KilledInTurn, Serve),
    (2, StoppedInTurn, Serve),
    (2, FollowerDown, EVICT_VIA_LEADER),
    (1, Killed, Serve),
    (1, Stopped, JOIN_VIA_LEADER),
    (2, AllUp, REMOVE_VIA_LEADER),
    (2, AllUp, FOLLOWER_LEAVES),
    (2, Killed, REMOVE_VIA_LEADER),
    (2, AllUp, REMOVE_LEADER),
    (2, AllUp, LEADER_LEAVES),
];

const FIVE_ALL_UP: &[Row] = &[
    (5, AllUp, Serve),
    (5, AllUp, Transfer),
    (5, AllUp, JOIN_VIA_LEADER),
    (5, AllUp, Remove(Removed::NonVoter, Asked::Follower)),
    (4, AllUp, JOIN_VIA_FOLLOWER),
    (5, AllUp, REMOVE_LEADER),
    (4, AllUp, JOIN_VIA_LEADER),
    (5, AllUp, FOLLOWER_LEAVES),
    (4, AllUp, StartChild),
];

const FIVE_DISTURBED: &[Row] = &[
    (5, Killed, Serve),
    (5, Killed, REMOVE_VIA_LEADER),
    (4, Killed, JOIN_VIA_LEADER),
    (5, LeaderDown, Serve),
    (5, FollowerDown, EVICT_VIA_LEADER),
    (5, LeaderStopped, HandOver),
    (5, FollowerDown, Remove(Removed::NonVoter, Asked::Leader)),
];

/// This is for a setting in which the system does not adjust its roles, so that only the member itself hands over.
const FIXED_ROLES: &[Row] = &[
    (5, StandByStopped, HandOver),
    (5, FollowerStopped, HandOver),
    (5, LeaderStopped, HandOver),
];

/// Each of the system's other settings gets these. They end with five members, among which the checkers judge the roles.
const EACH_SETTING: &[Row] = &[
    (3, AllUp, REMOVE_VIA_LEADER),
    (2, AllUp, JOIN_VIA_LEADER),
    (3, AllUp, REMOVE_LEADER),
    (3, AllUp, JOIN_VIA_LEADER),
    (4, Large, JOIN_VIA_FOLLOWER),
    (5, Killed, Serve),
];
/// In a setting with a slow heartbeat each join takes long, so it gets only the first rows.
const ROWS_OF_SLOW_SETTING: usize = 3;
/// Where it applies, this tour comes before them. It leaves further databases for the joins and the restart.
const TOUR_OF_EACH_SETTING: &str = "tour-schema";

/// The joiner has got as far as raft, and its removal leaves fewer members than a quorum usually needs.
const FAILED_JOINS_OF_FEW: &[Row] = &[
    (1, AllUp, FailedJoin(FailBy::PreJoinHook)),
    (2, AllUp, FailedJoin(FailBy::PostJoinHook)),
];

const SQL: &[Row] = &[
    (3, AllUp, Serve),
    (3, AllUp, Vacuum),
    (3, AllUp, TransferInTransaction),
    (3, AllUp, TransferAndBackInTransaction),
    (3, AllUp, KillInTransaction),
    (3, Large, Vacuum),
    (3, Killed, Serve),
    (3, Large, JOIN_VIA_LEADER),
];

/// Each way in which a leader can lose its lead while it has requests to answer. The partition comes last, because
/// the requests soon after one are not judged.
const LEADER_GOES: &[Row] = &[
    (3, AllUp, TransferAround),
    (3, LeaderStopped, Serve),
    (3, LeaderDown, Serve),
    (3, AllUp, REMOVE_LEADER),
    (3, AllUp, CutOffLeader),
];

/// The restart shows whether the members can still read what they have written.
const WRITE_ERRORS: &[Row] = &[
    (3, AllUp, WriteOnFullDisk(Asked::Follower)),
    (3, AllUp, WriteOnFullDisk(Asked::Leader)),
    (3, AllUp, TransferToFullDisk),
    (3, AllUp, KillOnFullDisk),
    (3, Killed, Serve),
];

/// A joiner gets the pools and networks, a removal evacuates first, and all of it survives a restart.
const CHANGES_WITH_HOLDINGS: &[Row] = &[
    (3, AllUp, JOIN_VIA_LEADER),
    (4, AllUp, REMOVE_VIA_LEADER),
    (3, Killed, Serve),
];

/// All situations, also those that do not apply to the system. In a search about holdings, only those that bear on them.
///
/// The last group may take longest, if its failed join damages a member.
pub fn groups(vocabulary: &Vocabulary) -> Vec<Vec<SurveySituation>> {
    let group = |rows: &[Row], setting: &SurveySetting| -> Vec<SurveySituation> {
        let situations = rows.iter().map(|row| situation(row, setting, vocabulary));
        situations.collect()
    };
    let plain = |rows: &[Row]| group(rows, &SurveySetting::Plain);
    if vocabulary.has_holdings {
        let (procedures, variations) = (&vocabulary.procedures, &vocabulary.variations);
        let groups = on_holdings(procedures, &SurveySetting::Plain, variations);
        return groups
            .iter()
            .map(|(rows, setting)| group(rows, setting))
            .collect();
    }
    let tables = [
        WITHOUT_QUORUM,
        THREE,
        THREE_RESTARTED,
        THREE_ONE_DOWN,
        ONE_AND_TWO,
        FIVE_DISTURBED,
        JOINS_WITH_ONE_DOWN,
    ];
    let mut groups = Vec::from(tables.map(plain));
    for variation in &vocabulary.variations {
        let rows = if variation.allows_changes {
            let tour = Tour(TOUR_OF_EACH_SETTING.to_owned());
            let rows = match variation.has_slow_changes {
                true => &EACH_SETTING[..ROWS_OF_SLOW_SETTING],
                false => EACH_SETTING,
            };
            [&[(USUAL_MEMBERS, AllUp, tour)], rows].concat()
        } else {
            FIXED_ROLES.to_vec()
        };
        let position = if variation.has_slow_changes {
            0
        } else {
            groups.len()
        };
        groups.insert(
            position,
            group(&rows, &SurveySetting::Own(variation.label.clone())),
        );
    }
    let (hardest, other_failed_joins) = failed_joins(vocabulary);
    let for_survey = procedures_for_survey(vocabulary);
    groups.splice(..0, for_survey.chunks(PROCEDURES_PER_GROUP).map(plain));
    let offer = &vocabulary.optional_holdings;
    if let Some(first) = offer.variations.first() {
        let setting = SurveySetting::Own(first.label.clone());
        let further = on_holdings(&offer.procedures, &setting, &offer.variations);
        groups.extend(further.iter().map(|(rows, setting)| group(rows, setting)));
    }
    groups.push(plain(&other_failed_joins));
    groups.push(plain(&wrong(vocabulary)));
    groups.push(plain(FIVE_ALL_UP));
    groups.push(plain(FAILED_JOINS_OF_FEW));
    groups.push(group(SQL, &SurveySetting::Sql));
    groups.push(group(LEADER_GOES, &SurveySetting::DenseLoad));
    groups.push(group(WRITE_ERRORS, &SurveySetting::DataLayer));
    groups.push(plain(&tours()));
    groups.extend(procedures(vocabulary).iter().map(|rows| plain(rows)));
    groups.push(plain(&hardest));
    groups
}

/// A cluster of fixed members has only one size. It stands in for the usual size where no member comes or goes.
fn situation(row: &Row, setting: &SurveySetting, vocabulary: &Vocabulary) -> SurveySituation {
    let (mut members, state, request) = row.clone();
    if !vocabulary.has_changes && request.keeps_members() {
        let all = vocabulary.all_nodes.len();
        // The two sizes trade places, so that no two situations get the same name.
        if members == USUAL_MEMBERS {
            members = all;
        } else if members == all {
            members = USUAL_MEMBERS;
        }
    }
    SurveySituation {
        request,
        members,
        state,
        setting: setting.clone(),
    }
}

/// The stop comes last, when the leader has all those databases to close.
fn tours() -> Vec<Row> {
    let requests = TOURS.iter().map(|tour| Tour(tour.send_name()));
    requests
        .chain([StopInTransaction])
        .map(|request| (USUAL_MEMBERS, AllUp, request))
        .collect()
}

/// A failure while the joiner opens its database is the hardest to revert, and a run waits minutes for a member that
/// this has damaged. So it is returned apart from the other ways.
fn failed_joins(vocabulary: &Vocabulary) -> (Vec<Row>, Vec<Row>) {
    let ways = vocabulary.join_failures.iter();
    let rows = ways.map(|way| (USUAL_MEMBERS, AllUp, FailedJoin(*way)));
    rows.partition(|(_, _, request)| *request == FailedJoin(FailBy::SchemaError))
}

/// Each wrong request to the leader and to a follower. Those about another node take seconds, and go only to a
/// follower, which passes them on. A restart follows, because some damage shows only then.
fn wrong(vocabulary: &Vocabulary) -> Vec<Row> {
    let (mut alone, mut rows) = (Vec::new(), Vec::new());
    for offer in &vocabulary.wrong_requests {
        let request = |asked| Wrong(offer.name.to_owned(), asked);
        if offer.needs == Needs::OnlyMember {
            alone.push((1, AllUp, request(Asked::Leader)));
            continue;
        }
        if !matches!(offer.needs, Needs::Outsider | Needs::FormerMember) {
            rows.push((USUAL_MEMBERS, AllUp, request(Asked::Leader)));
        }
        rows.push((USUAL_MEMBERS, AllUp, request(Asked::Follower)));
    }
    if !rows.is_empty() {
        rows.push((USUAL_MEMBERS, Killed, JOIN_VIA_LEADER));
    }
    alone.extend(rows);
    alone
}

/// The groups that bear on holdings, each with its setting. Clusters have holdings in `setting`.
fn on_holdings(
    procedures: &[NamedProcedure],
    setting: &SurveySetting,
    variations: &[Variation],
) -> Vec<(Vec<Row>, SurveySetting)> {
    let own = procedures.iter().filter(|it| it.is_on_holdings());
    let requests = Vec::from_iter(own.map(|it| (USUAL_MEMBERS, AllUp, Procedure(*it))));
    let mut groups = vec![(requests.clone(), setting.clone())];
    for variation in variations.iter().filter(|it| it.places_instances) {
        let setting = SurveySetting::Own(variation.label.clone());
        groups.push((evacuation(&requests), setting));
    }
    groups.push((CHANGES_WITH_HOLDINGS.to_vec(), setting.clone()));
    groups
}

/// The evacuation and the restore among these.
fn evacuation(requests: &[Row]) -> Vec<Row> {
    let is_on_member = |(_, _, request): &&Row| matches!(request, Procedure(procedure) if !procedure.as_str().ends_with("-resident"));
    requests.iter().filter(is_on_member).cloned().collect()
}

fn procedures_for_survey(vocabulary: &Vocabulary) -> Vec<Row> {
    let offered = vocabulary.procedures.iter().copied();
    let own = offered.filter(|procedure| procedure.is_for_survey());
    Vec::from_iter(own.map(|procedure| (USUAL_MEMBERS, AllUp, Procedure(procedure))))
}

/// A procedure that changes the members, their names or their addresses is the last of its group. The end of the run
/// completes it. An upgrade is left to the search, which has a release for it.
fn procedures(vocabulary: &Vocabulary) -> Vec<Vec<Row>> {
    let row = |procedure: NamedProcedure| (USUAL_MEMBERS, AllUp, Procedure(procedure));
    let changes_members = |procedure: &NamedProcedure| {
        use ClusterChange::{Name, RaftConfiguration, Wipe};
        let mut changes = [Wipe, RaftConfiguration, Name].into_iter();
        changes.any(|change| procedure.has(change))
    };
    let offered = vocabulary.procedures.iter().copied().filter(|procedure| {
        procedure.as_str() != WRONG_REQUEST
            && !procedure.has(ClusterChange::Release)
            && !procedure.is_for_survey()
    });
    let (last, others): (Vec<NamedProcedure>, Vec<NamedProcedure>) =
        offered.partition(changes_members);
    let mut groups: Vec<Vec<Row>> = last.into_iter().map(|last| vec![row(last)]).collect();
    let mut shared: Vec<Row> = others.into_iter().map(row).collect();
    shared.extend(groups.pop().into_iter().flatten());
    groups.insert(0, shared);
    // The leader's files are those that the product's command edits. Alone, it has no other member to make up for them.
    let offered = vocabulary.procedures.iter().copied();
    for procedure in offered.filter(|procedure| procedure.has(ClusterChange::Address)) {
        let group = |members| vec![(members, AllUp, ProcedureOnLeader(procedure))];
        groups.extend([USUAL_MEMBERS, 1].map(group));
    }
    groups
}
