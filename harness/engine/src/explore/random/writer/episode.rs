//! Writes an episode. Each round is one phase, whose faults are armed before its request and healed after it.

use harness_core::operation::ClusterChange;
use harness_workloads::scenario::ScenarioFile;

use super::{ROLE_CHANGE_DEADLINE, ScenarioWriter};
use crate::{
    explore::{
        random::{
            episode::{Episode, EpisodeFault, Round},
            request::{Request, RequestFamily},
        },
        vocabulary::{Vocabulary, is_write_error},
    },
    steps::{step, wait, with_any_outcome},
};

/// Time for the load's first writes, before the first round.
const WARM_UP_MS: u64 = 1000;
/// Time after a request and its faults, for work that the system does late.
pub const LINGER_MS: u64 = 1000;
/// How long a round without a request lasts.
const IDLE_MS: u64 = 3000;
/// The name of a request that runs in the background. An episode has at most one long fault.
const REQUEST_IN_LONG_FAULT: &str = "request";

impl Episode {
    /// The episode as a scenario, still without the conditions that say when it has failed. `None` if the vocabulary
    /// does not offer the episode.
    pub fn scenario(&self, vocabulary: &Vocabulary) -> Option<ScenarioFile> {
        let setting = vocabulary
            .setting(self)
            .filter(|_| vocabulary.offers(self))?;
        let others = self.other_members(setting.initial, &vocabulary.nodes);
        let mut writer = ScenarioWriter::new(vocabulary, setting.options.clone(), false);
        writer.file.title = self.describe(&vocabulary.nodes);
        writer.push(wait(WARM_UP_MS));
        for (index, round) in self.rounds.iter().enumerate() {
            let making = |change| round.change.procedure().filter(|it| it.has(change));
            // A recovery is for a cluster that has lost its quorum, so all other members are lost first.
            if making(ClusterChange::DropsOthers).is_some() {
                writer.push(step!(lose: others.join("+")));
            }
            writer.add_round(round, index + 1 == self.rounds.len())?;
            // After a fault, the run first has to finish this member's upgrade. It then does the others too.
            if let Some(upgrade) = making(ClusterChange::Release)
                && round.faults.is_empty()
            {
                for member in &others {
                    writer.push(with_any_outcome(upgrade.step(member.clone())));
                    writer.push(wait(LINGER_MS));
                }
            }
        }
        Some(writer.file)
    }

    /// The members at the start of the last round, without that round's subject.
    fn other_members(&self, initial: usize, nodes: &[String]) -> Vec<String> {
        let mut members: Vec<usize> = (0..initial).collect();
        for round in &self.rounds {
            members.retain(|node| Some(*node) != round.change.subject());
            if let Request::Join(node, _) = round.change {
                members.push(node);
            }
        }
        members.iter().map(|node| nodes[*node].clone()).collect()
    }
}

impl ScenarioWriter<'_> {
    fn add_round(&mut self, round: &Round, is_last: bool) -> Option<()> {
        let (request, nodes) = (&round.change, &self.vocabulary.nodes);
        self.push(step!(phase: request.describe(nodes)));
        for fault in &round.faults {
            let duration = format!("{}ms", fault.duration_ms);
            self.push(step!(fault: fault.text(request, nodes), duration: duration));
        }

        let (is_idle, has_faults) = (*request == Request::Idle, !round.faults.is_empty());
        // The request may wait for the end of a long fault, and the time of that fault is not to be spent twice.
        let is_in_background = !is_idle && round.faults.iter().any(EpisodeFault::is_long);
        // Later rounds rely on such a request, so the scenario stops if it is not `ok`.
        let must_succeed = !is_last && !has_faults && request.family() != RequestFamily::FailedJoin;
        let first_step = self.file.steps.len();
        self.add_request(request, ROLE_CHANGE_DEADLINE)?;
        for step in &mut self.file.steps[first_step..] {
            if is_in_background {
                (step.background, step.r#as) = (true, Some(REQUEST_IN_LONG_FAULT.to_owned()));
            }
            if must_succeed {
                step.expect = None;
            }
        }

        // The durations add up, because a second fault may wait for the recovery from the first.
        let faults_ms: u64 = round.faults.iter().map(|fault| fault.duration_ms).sum();
        self.push(wait(faults_ms + if is_idle { IDLE_MS } else { LINGER_MS }));
        if has_faults {
            self.push(step!(heal: "all"));
        }
        if is_in_background {
            self.push(step!(r#await: REQUEST_IN_LONG_FAULT));
        }
        for fault in round.faults.iter().filter(|it| is_write_error(&it.kind)) {
            self.push(wait(LINGER_MS));
            self.restart(fault.target);
        }
        Some(())
    }
}
