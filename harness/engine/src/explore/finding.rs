//! A failure that a run of the search has found, and how it is shrunk.
//!
//! A new finding is replayed on fresh clusters and shrunk by the search of `harness shrink`. That search leaves out
//! numbered faults and named operations, so the parts of a trial are handed to it in those two forms:
//!
//! | trial | numbered, as faults | named, as operations |
//! | --- | --- | --- |
//! | episode | its faults | its rounds, by their index, and its setting |
//! | play | its moves | its variations, by their label |
//!
//! Only the tries are stored. The state of the shrinking is computed from them whenever it is needed.

use harness_core::{rate::Rate, verdict::Verdict};
use harness_report::signature::Signature;
use harness_run::shrink::{
    candidate::{Candidate, CandidateSpace, Dimension, Proposal},
    search::{Recurrence, SearchLimits, ShrinkSearch},
};
use harness_workloads::scenario::{Condition, ScenarioFile, Versions};
use serde::{Deserialize, Serialize};

use super::{
    base::{Case, unknown},
    random::{
        episode::{Episode, PLAIN_SETTING},
        play::Play,
    },
    trial::Trial,
    vocabulary::Vocabulary,
};

/// These limits are lower than those of `harness shrink`, because all findings share a third of the budget.
const LIMITS: SearchLimits = SearchLimits {
    confidence: 0.6,
    max_tries: 3,
    confirmations: 2,
};
/// The name of an episode's setting among the operations of a candidate.
const SETTING: &str = "setting";
/// The search can leave out a whole lane of faults at once. All numbered parts of a trial count as one lane.
const ONLY_LANE: u32 = 0;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SearchFinding {
    pub signature: Signature,
    /// Whether the failure is a known defect.
    pub is_known: bool,
    /// The time since the start of the exploration.
    pub found_ms: u64,
    /// The versions of the software that failed.
    pub versions: String,
    #[serde(rename = "episode")]
    pub trial: Trial,
    /// The tries that replayed or shrank the trial.
    pub tries: Vec<FindingTry>,
    /// The runs that are compared with the base. Empty without a base.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cases: Vec<Case>,
}

/// Older files store this struct as a list, so the order of its fields must stay.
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

/// How far the shrinking of a finding has come.
pub struct Progress {
    /// The smallest trial that has shown the failure.
    pub smallest: Trial,
    /// How often tries of that trial have shown the failure.
    pub rate: Rate,
    /// The next try, or `None` once the shrinking is finished.
    pub next: Option<(Proposal, Trial)>,
}

impl SearchFinding {
    /// Whether `other` differs from the finding's signature at most in its crash point. One defect often shows at
    /// many crash points.
    pub fn covers(&self, other: &Signature) -> bool {
        let own = &self.signature;
        own.checker == other.checker && own.kind == other.kind && own.has_like_detail(other)
    }

    /// With a base, whether the change introduced the failure. Without a base, whether it is not a known defect.
    pub fn is_new(&self) -> bool {
        if self.cases.is_empty() {
            !self.is_known
        } else {
            self.is_introduced()
        }
    }

    /// The name of the finding's scenario in the exploration's folder.
    pub fn file(&self) -> String {
        format!(
            "finding-{}.yaml",
            harness_report::text::slug(&self.signature.id)
        )
    }

    pub fn progress(&self, vocabulary: &Vocabulary) -> Progress {
        let runnable_trial = |candidate: &Candidate| {
            let trial = reduced_trial(&self.trial, candidate)?;
            trial.scenario(vocabulary).is_some().then_some(trial)
        };
        let is_runnable = |candidate: &Candidate| runnable_trial(candidate).is_some();
        let mut search = ShrinkSearch::new(space_of(&self.trial, &is_runnable), LIMITS);
        for done in &self.tries {
            search.record(done.dimension, &done.candidate, done.outcome);
        }
        let smallest = search.best().and_then(runnable_trial);
        let next = search.next(&[]).and_then(|proposal| {
            let trial = runnable_trial(&proposal.candidate)?;
            Some((proposal, trial))
        });
        Progress {
            smallest: smallest.unwrap_or_else(|| self.trial.clone()),
            rate: match self.comparison() {
                Some(comparison) => comparison.change,
                None => search.rate(),
            },
            next,
        }
    }

    /// Whether a try that another finding made of `trial` counts for this finding too. It does if this finding has
    /// the same trial, and would have made the same try next.
    pub fn shares_try(&self, trial: &Trial, tried: &Proposal, vocabulary: &Vocabulary) -> bool {
        if self.is_known || self.trial != *trial {
            return false;
        }
        self.progress(vocabulary).next.is_some_and(|(next, _)| {
            next.dimension == tried.dimension && next.candidate == tried.candidate
        })
    }

