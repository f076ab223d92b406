//! The three kinds of runs of an exploration, and how they share the labs' time.

use std::collections::BTreeMap;

use harness_core::campaign::exploration::{RunKind, Spending};
use harness_workloads::scenario::ScenarioFile;
use serde::{Deserialize, Serialize};

pub mod edit;

use self::edit::EditedTrial;
use super::{
    random::{episode::Episode, play::Play},
    survey::{InterruptedCheck, Walk},
    vocabulary::Vocabulary,
};

/// The percent of the labs' time that each kind of run gets. Most goes to plays, which aim at the consensus protocol.
const USUAL_SHARES: [(RunKind, u64); 3] = [
    (RunKind::Episodes, 25),
    (RunKind::Plays, 60),
    (RunKind::Lanes, 15),
];
/// A system that reverts failed joins has much code of its own for changes. Episodes aim at that code, so they get most.
const SHARES_WITH_REVERTS: [(RunKind, u64); 3] = [
    (RunKind::Episodes, 65),
    (RunKind::Plays, 20),
    (RunKind::Lanes, 15),
];
/// In a search with holdings, the runs of lanes have the workload `instances`, which makes most kinds of requests.
/// Plays are about raft alone, so they run only if they are asked for.
const SHARES_WITH_HOLDINGS: [(RunKind, u64); 3] = [
    (RunKind::Lanes, 50),
    (RunKind::Episodes, 50),
    (RunKind::Plays, 0),
];
/// In a product that stores its data itself, most code is about that data, which only the loads of lanes reach.
const SHARES_WITH_DATA: [(RunKind, u64); 3] = [
    (RunKind::Lanes, 70),
    (RunKind::Plays, 15),
    (RunKind::Episodes, 15),
];
/// How many of a kind's last runs decide whether it still brings something new.
const RECENT_RUNS: usize = 8;

/// The time that a run is assumed to take, until a run of its kind has ended.
pub const ASSUMED_RUN_MS: u64 = 30_000;
/// Each run is charged at least this time, so that a kind whose runs fail at once does not get every turn.
const MIN_CHARGE_MS: u64 = 10_000;

/// What one run of the search does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Trial {
    Episode(Episode),
    /// A play, or a run of lanes.
    Play(Play),
    /// Situations of the survey.
    Walk(Walk),
    Interrupted(InterruptedCheck),
    Edited(Box<EditedTrial>),
}

impl Trial {
    pub fn kind(&self) -> RunKind {
        match self {
            Self::Episode(_) | Self::Interrupted(_) => RunKind::Episodes,
            Self::Play(play) if play.has_lanes() => RunKind::Lanes,
            Self::Play(_) => RunKind::Plays,
            Self::Walk(_) => RunKind::Survey,
            Self::Edited(edited) => edited.original.kind(),
        }
    }

    pub fn as_episode(&self) -> Option<&Episode> {
        match self {
            Self::Episode(episode) => Some(episode),
            _ => None,
        }
    }

    pub fn as_walk(&self) -> Option<&Walk> {
        match self {
            Self::Walk(walk) => Some(walk),
            _ => None,
        }
    }

    /// The trial as a scenario whose title describes it, still without the conditions that say when it has failed.
    /// `None` if the trial cannot run on this system and lab.
    pub fn scenario(&self, vocabulary: &Vocabulary) -> Option<ScenarioFile> {
        match self {
            Self::Episode(episode) => episode.scenario(vocabulary),
            Self::Play(play) => play.scenario(vocabulary),
            Self::Walk(walk) => walk.scenario(vocabulary),
            Self::Interrupted(check) => check.scenario(vocabulary),
            Self::Edited(edited) => edited.scenario(vocabulary),
        }
    }
}

/// For the last runs of each kind, whether they reached a new function or showed a new signature.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecentNews(BTreeMap<RunKind, Vec<bool>>);

impl RecentNews {
    pub fn add(&mut self, kind: RunKind, is_news: bool) {
        let recent = self.0.entry(kind).or_default();
        recent.insert(0, is_news);
        recent.truncate(RECENT_RUNS);
    }

    /// The share of a kind doubles if all its last runs have brought something new.
    fn raise(&self, kind: RunKind, percent: u64) -> u64 {
        let news = self.0.get(&kind).into_iter().flatten().filter(|it| **it);
        percent + percent * news.count() as u64 / RECENT_RUNS as u64
    }
}

/// The kind that is furthest behind its share of the time. If `wanted` names some kinds, only they are considered.
pub fn next_kind(
    vocabulary: &Vocabulary,
    wanted: &[RunKind],
    spent: &BTreeMap<RunKind, Spending>,
    news: &RecentNews,
    running: &[RunKind],
) -> RunKind {
    let shares = if vocabulary.offer.has_holdings {
        SHARES_WITH_HOLDINGS
    } else if vocabulary.data.is_wanted {
        SHARES_WITH_DATA
    } else if vocabulary.join_failures.is_empty() {
        USUAL_SHARES
    } else {
        SHARES_WITH_REVERTS
    };
    let furthest_behind = shares
        .into_iter()
        .filter(|(kind, percent)| (wanted.is_empty() && *percent > 0) || wanted.contains(kind))
        .min_by_key(|(kind, percent)| {
            let ended = spent.get(kind).copied().unwrap_or_default();
            let running_count = running.iter().filter(|other| *other == kind).count();
            charged_ms(ended, running_count as u64) / news.raise(*kind, *percent).max(1)
        });
    furthest_behind.map_or(RunKind::Episodes, |(kind, _)| kind)
}

/// The time that counts against a kind's share: that of its ended runs, and an estimate for each running one.
fn charged_ms(ended: Spending, running_count: u64) -> u64 {
    let mean_ms = ended.spent_ms.checked_div(ended.runs);
    let running_ms = mean_ms
        .unwrap_or(ASSUMED_RUN_MS)
        .saturating_mul(running_count);
    let ended_ms = ended.spent_ms.max(ended.runs.saturating_mul(MIN_CHARGE_MS));
    ended_ms.saturating_add(running_ms)
}
