//! The kinds of runs of an exploration, and how they share the labs' time.

use std::collections::BTreeMap;

use harness_report::campaign::exploration::{RunKind, Spending};
use harness_run::scenario::file::ScenarioFile;
use serde::{Deserialize, Serialize};

use super::{episode::Episode, play::Play, vocabulary::Vocabulary};

/// Assumed for a run until one of its kind has ended.
const USUAL_MS: u64 = 30_000;

/// Charged for a run at least, so that a kind whose runs fail at once does not get every turn.
const SHORTEST_MS: u64 = 10_000;

/// What one run does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Trial {
    Episode(Episode),
    Play(Play),
}

impl Trial {
    pub fn kind(&self) -> RunKind {
        match self {
            Self::Episode(_) => RunKind::Episodes,
            Self::Play(play) if play.has_lanes() => RunKind::Lanes,
            Self::Play(_) => RunKind::Plays,
        }
    }

    /// Without conditions; its title describes the trial. `None` if it cannot run here.
    pub fn scenario(&self, vocabulary: &Vocabulary) -> Option<ScenarioFile> {
        match self {
            Self::Episode(episode) => vocabulary.scenario(episode),
            Self::Play(play) => play.scenario(vocabulary),
        }
    }
}

/// Among `wanted`, or else all kinds, the one that is furthest behind its share.
pub fn next_kind(
    vocabulary: &Vocabulary,
    wanted: &[RunKind],
    spent: &BTreeMap<RunKind, Spending>,
    running: &[RunKind],
) -> RunKind {
    // A system that reverts failed joins has much code of its own for changes, and episodes aim at that.
    let (episodes, plays) = if vocabulary.join_failures.is_empty() {
        (25, 60)
    } else {
        (65, 20)
    };
    let shares = [
        (RunKind::Episodes, episodes),
        (RunKind::Plays, plays),
        (RunKind::Lanes, 15),
    ];
    let progress = |(kind, percent): &(RunKind, u64)| {
        let own = spent.get(kind).copied().unwrap_or_default();
        let usual_ms = own.spent_ms.checked_div(own.runs).unwrap_or(USUAL_MS);
        let count = running.iter().filter(|other| *other == kind).count() as u64;
        own.spent_ms
            .max(own.runs.saturating_mul(SHORTEST_MS))
            .saturating_add(usual_ms.saturating_mul(count))
            / percent
    };
    let shares = shares
        .into_iter()
        .filter(|(kind, _)| wanted.is_empty() || wanted.contains(kind));
    shares
        .min_by_key(progress)
        .map_or(RunKind::Episodes, |(kind, _)| kind)
}