    /// Completes the scenario of the smallest trial, so that `harness scenario` can say whether the failure recurs.
    pub fn scenario(&self, smallest: ScenarioFile, rate: Rate) -> ScenarioFile {
        let replays = match rate.tries {
            0 => "It has not been replayed.".to_owned(),
            _ => format!("Replays on fresh clusters reproduced it in {rate}."),
        };
        // A difference from the base has a condition already, since no run has its signature.
        let mut reproduced = smallest.reproduced.clone();
        if unknown::is_unknown(&self.signature) {
            reproduced = vec![Condition {
                verdict: Some(Verdict::Unknown.as_str().to_owned()),
                ..Condition::default()
            }];
        } else if reproduced.is_empty() {
            reproduced.push(Condition::of_signature(&self.signature));
        }
        ScenarioFile {
            title: self.signature.words.clone(),
            summary: format!("Found by harness explore: {}. {replays}", smallest.title),
            versions: Versions {
                affected: self.versions.clone(),
                ..Versions::default()
            },
            reproduced,
            ..smallest
        }
    }
}

/// The parts of the trial that shrinking may leave out. The last fault and the last round are the most suspect.
fn space_of<'a>(trial: &Trial, is_runnable: &'a dyn Fn(&Candidate) -> bool) -> CandidateSpace<'a> {
    let (numbered_parts, named_parts) = match trial {
        Trial::Episode(episode) => {
            let rounds = (0..episode.rounds.len()).rev();
            let mut names: Vec<String> = rounds.map(|index| index.to_string()).collect();
            if !episode.has_plain_setting() {
                names.push(SETTING.to_owned());
            }
            (episode.faults().count(), names)
        }
        Trial::Play(play) => (play.moves.len(), play.variations.clone()),
        // These are short from the start, and are only replayed.
        Trial::Walk(_) | Trial::Interrupted(_) => (0, Vec::new()),
        // Trials are edited only with a base, and then nothing is shrunk.
        Trial::Edited(_) => (0, Vec::new()),
    };
    let numbers: Vec<u32> = (0..).take(numbered_parts).collect();
    CandidateSpace {
        original: Candidate {
            faults: numbers.iter().copied().collect(),
            operations: named_parts.iter().cloned().collect(),
            // The search cannot go below 1, so it leaves these three alone.
            clients: 1,
            nodes: 1,
            time_limit_s: 1,
        },
        faults: numbers
            .iter()
            .rev()
            .map(|number| (*number, ONLY_LANE))
            .collect(),
        operations: named_parts,
        is_runnable,
    }
}

/// The trial with only the parts that the candidate keeps. `None` if those parts do not make a trial.
fn reduced_trial(trial: &Trial, candidate: &Candidate) -> Option<Trial> {
    match trial {
        Trial::Episode(episode) => reduced_episode(episode, candidate).map(Trial::Episode),
        Trial::Play(play) => reduced_play(play, candidate).map(Trial::Play),
        Trial::Walk(_) | Trial::Interrupted(_) | Trial::Edited(_) => Some(trial.clone()),
    }
}

/// `None` if the candidate keeps a fault but not the round of that fault.
fn reduced_episode(original: &Episode, candidate: &Candidate) -> Option<Episode> {
    let mut episode = original.with_faults(|position| keeps_number(candidate, position));
    let mut rounds = Vec::new();
    for (index, round) in episode.rounds.into_iter().enumerate() {
        if keeps_name(candidate, &index.to_string()) {
            rounds.push(round);
        } else if !round.faults.is_empty() {
            return None;
        }
    }
    episode.rounds = rounds;
    if !keeps_name(candidate, SETTING) {
        episode.setting = PLAIN_SETTING.to_owned();
    }
    Some(episode)
}

/// `None` if the candidate keeps no move.
fn reduced_play(original: &Play, candidate: &Candidate) -> Option<Play> {
    let mut play = original.clone();
    play.variations.retain(|label| keeps_name(candidate, label));
    play.moves = original
        .moves
        .iter()
        .enumerate()
        .filter(|(position, _)| keeps_number(candidate, *position))
        .map(|(_, kept)| kept.clone())
        .collect();
    (!play.moves.is_empty()).then_some(play)
}

fn keeps_number(candidate: &Candidate, position: usize) -> bool {
    u32::try_from(position).is_ok_and(|number| candidate.faults.contains(&number))
}

fn keeps_name(candidate: &Candidate, name: &str) -> bool {
    candidate.operations.iter().any(|kept| kept == name)
}
