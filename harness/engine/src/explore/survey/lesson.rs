//! What the search learns from a walk: for each situation that an episode can repeat, the points that it has passed.
//!
//! In an episode the first node leads, the last member is removed, and the first node outside joins. In a walk, other
//! nodes may have had these parts. So the walk's nodes are renumbered for each situation.

use std::collections::BTreeMap;

use harness_core::{meta::NodeMeta, order::OrderBy};
use harness_run::load::LoadedRun;

use super::{
    outcome::{SituationOutcome, Stage, WalkEnd},
    situation::{Asked, ClusterState, OperatorRequest, Removed, SurveySetting, SurveySituation},
    walk::Walk,
};
use crate::explore::{
    episode::{DrawnChange, Episode, FIRST_LEADER},
    feedback::RunFeedback,
    vocabulary::{EpisodeSetting, Vocabulary},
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
        if self.state != ClusterState::AllUp {
            return None;
        }
        let (joiner, follower) = (self.members, self.members.checked_sub(1)?);
        let change = match &self.request {
            OperatorRequest::Join(_) => DrawnChange::Join(joiner, None),
            OperatorRequest::FailedJoin(fail_by) => DrawnChange::Join(joiner, Some(*fail_by)),
            OperatorRequest::Remove(Removed::Follower, Asked::Itself) => {
                DrawnChange::Leave(follower)
            }
            OperatorRequest::Remove(Removed::Follower, _) => DrawnChange::Remove(follower),
            OperatorRequest::Remove(Removed::Leader, Asked::Follower) => {
                DrawnChange::Remove(FIRST_LEADER)
            }
            OperatorRequest::Procedure(procedure) => DrawnChange::Procedure(follower, *procedure),
            _ => return None,
        };
        let is_same = |setting: &&EpisodeSetting| match &self.setting {
            // The only settings with fewer members differ in nothing else from the plain setting.
            SurveySetting::Plain => {
                setting.is_plain() || setting.initial < vocabulary.initial_members()
            }
            SurveySetting::Own(label) => setting.label == *label,
            SurveySetting::Sql | SurveySetting::DataLayer | SurveySetting::DenseLoad => false,
        };
        let mut settings = vocabulary.settings.iter().filter(is_same);
        let setting = settings.find(|setting| setting.initial == self.members)?;
        Some(Episode::of(&setting.label, change)).filter(|episode| vocabulary.offers(episode))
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
                let end_ns = match situation.request {
                    OperatorRequest::FailedJoin(_) => request_end_ns,
                    _ => ended.span_ns.end,
                };
                let order = self.nodes_in_order_of_episode(index);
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

    pub(super) fn nodes_in_order_of_episode(&self, situation: usize) -> Vec<String> {
        // The answer of a `pick` is the name of its node.
        let mut picked: BTreeMap<&str, &str> = BTreeMap::new();
        for (step, record) in self.script.steps.iter().zip(&self.records) {
            let is_later = step.situation == situation && step.stage == Stage::Aftermath;
            if is_later || step.situation > situation {
                break;
            }
            if let (Some(_), Some(name)) = (step.written.pick, &step.written.r#as) {
                picked.insert(name, &record.answer);
            }
        }
        let stands_for = |written: &String, node: &str| match written.strip_prefix('$') {
            Some(name) => picked.get(name) == Some(&node),
            None => written == node,
        };
        let cast = &self.script.casts[situation];
        let part_of = |node: &String| {
            let is_node = |written: &String| stands_for(written, node);
            match cast.outside.iter().position(is_node) {
                Some(place) => Part::Outside(place),
                None if Some(node) == self.script.nodes.last() => Part::Canary,
                None if cast.leader.as_ref().is_some_and(is_node) => Part::Leader,
                None if cast.subject.as_ref().is_some_and(is_node) => Part::Subject,
                None => Part::OtherMember,
            }
        };
        let mut nodes = self.script.nodes.clone();
        nodes.order_by_key(part_of);
        nodes
    }
}
