//! Writes a walk as the steps of a scenario: before each check those that prepare the cluster, and after it those that
//! let the cluster settle.
//!
//! Which node leads is known only when a step runs, so the steps name members by their roles.

use harness_core::length;
use harness_run::scenario::script::SETTLED;
use harness_workloads::{
    api,
    check::{
        CheckOrigin,
        situation::{ClusterState, USUAL_MEMBERS},
    },
    scenario::{ClusterCheck, Expected, NodeRole, Pick, WrittenStep},
    sql::variety::SqlVariety,
    systems::from_file,
    workload::membership::data,
};

use super::{
    applicability::{self, Candidate},
    outcome::{SituationOutcome, Stage},
    situation::SurveySituation,
    walk::Walk,
};
use crate::{
    explore::vocabulary::{KILL, STOP, Vocabulary, procedure::NamedProcedure},
    steps::{step, with_any_outcome},
};

/// The time between the starts of two members that are started in turn, while too few run to serve.
const START_GAP: &str = "3s";
/// Some operations write several MiB. This is longer than the time that the checkers allow a request.
const SEND_DEADLINE: &str = "40s";
const LEADER: &str = "leader";
const FOLLOWER: &str = NodeRole::Follower.as_str();
const EACH: &str = NodeRole::Each.as_str();

/// The steps of a walk, with what is needed to read their records.
pub struct WalkScript {
    pub nodes: Vec<String>,
    pub steps: Vec<WalkStep>,
}

pub struct WalkStep {
    pub written: WrittenStep,
    /// The index of its situation in the walk.
    pub situation: usize,
    pub stage: Stage,
    /// `FILE:LINE`, if it is from the file of a check.
    pub place: Option<String>,
}

/// There is one candidate for each situation of the walk.
pub fn write(walk: &Walk, candidates: &[Candidate<'_>], vocabulary: &Vocabulary) -> Vec<WalkStep> {
    let mut writer = WalkWriter {
        vocabulary,
        steps: Vec::new(),
        situation: 0,
        sends_to_api: candidates.iter().any(|it| it.check.sends_to_api()),
        stage: Stage::Preparation,
        members: walk.situations.first().map_or(0, |first| first.at.members),
    };
    let mut previous = None;
    for candidate in candidates {
        writer.prepare(candidate, previous);
        writer.perform(candidate);
        writer.aftermath(candidate);
        writer.situation += 1;
        previous = Some(candidate.situation);
    }
    let mut steps = writer.steps;
    if let Some(focus) = &walk.focus {
        steps.retain(|step| focus.needs(&step.written));
    }
    if let Some(difference) = walk.difference {
        for step in steps
            .iter_mut()
            .filter(|step| walk.is_like_last(step.situation))
        {
            name_after_stage(step, difference);
        }
    }
    steps
}

/// Names a request after its stage, so that the scenario's condition can refer to it.
fn name_after_stage(step: &mut WalkStep, difference: SituationOutcome) {
    let written = &mut step.written;
    let is_timed_wait = written.wait.as_deref().is_some_and(|wait| wait != SETTLED);
    let takes_no_name = [
        &written.phase,
        &written.begin,
        &written.heal,
        &written.r#await,
        &written.load,
    ];
    let is_request = !is_timed_wait && takes_no_name.iter().all(|field| field.is_none());
    if !is_request || written.r#as.is_some() || written.fault.is_some() {
        return;
    }
    written.r#as = Some(step.stage.as_str().to_owned());
    // The base refuses this request. A scenario whose steps stop could not say that the base lacks the failure.
    if difference == SituationOutcome::Completed && !written.is_assertion() {
        written.expect = Some(Expected::Any);
    }
}

struct WalkWriter<'a> {
    vocabulary: &'a Vocabulary,
    steps: Vec<WalkStep>,
    /// The index of the current situation.
    situation: usize,
    stage: Stage,
    members: usize,
    sends_to_api: bool,
}

