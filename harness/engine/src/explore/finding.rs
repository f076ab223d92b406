//! A failure that a run found. A new one is replayed on fresh clusters and shrunk, by the search of `harness shrink`.

use harness_core::rate::Rate;
use harness_report::signature::Signature;
use harness_run::{
    scenario::file::{Condition, ScenarioFile, Versions},
    shrink::{
        candidate::{Candidate, CandidateSpace, Dimension, Proposal},
        search::{Recurrence, SearchLimits, ShrinkSearch},
    },
};
use serde::{Deserialize, Serialize};

use super::{base::Case, trial::Trial, vocabulary::Vocabulary};

/// Lower than those of `harness shrink`, since all findings share a third of the budget.
const LIMITS: SearchLimits = SearchLimits {
    confidence: 0.6,
    max_tries: 3,
    confirmations: 2,
};
/// Among a candidate's operations, beside the numbers of its rounds.
const SETTING: &str = "setting";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    pub signature: Signature,
    pub is_known: bool,
    pub found_ms: u64,
    pub versions: String,
    #[serde(rename = "episode")]
    pub trial: Trial,
    pub tries: Vec<FindingTry>,
    /// Empty without a base.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cases: Vec<Case>,
}

/// Older files have it as a list, in this order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindingTry {
    dimension: Dimension,
    candidate: Candidate,
    outcome: Recurrence,
}

impl FindingTry {
    pub fn new(proposal: &Proposal, outcome: Recurrence) -> Self {
        Self {
            dimension: proposal.dimension,
            candidate: proposal.candidate.clone(),
            outcome,
        }
    }
}

pub struct Progress {
    /// The smallest trial that has failed so.
    pub smallest: Trial,
    pub rate: Rate,
    /// The next try; none once the search is finished.
    pub next: Option<(Proposal, Trial)>,
}

impl Finding {
    /// Whether the signature differs from this one's at most in its crash point. One defect often has many.
    pub fn covers(&self, other: &Signature) -> bool {
        let own = &self.signature;
        (&own.checker, &own.kind, &own.detail) == (&other.checker, &other.kind, &other.detail)
    }

    pub fn file(&self) -> String {
        format!(
            "finding-{}.yaml",
            harness_report::text::slug(&self.signature.id)
        )
    }

    /// `None` if it keeps a fault without its round.
    fn trial_of(&self, candidate: &Candidate) -> Option<Trial> {
        let has = |name: String| candidate.operations.contains(&name);
        let kept = |index| u32::try_from(index).is_ok_and(|it| candidate.faults.contains(&it));
        let mut episode = match &self.trial {
            Trial::Episode(episode) => episode.with_faults(kept),
            Trial::Play(play) => {
                let (mut play, mut indices) = (play.clone(), 0..);
                play.moves.retain(|_| indices.next().is_some_and(kept));
                play.variations.retain(|label| has(label.clone()));
                return (!play.moves.is_empty()).then_some(Trial::Play(play));
            }
        };
        for at in (0..episode.rounds.len()).rev() {
            if !has(at.to_string()) && !episode.rounds.remove(at).faults.is_empty() {
                return None;
            }
        }
        if !has(SETTING.to_owned()) {
            episode.setting.clear();
        }
        Some(Trial::Episode(episode))
    }

    pub fn progress(&self, vocabulary: &Vocabulary) -> Progress {
        // The last fault and the last round are the most suspect.
        let (count, operations) = match &self.trial {
            Trial::Episode(episode) => {
                let rounds = (0..episode.rounds.len()).rev().map(|at| at.to_string());
                let setting = Some(SETTING.to_owned()).filter(|_| !episode.setting.is_empty());
                (episode.faults().count(), rounds.chain(setting).collect())
            }
            Trial::Play(play) => (play.moves.len(), play.variations.clone()),
        };
        let faults = Vec::from_iter((0..).take(count).map(|id| (id, 0)));
        let offered = |candidate: &Candidate| {
            self.trial_of(candidate)
                .filter(|trial| trial.scenario(vocabulary).is_some())
        };
        let is_runnable = |candidate: &Candidate| offered(candidate).is_some();
        let space = CandidateSpace {
            original: Candidate {
                faults: faults.iter().map(|(id, _)| *id).collect(),
                operations: operations.iter().cloned().collect(),
                clients: 1,
                nodes: 1,
                time_limit_s: 1,
            },
            faults: faults.into_iter().rev().collect(),
            operations,
            is_runnable: &is_runnable,
        };
        let mut search = ShrinkSearch::new(space, LIMITS);
        for done in &self.tries {
            search.record(done.dimension, &done.candidate, done.outcome);
        }
        let smallest = search.best().and_then(offered);
        let next = search.next(&[]);
        Progress {
            smallest: smallest.unwrap_or_else(|| self.trial.clone()),
            rate: self
                .comparison()
                .map_or(search.rate(), |found| found.change),
            next: next.and_then(|it| offered(&it.candidate).map(|episode| (it, episode))),
        }
    }

    /// Whether it was found in this trial too, and its search would make this try next.
    pub fn shares_try(&self, trial: &Trial, tried: &Proposal, vocabulary: &Vocabulary) -> bool {
        let is_same = |(next, _): (Proposal, Trial)| {
            (next.dimension, &next.candidate) == (tried.dimension, &tried.candidate)
        };
        !self.is_known
            && self.trial == *trial
            && self.progress(vocabulary).next.is_some_and(is_same)
    }

    pub fn scenario(&self, vocabulary: &Vocabulary, progress: &Progress) -> Option<ScenarioFile> {
        let steps = progress.smallest.scenario(vocabulary)?;
        let rate = match progress.rate.tries {
            0 => "It has not been replayed.".to_owned(),
            _ => format!(
                "Replays on fresh clusters reproduced it in {}.",
                progress.rate
            ),
        };
        Some(ScenarioFile {
            title: self.signature.words.clone(),
            summary: format!("Found by harness explore: {}. {rate}", steps.title),
            versions: Versions {
                affected: self.versions.clone(),
                ..Versions::default()
            },
            reproduced: vec![Condition::of_signature(&self.signature)],
            ..steps
        })
    }
}
