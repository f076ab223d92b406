//! What the search learns from a walk: for each situation that an episode can repeat, the points that it has passed.
//!
//! In an episode the first node leads, the last member is removed, and the first node outside joins. In a walk, other
//! nodes may have had these parts. So the walk's nodes are renumbered for each situation.

use harness_core::{
    history::Outcome,
    membership::{FailBy, wrong::WRONG_REQUEST},
    meta::NodeMeta,
    order::OrderBy,
};
use harness_run::load::LoadedRun;
use harness_workloads::{
    check::{CheckOrigin, situation::ClusterState},
    scenario::{ClusterCheck, WrittenStep},
};

use super::{
    outcome::{SituationOutcome, Stage, WalkEnd},
    situation::SurveySituation,
    walk::Walk,
};
use crate::explore::{
    random::{
        episode::{Episode, FIRST_LEADER},
        feedback::RunFeedback,
        request::Request,
    },
    vocabulary::{EpisodeSetting, Vocabulary, procedure::NamedProcedure, setting_of_label},
};

/// The parts that nodes have in a request, in the order in which an episode numbers them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Leader,
    OtherMember,
    Subject,
    /// With its place in the line of nodes that wait to join.
    Outside(usize),
    Canary,
}

impl SurveySituation {
    /// The episode without faults that makes the same request in the same situation, if the search has one.
    pub fn episode(&self, vocabulary: &Vocabulary) -> Option<Episode> {
        let check = vocabulary.catalog.named(&self.check)?;
        let has_faults = check.written_steps().any(|step| step.fault.is_some());
        if self.at.state != ClusterState::AllUp || has_faults || check.origin == CheckOrigin::User {
            return None;
        }
        let request = check
            .written_steps()
            .filter(|step| step.wait.is_none())
            .last()?;
        let change = change_of(request, self.at.members)?;
        let is_same = |setting: &&EpisodeSetting| match self.at.setting.as_str() {
            // The only settings with fewer members differ in nothing else from the plain setting.
            "" => setting.is_plain() || setting.initial < vocabulary.initial_members(),
            name => setting_of_label(&setting.label) == name,
        };
        let mut settings = vocabulary.settings.iter().filter(is_same);
        let setting = settings.find(|setting| setting.initial == self.at.members)?;
        Some(Episode::of(&setting.label, change)).filter(|episode| vocabulary.offers(episode))
    }
}

/// The change of an episode that is like this step, in a cluster of so many members.
fn change_of(step: &WrittenStep, members: usize) -> Option<Request> {
    let (joiner, follower) = (members, members.checked_sub(1)?);
    if step.join.is_some() {
        return Some(Request::Join(
            joiner,
            step.fail_by.as_deref().and_then(FailBy::from_word),
        ));
    }
    if let Some((procedure, member)) = NamedProcedure::of_step(step) {
        let is_alike = member != "leader" && procedure.as_str() != WRONG_REQUEST;
        return is_alike.then_some(Request::Procedure(follower, procedure));
    }
    match (step.remove.as_deref()?, step.via.as_deref()?) {
        _ if step.force => None,
        ("follower", "itself") => Some(Request::Leave(follower)),
        ("follower", _) => Some(Request::Remove(follower)),
        ("leader", "follower") => Some(Request::Remove(FIRST_LEADER)),
        _ => None,
    }
}

impl WalkEnd {
    /// The feedback that each completed situation's episode would have given.
    pub fn lessons(
        &self,
        walk: &Walk,
        run: &LoadedRun,
        vocabulary: &Vocabulary,
    ) -> Vec<RunFeedback> {
        let mut lessons = Vec::new();
        for (index, (situation, ended)) in walk.situations.iter().zip(&self.situations).enumerate()
        {
            if ended.outcome == SituationOutcome::Completed
                && let Some(episode) = situation.episode(vocabulary)
                && let Some((start_ns, request_end_ns)) = self.times_of_request(index)
            {
                // The join after a failed join is no part of its episode.
                let end_ns = match episode.rounds[0].change {
                    Request::Join(_, Some(_)) => request_end_ns,
                    _ => ended.span_ns.end,
                };
                let order = self.nodes_in_order_of_episode(walk, index);
                let with_name =
                    |name: &String| run.meta.nodes.iter().find(|node| node.name == *name);
                let nodes: Vec<NodeMeta> = order.iter().filter_map(with_name).cloned().collect();
                lessons.push(RunFeedback::of_span(episode, start_ns..end_ns, &nodes, run));
            }
        }
        lessons
    }

    /// From the start of the step that makes the request, to the end of the stage.
    fn times_of_request(&self, situation: usize) -> Option<(u64, u64)> {
        let steps = self.script.steps.iter().zip(&self.records);
        let own: Vec<_> = steps
            .filter(|(step, _)| step.situation == situation && step.stage == Stage::Request)
            .collect();
        let (_, request) = own.iter().rfind(|(step, _)| step.written.wait.is_none())?;
        let (_, last) = own.last()?;
        Some((request.start_ns, last.end_ns))
    }

    /// The answer of a change that has succeeded is the name of its member, and that of `check: leader` is the leader's.
    pub(super) fn nodes_in_order_of_episode(&self, walk: &Walk, situation: usize) -> Vec<String> {
        let all = &self.script.nodes;
        let initial = walk.situations.first().map_or(0, |first| first.at.members);
        let mut outside = Vec::from_iter(all.iter().skip(initial));
        let canary = outside.pop();
        let (mut leader, mut subject) = (None, None);
        for (step, record) in self.script.steps.iter().zip(&self.records) {
            let (written, node) = (&step.written, &record.answer);
            if step.situation > situation || record.outcome != Some(Outcome::Ok) {
                continue;
            }
            if step.situation == situation && step.stage != Stage::Preparation {
                let is_about_member =
                    written.remove.is_some() || NamedProcedure::of_step(written).is_some();
                subject = if is_about_member { Some(node) } else { subject };
            } else if written.check == Some(ClusterCheck::Leader) {
                leader = Some(node);
            } else if written.join.is_some() {
                outside.retain(|other| *other != node);
            } else if written.remove.is_some() {
                outside.push(node);
            }
        }
        let part_of = |node: &String| match outside.iter().position(|other| *other == node) {
            Some(place) => Part::Outside(place),
            None if Some(node) == canary => Part::Canary,
            None if Some(node) == leader => Part::Leader,
            None if Some(node) == subject => Part::Subject,
            None => Part::OtherMember,
        };
        let mut nodes = self.script.nodes.clone();
        nodes.order_by_key(part_of);
        nodes
    }
}