impl WalkWriter<'_> {
    fn push(&mut self, written: WrittenStep) {
        self.push_from(written, None);
    }

    fn can_send(&self, written: &WrittenStep) -> bool {
        if self.sends_to_api {
            return api::is_sent_by(written);
        }
        let workload = &*self.vocabulary.plain_run.config.workload;
        applicability::has_set(self.vocabulary) && data::has_elements(workload)
    }

    /// A plain read or write is left out if the workload lets no step send one.
    fn push_from(&mut self, written: WrittenStep, place: Option<String>) {
        let may_fail = written.expect == Some(Expected::Any);
        if written.send.is_some() && may_fail && !self.can_send(&written) {
            return;
        }
        if !self.vocabulary.has_changes && applicability::is_only_with_joins(&written) {
            return;
        }
        self.steps.push(WalkStep {
            written,
            situation: self.situation,
            stage: self.stage,
            place,
        });
    }

    fn settle(&mut self) {
        self.push(step!(wait: SETTLED));
    }

    fn join(&mut self) {
        self.push(step!(join: NodeRole::Outsider.as_str(), via: LEADER));
        self.members += 1;
    }

    /// Brings the cluster to the situation's size, and into its state.
    fn prepare(&mut self, candidate: &Candidate<'_>, previous: Option<&SurveySituation>) {
        let situation = candidate.situation;
        self.stage = Stage::Preparation;
        self.push(step!(phase: situation.name()));
        if previous.is_none() {
            self.settle();
        }
        while self.members != situation.at.members {
            if self.members < situation.at.members {
                self.join();
            } else {
                self.push(step!(remove: FOLLOWER, via: LEADER));
                self.members -= 1;
            }
            self.settle();
        }
        let state = situation.at.state;
        // Where roles are fixed, the first member has not yet learnt of the others, and would not find them after a
        // restart. So it gives up the lead before the leader is stopped.
        let can_transfer = candidate.setting.offer.has("transfer");
        if state == ClusterState::LeaderStopped && !candidate.setting.allows_changes && can_transfer
        {
            self.push(step!(transfer: FOLLOWER, via: LEADER));
            self.settle();
        }
        // A restart takes an election, so different checks after it share one.
        let is_restart = matches!(state, ClusterState::Killed | ClusterState::Stopped);
        let follows_other =
            previous.is_some_and(|it| it.at.state == state && it.check != situation.check);
        if state != ClusterState::AllUp && !(is_restart && follows_other) {
            self.enter(state);
        }
        if self.vocabulary.reports_leader() && situation.episode(self.vocabulary).is_some() {
            // The search learns from this situation, and must know which node has led.
            self.push(WrittenStep {
                check: Some(ClusterCheck::Leader),
                ..WrittenStep::default()
            });
        }
    }

    /// A write comes first, which the end of the run must still find.
    fn enter(&mut self, state: ClusterState) {
        let via = if self.vocabulary.reports_leader() {
            LEADER
        } else {
            EACH
        };
        self.push(with_any_outcome(
            step!(send: "add", via: via, within: SEND_DEADLINE),
        ));
        match state {
            ClusterState::AllUp => {}
            ClusterState::LeaderDown => self.end(KILL, LEADER),
            ClusterState::LeaderStopped => self.end(STOP, LEADER),
            ClusterState::FollowerDown => self.end(KILL, FOLLOWER),
            ClusterState::FollowerStopped => self.end(STOP, FOLLOWER),
            ClusterState::StandByStopped => self.end(STOP, NodeRole::NonVoter.as_str()),
            ClusterState::QuorumLost => {
                let lost = [self.pick(LEADER, LEADER), self.pick(FOLLOWER, FOLLOWER)];
                // The member that is left cannot settle.
                return self.push(step!(fault: format!("{KILL}:{}", lost.join("+"))));
            }
            ClusterState::Killed => self.restart_at_once(KILL),
            ClusterState::Stopped => self.restart_at_once(STOP),
            ClusterState::KilledInTurn => {
                let members = self.pick_all();
                self.restart_in_turn(KILL, &members);
            }
            ClusterState::StoppedInTurn => {
                let mut members = self.pick_all();
                members.rotate_left(1);
                self.restart_in_turn(STOP, &members);
            }
            ClusterState::Large => {
                self.push(step!(load: "off"));
                self.push(step!(send: "ballast", via: LEADER, within: SEND_DEADLINE));
                self.push(step!(load: "on"));
            }
        }
        self.push(step!(wait: SETTLED, via: EACH));
    }

    /// Gives the name to the first of these members, and returns `$NAME`. Names from earlier situations do not count.
    fn pick(&mut self, among: &str, name: &str) -> String {
        self.push(WrittenStep {
            pick: Some(Pick::Member),
            force: true,
            ..step!(via: among, r#as: name)
        });
        format!("${name}")
    }

    /// The leader, and then the others.
    fn pick_all(&mut self) -> Vec<String> {
        let mut members = vec![self.pick(LEADER, LEADER)];
        for number in 2..=self.members {
            let others = format!("not {}", members.join("+"));
            members.push(self.pick(&others, &format!("member{number}")));
        }
        members
    }

    /// Ends the member with this role until the aftermath.
    fn end(&mut self, kind: &str, role: &str) {
        let member = self.pick(role, role);
        self.push(step!(fault: format!("{kind}:{member}")));
    }

    fn restart_at_once(&mut self, kind: &str) {
        self.push(step!(fault: format!("{kind}:all")));
        self.push(step!(heal: "all"));
    }

    /// Ends all these members, and then starts them in the same order.
    fn restart_in_turn(&mut self, kind: &str, members: &[String]) {
        let fault_name = |position: usize| format!("end{}", position + 1);
        for (position, member) in members.iter().enumerate() {
            self.push(step!(fault: format!("{kind}:{member}"), r#as: fault_name(position)));
        }
        for position in 0..members.len() {
            if position + 1 == members.len() && self.others_must_serve() {
                self.await_write();
            } else if position > 0 {
                self.push(step!(wait: START_GAP));
            }
            self.push(step!(heal: fault_name(position)));
        }
    }

    /// Whether the invariant `restart-one-restores` demands a write before the last member is started.
    fn others_must_serve(&self) -> bool {
        let file = from_file::of(self.vocabulary.plain_run.config.system);
        let starts_only_together =
            file.is_some_and(|loaded| loaded.definition.further.cold_start.is_some());
        self.vocabulary.has_changes && self.members >= USUAL_MEMBERS && !starts_only_together
    }

    /// Waits until the running members accept a write, and gets one into the history. The checkers judge a failure.
    fn await_write(&mut self) {
        let limit = length::write(self.vocabulary.plain_run.config.recovery_timeout);
        self.push(with_any_outcome(WrittenStep {
            check: Some(ClusterCheck::Write),
            ..step!(via: EACH, within: limit)
        }));
        let add = with_any_outcome(step!(send: "add", via: EACH, within: SEND_DEADLINE));
        if self.can_send(&add) {
            self.push(add);
        } else {
            // The load writes meanwhile.
            self.push(step!(wait: START_GAP));
        }
    }

    fn perform(&mut self, candidate: &Candidate<'_>) {
        let check = candidate.check;
        self.stage = Stage::Request;
        self.push(step!(begin: check.name));
        // The released signatures of these tours are those of a write.
        if check.origin == CheckOrigin::Product
            && check.is_tour()
            && SqlVariety::of_send(&check.name).is_some()
        {
            return self.push(step!(send: check.name, via: LEADER, within: SEND_DEADLINE));
        }
        for step in &check.steps {
            let place = (check.origin != CheckOrigin::Procedure).then(|| check.place_of(step));
            let mut written = step.written.clone();
            written.from = place.clone().filter(|_| written.is_assertion());
            self.push_from(written, place);
        }
        self.members = self.members.saturating_add_signed(check.growth().last);
    }

    /// Leaves a settled cluster in which all members run.
    fn aftermath(&mut self, candidate: &Candidate<'_>) {
        self.stage = Stage::Aftermath;
        let steps = || candidate.check.written_steps();
        let has_faults = steps().any(|step| step.fault.is_some())
            || candidate.situation.at.state.has_dead_member();
        if has_faults {
            self.push(step!(heal: "all"));
        }
        // These end only once the members serve. After a procedure, a source may also have other names for them.
        let last_procedure = steps().last().and_then(NamedProcedure::of_step);
        let has_settled = last_procedure.is_some_and(|(procedure, _)| !procedure.is_own());
        let only_asks = |step: &WrittenStep| {
            [&step.ask, &step.shell, &step.send, &step.wait]
                .iter()
                .any(|it| it.is_some())
        };
        if has_settled || (!has_faults && steps().all(only_asks)) {
            return;
        }
        // One join shows that a node can try again. A finding's short walk has it too.
        if self.situation == 0
            && steps().any(|step| step.fail_by.is_some())
            && candidate.check.growth().last == 0
        {
            self.settle();
            self.join();
        }
        // Once the cluster is seen to have settled, the checker `requests` judges the next request too.
        self.settle();
    }
}
