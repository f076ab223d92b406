//! The first episodes of a search. They try each change and each setting once, and so show which points there are.
//!
//! A situation of the survey can show the same points as one of these episodes. That episode is then not run.

use std::collections::BTreeMap;

use harness_core::order::OrderBy;

use super::{EpisodeSetting, KILL, LONGEST_FAULT_MS, Vocabulary};
use crate::explore::random::{
    episode::{Cue, Episode, EpisodeFault, FIRST_LEADER, Victim},
    request::{Request, RequestFamily},
};

/// A procedure on the members is slow, and rare in use. So it counts as this many turns of its group.
const TURNS_OF_PROCEDURE: usize = 4;

/// The groups of episodes that take turns.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum EpisodeGroup {
    /// The episodes of the plain setting whose first change is of this family.
    Plain(RequestFamily),
    OtherSettings,
}

impl Vocabulary {
    /// The first episodes, in the order in which they run.
    pub fn first_episodes(&self) -> Vec<Episode> {
        let mut episodes = self.episodes_of_plain_setting();
        episodes.extend(self.episodes_of_other_settings());
        if !self.has_changes {
            episodes.extend(self.episodes_of_recoveries());
        }
        if self.offer.has_holdings && self.given_change.is_none() {
            // A search without holdings tries the changes of members. Here they are left to the draws.
            episodes.retain(|episode| {
                let change = &episode.rounds[0].change;
                *change == Request::Idle || change.is_on_holdings()
            });
        }
        episodes.retain(|episode| self.offers(episode));
        interleaved(episodes)
    }

    /// Each change once, and the repairs after a dead member and after a failed join.
    fn episodes_of_plain_setting(&self) -> Vec<Episode> {
        let joiner = self.initial_members();
        let follower = joiner - 1;
        let join = |node| Request::Join(node, None);
        let removal = Episode::plain(Request::Remove(follower));
        let mut removal_of_dead = removal.clone().then(Request::ForceRemove(follower));
        let kill = longest_fault(KILL.to_owned(), Victim::Node(follower));
        removal_of_dead.rounds[0].faults.push(kill);

        let mut episodes = vec![
            Episode::plain(Request::Idle),
            Episode::plain(Request::Remove(FIRST_LEADER)),
            removal_of_dead.clone(),
            removal.then(join(follower)),
        ];
        let each_change = self.changes_of(joiner).chain(self.changes_of(follower));
        episodes.extend(each_change.map(Episode::plain));
        episodes.push(removal_of_dead.then(join(follower)));
        if let Some(failed_join) = self.failed_joins_of(joiner).next() {
            let repaired = Episode::plain(failed_join).then(Request::ForceRemove(joiner));
            episodes.push(repaired.then(join(joiner)));
        }
        episodes
    }

    /// The first change of every other setting, then the second change of every such setting, and so on.
    fn episodes_of_other_settings(&self) -> Vec<Episode> {
        let Some((plain, others)) = self.settings.split_first() else {
            return Vec::new();
        };
        let mut numbered = Vec::new();
        for setting in others {
            let changes = self.changes_to_try(setting, plain).into_iter();
            let episodes = changes.map(|change| Episode::of(&setting.label, change));
            numbered.extend(episodes.enumerate());
        }
        in_order_of_numbers(numbered)
    }

    /// A join, each failed join, and a removal of the leader.
    fn changes_to_try(&self, setting: &EpisodeSetting, plain: &EpisodeSetting) -> Vec<Request> {
        let joiner = setting.initial;
        let mut changes = vec![Request::Join(joiner, None)];
        // A setting with other faults has the data layer. That does not change what the system does, so the join
        // is enough to show the file operations.
        if setting.faults == plain.faults {
            changes.extend(self.failed_joins_of(joiner));
            changes.push(Request::Remove(FIRST_LEADER));
        }
        changes
    }

    /// Each kind of fault once, on the leader. With fixed members, only the recovery from a fault has new points.
    fn episodes_of_recoveries(&self) -> impl Iterator<Item = Episode> {
        self.faults().into_iter().filter_map(|kind| {
            let setting = self.settings.iter().find(|setting| setting.has(&kind))?;
            let given = self.given_faults.first_fixed(&kind);
            let target = given.unwrap_or(Victim::Node(FIRST_LEADER));
            let mut episode = Episode::of(&setting.label, Request::Idle);
            episode.rounds[0].faults.push(longest_fault(kind, target));
            Some(episode)
        })
    }
}

/// A fault that begins before the change of its round.
fn longest_fault(kind: String, target: Victim) -> EpisodeFault {
    EpisodeFault {
        kind,
        target,
        cue: Cue::Before,
        duration_ms: LONGEST_FAULT_MS,
    }
}

/// Lets the groups take turns, so that even a short search has seen some episodes of each group.
fn interleaved(episodes: Vec<Episode>) -> Vec<Episode> {
    let mut turns_taken: BTreeMap<EpisodeGroup, usize> = BTreeMap::new();
    let mut numbered = Vec::new();
    for episode in episodes {
        let first_change = &episode.rounds[0].change;
        let group = if episode.has_plain_setting() {
            EpisodeGroup::Plain(first_change.family())
        } else {
            EpisodeGroup::OtherSettings
        };
        let turn = turns_taken.entry(group).or_default();
        *turn += match first_change {
            Request::Procedure(..) if !first_change.is_on_holdings() => TURNS_OF_PROCEDURE,
            _ => 1,
        };
        numbered.push((*turn, episode));
    }
    in_order_of_numbers(numbered)
}

/// Episodes with the same number keep their order.
fn in_order_of_numbers(mut numbered: Vec<(usize, Episode)>) -> Vec<Episode> {
    numbered.order_by_key(|(number, _)| *number);
    numbered.into_iter().map(|(_, episode)| episode).collect()
}
