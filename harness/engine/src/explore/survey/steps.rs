//! Writes a walk as the steps of a scenario.
//!
//! Which node leads is known only when a step runs. So members are named by `pick`, anew for each request, and a node
//! outside the cluster may be known only by the name under which it was removed.

use harness_run::scenario::{
    file::{Expected, Pick, WrittenStep},
    script::SETTLED,
};
use harness_workloads::{procedures::wrong::Needs, workload::membership::data};

mod requests;

use super::{
    applicability::{self, STOP},
    outcome::{SituationOutcome, Stage},
    situation::{
        Asked, ClusterState, FEWEST_TOLERANT_MEMBERS, OperatorRequest, Removed, SurveySetting,
        SurveySituation,
    },
    walk::Walk,
};
use crate::explore::vocabulary::{KILL, Vocabulary};

/// The time between the starts of two members that are started in turn. Each has then tried to reach the others.
const START_GAP: &str = "3s";
/// Some operations write several MiB. This is longer than the time that the checkers allow a request.
const SEND_DEADLINE: &str = "40s";
/// Within this time, the clients of the load send every form of SQL at least once.
const TIME_FOR_ALL_SQL: &str = "4s";

/// The steps of a walk, with what is needed to read their records.
pub struct WalkScript {
    pub nodes: Vec<String>,
    pub steps: Vec<WalkStep>,
    /// One for each situation.
    pub casts: Vec<Cast>,
}

pub struct WalkStep {
    pub written: WrittenStep,
    /// The index of its situation in the walk.
    pub situation: usize,
    pub stage: Stage,
    /// The outcomes with which the situation goes on.
    pub expected: Expected,
}

/// The parts that nodes have in a situation's request. Each is a node's name, or a `$NAME` of a `pick`.
#[derive(Clone, Default)]
pub struct Cast {
    pub leader: Option<String>,
    /// The member that is removed, or that a procedure is about.
    pub subject: Option<String>,
    /// The nodes that are no members, without the canary. The first is the next to join.
    pub outside: Vec<String>,
}

/// The walk must have situations, and they must all apply.
pub fn write(walk: &Walk, vocabulary: &Vocabulary) -> WalkScript {
    let nodes = walk.nodes(vocabulary);
    let first = &walk.situations[0];
    let usable = nodes.len() - usize::from(applicability::has_changes(first, vocabulary));
    let mut writer = WalkWriter {
        vocabulary,
        steps: Vec::new(),
        situation: 0,
        stage: Stage::Preparation,
        members: first.members,
        all_vote: applicability::max_voters(first, vocabulary) == usize::MAX,
        outside: nodes[first.members..usable].to_vec(),
        dead: None,
        picked: Vec::new(),
        has_former_member: false,
        state: ClusterState::AllUp,
        cast: Cast::default(),
    };
    let casts = walk
        .situations
        .iter()
        .map(|situation| writer.situation(situation));
    let casts = casts.collect();
    let mut steps = writer.steps;
    if let Some(difference) = walk.difference {
        for situation in (0..walk.situations.len()).filter(|index| walk.is_like_last(*index)) {
            name_stages(&mut steps, situation, difference);
        }
    }
    WalkScript {
        nodes,
        steps,
        casts,
    }
}

/// Names the requests of this situation after their stage, so that the scenario's condition can refer to them.
fn name_stages(steps: &mut [WalkStep], situation: usize, difference: SituationOutcome) {
    for step in steps.iter_mut().filter(|step| step.situation == situation) {
        let written = &mut step.written;
        let is_timed_wait = written.wait.as_deref().is_some_and(|wait| wait != SETTLED);
        let takes_no_name = [
            &written.phase,
            &written.heal,
            &written.r#await,
            &written.load,
        ];
        let is_request = !is_timed_wait && takes_no_name.iter().all(|field| field.is_none());
        if !is_request || written.r#as.is_some() || written.fault.is_some() {
            continue;
        }
        written.r#as = Some(step.stage.as_str().to_owned());
        // The base refuses this request. A scenario whose steps stop could not say that the base lacks the failure.
        if difference == SituationOutcome::Completed {
            written.expect = Some(Expected::Any);
        }
    }
}

struct WalkWriter<'a> {
    vocabulary: &'a Vocabulary,
    steps: Vec<WalkStep>,
    /// The index of the current situation.
    situation: usize,
    stage: Stage,
    members: usize,
    all_vote: bool,
    /// The nodes that can join, the next first.
    outside: Vec<String>,
    /// The member that is down, or several joined by `+`.
    dead: Option<String>,
    /// The members that have a part in the current request.
    picked: Vec<String>,
    /// Whether a node is outside that this walk has joined and removed.
    has_former_member: bool,
    /// The state of the previous situation.
    state: ClusterState,
    cast: Cast,
}

impl WalkWriter<'_> {
    fn situation(&mut self, situation: &SurveySituation) -> Cast {
        self.stage = Stage::Preparation;
        self.push(WrittenStep {
            phase: Some(situation.name()),
            ..WrittenStep::default()
        });
        if self.situation == 0 {
            self.settle();
        }
        self.resize(situation.members);
        self.make_former_member(&situation.request);
        self.spare_first_member(situation);
        // A restart takes an election, so the requests after it share one. `Serve` asks for a restart of its own.
        let is_restart = matches!(
            situation.state,
            ClusterState::Killed | ClusterState::Stopped
        );
        let shares_restart = is_restart
            && situation.state == self.state
            && situation.request != OperatorRequest::Serve;
        if !shares_restart {
            self.enter(situation.state);
        }
        self.state = situation.state;

        self.stage = Stage::Request;
        self.picked.clear();
        self.cast = Cast {
            outside: self.outside.clone(),
            ..Cast::default()
        };
        self.request(&situation.request);
        if situation.setting == SurveySetting::Sql && situation.request == OperatorRequest::Serve {
            self.wait(TIME_FOR_ALL_SQL);
        }
        let cast = self.cast.clone();

        self.stage = Stage::Aftermath;
        self.aftermath(&situation.request);
        self.situation += 1;
        cast
    }

    fn push(&mut self, written: WrittenStep) {
        self.steps.push(WalkStep {
            expected: written.expect.unwrap_or(Expected::Ok),
            written,
            situation: self.situation,
            stage: self.stage,
        });
    }

    /// Pauses the clients for a step that needs the database to itself.
    fn push_without_load(&mut self, written: WrittenStep) {
        self.switch_load("off");
        self.push(written);
        self.switch_load("on");
    }

    fn switch_load(&mut self, state: &str) {
        self.push(WrittenStep {
            load: Some(state.to_owned()),
            ..WrittenStep::default()
        });
    }

    fn wait(&mut self, time: &str) {
        self.push(WrittenStep {
            wait: Some(time.to_owned()),
            ..WrittenStep::default()
        });
    }

    /// Waits until the running members have caught up.
    fn settle(&mut self) {
        self.push(WrittenStep {
            wait: Some(SETTLED.to_owned()),
            via: self.dead.as_ref().map(|dead| format!("not {dead}")),
            ..WrittenStep::default()
        });
    }

    fn fault(&mut self, kind: &str, target: &str, name: Option<String>) {
        self.push(WrittenStep {
            fault: Some(format!("{kind}:{target}")),
            r#as: name,
            ..WrittenStep::default()
        });
    }

    fn heal(&mut self, name: &str) {
        self.push(WrittenStep {
            heal: Some(name.to_owned()),
            ..WrittenStep::default()
        });
    }

    /// Names a running member that has no other part in the current request, and returns `$NAME`.
    fn pick(&mut self, pick: Pick, part: &str) -> String {
        let is_in_use = |node: &String| {
            let mut all = self.outside.iter().chain(&self.dead).chain(&self.picked);
            all.any(|other| other == node)
        };
        let numbered = (2..).map(|number| format!("${part}{number}"));
        let mut candidates = [format!("${part}")].into_iter().chain(numbered);
        let node = candidates.find(|node| !is_in_use(node)).unwrap_or_default();
        let excluded: Vec<&str> = self
            .dead
            .iter()
            .chain(&self.picked)
            .map(String::as_str)
            .collect();
        let via = (!excluded.is_empty()).then(|| format!("not {}", excluded.join("+")));
        self.push(WrittenStep {
            pick: Some(pick),
            r#as: node.strip_prefix('$').map(str::to_owned),
            via,
            // Names from earlier requests still stand for members.
            force: pick != Pick::Leader,
            ..WrittenStep::default()
        });
        self.picked.push(node.clone());
        node
    }

    /// Begins the picks of a request.
    fn pick_leader(&mut self) -> String {
        self.picked.clear();
        let leader = self.pick(Pick::Leader, "leader");
        self.cast.leader = Some(leader.clone());
        leader
    }

    /// The leader must have been picked. In a small cluster, the follower need not be a voter.
    fn pick_follower(&mut self) -> String {
        if self.all_vote || self.members < FEWEST_TOLERANT_MEMBERS {
            self.pick(Pick::Member, "follower")
        } else {
            self.pick(Pick::Follower, "follower")
        }
    }

    /// Picks the members that have no part yet.
    fn pick_others(&mut self) -> Vec<String> {
        let count = self.members - self.picked.len();
        (0..count)
            .map(|_| self.pick(Pick::Member, "member"))
            .collect()
    }

    /// The member that gets a request which is about no member.
    fn pick_asked(&mut self, asked: Asked) -> String {
        let leader = self.pick_leader();
        match asked {
            Asked::Follower => self.pick_follower(),
            Asked::Leader | Asked::Itself => leader,
        }
    }

    fn resize(&mut self, members: usize) {
        while self.members != members {
            if self.members < members {
                self.join(Asked::Leader);
            } else {
                self.remove(Removed::Follower, Asked::Leader, false);
            }
            self.settle();
        }
    }

    /// Some wrong requests are about a node that was a member.
    fn make_former_member(&mut self, request: &OperatorRequest) {
        let OperatorRequest::Wrong(name, _) = request else {
            return;
        };
        let offer = applicability::wrong_request(name, self.vocabulary);
        if self.has_former_member || offer.is_none_or(|offer| offer.needs != Needs::FormerMember) {
            return;
        }
        let node = self.join(Asked::Leader);
        self.settle();
        self.push_removal(node, None, false);
        self.settle();
        self.has_former_member = true;
    }

    /// Where roles are fixed, the first member has not yet learnt of the others, and would not find them after a
    /// restart. So it gives up the lead before the leader is stopped.
    fn spare_first_member(&mut self, situation: &SurveySituation) {
        let variation = applicability::variation(situation, self.vocabulary);
        let has_fixed_roles = variation.is_some_and(|variation| !variation.allows_changes);
        let can_transfer = self.vocabulary.capabilities.transfer.is_some();
        if has_fixed_roles && can_transfer && situation.state == ClusterState::LeaderStopped {
            self.request(&OperatorRequest::Transfer);
            self.settle();
        }
    }

    /// Brings the cluster into the state. A write comes first, which the end of the run must still find.
    fn enter(&mut self, state: ClusterState) {
        if state == ClusterState::AllUp {
            return;
        }
        let leader = self.vocabulary.reports_leader().then(|| self.pick_leader());
        let leader = leader.unwrap_or_default();
        self.send("add", &leader);
        match state {
            ClusterState::AllUp => {}
            ClusterState::FollowerDown => {
                let follower = self.pick_follower();
                self.end(KILL, follower);
            }
            ClusterState::FollowerStopped => {
                let follower = self.pick_follower();
                self.end(STOP, follower);
            }
            ClusterState::StandByStopped => {
                let stand_by = self.pick(Pick::NonVoter, "stand-by");
                self.end(STOP, stand_by);
            }
            ClusterState::QuorumLost => {
                let follower = self.pick_follower();
                // The member that is left cannot settle.
                return self.end(KILL, format!("{leader}+{follower}"));
            }
            ClusterState::LeaderDown => self.end(KILL, leader),
            ClusterState::LeaderStopped => self.end(STOP, leader),
            ClusterState::Killed => self.restart_at_once(KILL),
            ClusterState::Stopped => self.restart_at_once(STOP),
            ClusterState::KilledInTurn => {
                let members = [vec![leader], self.pick_others()].concat();
                self.restart_in_turn(KILL, &members);
            }
            ClusterState::StoppedInTurn => {
                let members = [self.pick_others(), vec![leader]].concat();
                self.restart_in_turn(STOP, &members);
            }
            ClusterState::Large => self.push_without_load(sending("ballast", &leader)),
        }
        self.settle();
    }

    /// Ends the member, or cuts it off, with this kind of fault. That lasts until the aftermath.
    fn end(&mut self, kind: &str, member: String) {
        self.fault(kind, &member, None);
        self.dead = Some(member);
    }

    fn restart_at_once(&mut self, kind: &str) {
        self.fault(kind, "all", None);
        self.heal("all");
    }

    /// Ends all these members, and then starts them in the same order.
    fn restart_in_turn(&mut self, kind: &str, members: &[String]) {
        let fault_name = |position: usize| format!("end{}", position + 1);
        for (position, member) in members.iter().enumerate() {
            self.fault(kind, member, Some(fault_name(position)));
        }
        for position in 0..members.len() {
            if position > 0 {
                self.wait(START_GAP);
            }
            self.heal(&fault_name(position));
        }
    }

    /// Sends a read or a write, if the workload lets steps do that. The checkers judge its outcome.
    fn send(&mut self, operation: &str, member: &str) {
        let has_set = applicability::has_set(self.vocabulary);
        let workload = &self.vocabulary.plain_run.config.workload;
        if has_set && data::has_elements(&**workload) && !member.is_empty() {
            self.push(WrittenStep {
                expect: Some(Expected::Any),
                ..sending(operation, member)
            });
        }
    }

    /// Leaves a settled cluster in which all members run.
    fn aftermath(&mut self, request: &OperatorRequest) {
        let had_dead_member = self.dead.take().is_some();
        if had_dead_member {
            self.heal("all");
        }
        match request {
            // Once the cluster is seen to have settled, the checker `requests` judges the next request too.
            OperatorRequest::Procedure(procedure) if procedure.is_own() => {}
            // These end only once the members serve. After a procedure, a source may also have other names for them.
            OperatorRequest::Procedure(_)
            | OperatorRequest::ProcedureOnLeader(_)
            | OperatorRequest::Wrong(..) => return,
            OperatorRequest::Serve | OperatorRequest::Tour(_) if !had_dead_member => return,
            // One join shows that a node can try again. A finding's short walk has it too.
            OperatorRequest::FailedJoin(_) if self.situation == 0 => {
                self.settle();
                self.join(Asked::Leader);
            }
            _ => {}
        }
        self.settle();
    }
}

fn sending(operation: &str, member: &str) -> WrittenStep {
    WrittenStep {
        send: Some(operation.to_owned()),
        via: Some(member.to_owned()),
        within: Some(SEND_DEADLINE.to_owned()),
        ..WrittenStep::default()
    }
}
