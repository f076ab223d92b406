//! Draws the next episode: at random, or as a variation of a kept episode, which is one that reached something new.
//!
//! Both ways use the same changes, faults and triggers. But only a variation knows which points its episode will pass.
//! So only a variation can put a fault into the revert or the recovery that an earlier fault causes.
//!
//! A `try_` function returns `None` if its draws lead to nothing usable, and the caller then draws again. The order of
//! the draws decides which episode a seed gives.

use std::{collections::BTreeMap, ops::RangeInclusive};

use rand::{Rng, seq::IndexedRandom as _};

mod special;

pub(super) use self::special::weight_of_write_error;
use super::{
    episode::{Cue, Episode, EpisodeFault, MAX_FAULTS, MAX_ROUNDS, Victim},
    feedback::Point,
    knowledge::{KeptEpisode, Knowledge},
    weights::{Weights, draw_weighted},
};
use crate::explore::{
    random::request::{Request, RequestFamily},
    vocabulary::{
        DURATIONS_MS, MAX_DELAY_MS, Vocabulary, is_write_error, split_process, with_process,
    },
};

/// After this many unusable draws in a row, the drawing falls back to a simpler kind of episode.
const MAX_ATTEMPTS: usize = 200;

/// The size of a random episode. It stays below the limits, so that a variation can add a round and a fault.
const RANDOM_ROUNDS: RangeInclusive<usize> = 1..=MAX_ROUNDS - 1;
const RANDOM_FAULTS: RangeInclusive<usize> = 1..=MAX_FAULTS - 1;
/// Most random episodes keep the plain setting, which users run, and which can start from a saved cluster.
const CHANCE_TO_DRAW_SETTING: f64 = 0.3;
/// Most faults of a random episode wait for a known point, because a time seldom falls between two given steps.
const CHANCE_OF_POINT: f64 = 0.7;
/// The chance that a fault takes the first of the offered kinds without a draw among all of them. By default that is
/// `kill`, the plainest way to interrupt a change.
const CHANCE_OF_FIRST_KIND: f64 = 0.5;

/// How the next episode differs from the kept episode that it is made from.
#[derive(Clone, Copy)]
enum EpisodeMutation {
    FaultAtRarePoint,
    TimedFault,
    FurtherRound,
    OtherKindOfFault,
    OtherSetting,
    /// No kept episode is used: the next episode is a random one.
    StartAnew,
}

/// In percent. A fault at a rare point is the only mutation that uses what the kept episode has shown, so it gets the
/// most turns. The other mutations lead to new points.
const MUTATION_WEIGHTS: &Weights<EpisodeMutation> = &[
    (EpisodeMutation::FaultAtRarePoint, 65),
    (EpisodeMutation::TimedFault, 13),
    (EpisodeMutation::FurtherRound, 8),
    (EpisodeMutation::OtherKindOfFault, 6),
    (EpisodeMutation::OtherSetting, 4),
    (EpisodeMutation::StartAnew, 4),
];

/// The shares of the variations that go to kept episodes with no fault, and with one, two and three faults. Most kept
/// episodes have several faults, so equal shares would leave many first faults untried.
const SHARES_BY_FAULT_COUNT: [f64; MAX_FAULTS + 1] = [0.55, 0.3, 0.12, 0.03];

/// The share of the variations that go to kept episodes whose last change is of this family. Joins are the most
/// common change in use, and procedures are slow and rare.
fn share_of_family(family: RequestFamily) -> f64 {
    match family {
        RequestFamily::Join => 0.35,
        RequestFamily::FailedJoin | RequestFamily::Removal => 0.25,
        RequestFamily::Other => 0.15,
    }
}

/// The same for the requests about instances, which only a search with holdings has. They are what that search is for,
/// so they get more than all families together.
const SHARE_OF_HOLDINGS: f64 = 1.5;

/// An episode's number of faults, the family of its last change, and whether that change is about instances.
type EpisodeClass = (usize, RequestFamily, bool);

/// The best point is chosen among this many random points. Rare points usually win, yet every point has a chance.
const POINTS_COMPARED: usize = 6;

/// The order in which points get a fault: the lowest rank first. An earlier field outweighs all later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PointRank {
    /// A point that an idle cluster passes too has little to do with the change.
    is_routine: bool,
    /// A point that has had few faults has the most left to show.
    times_tried: u32,
    /// A point that few episodes pass is likely to be in code that seldom runs, such as a revert.
    times_seen: u32,
}

/// The target of a fault that waits for a time, before nodes are chosen.
#[derive(Clone, Copy)]
enum TimedAim {
    /// The node that joins or is removed.
    Subject,
    Leader,
    AnyNode,
    Majority,
    All,
    MuteNode,
    DeafNode,
}

/// The subject and the leader do the work of a change, so they get half of the timed faults.
const TIMED_AIM_WEIGHTS: &Weights<TimedAim> = &[
    (TimedAim::Subject, 3),
    (TimedAim::Leader, 2),
    (TimedAim::AnyNode, 1),
    (TimedAim::Majority, 1),
    (TimedAim::All, 1),
    (TimedAim::MuteNode, 1),
    (TimedAim::DeafNode, 1),
];

#[derive(Clone, Copy)]
enum TimeInChange {
    Before,
    After,
    During,
}

/// Most timed faults come during the change, since there are many different delays to try.
const TIME_WEIGHTS: &Weights<TimeInChange> = &[
    (TimeInChange::Before, 1),
    (TimeInChange::After, 1),
    (TimeInChange::During, 3),
];

/// The state of drawing one episode.
pub struct Drawing<'a, R> {
    pub vocabulary: &'a Vocabulary,
    /// The drawing counts here how often an episode was varied, and how often a point was tried.
    pub knowledge: &'a mut Knowledge,
    pub rng: R,
}

impl<R: Rng> Drawing<'_, R> {
    /// Draws an episode that the vocabulary offers. It may use known points, but no kept episode.
    pub fn random(&mut self) -> Episode {
        self.special().unwrap_or_else(|| self.ordinary_random())
    }

    fn ordinary_random(&mut self) -> Episode {
        let drawn = (0..MAX_ATTEMPTS).find_map(|_| self.try_random());
        drawn.unwrap_or_else(|| Episode::plain(Request::Idle))
    }

    /// Draws an episode that the vocabulary offers, usually by varying a kept episode.
    pub fn guided(&mut self) -> Episode {
        if let Some(episode) = self.special() {
            return episode;
        }
        for _ in 0..MAX_ATTEMPTS {
            let varied = match draw_weighted(MUTATION_WEIGHTS, &mut self.rng) {
                EpisodeMutation::FaultAtRarePoint => self.try_fault_at_rare_point(),
                EpisodeMutation::TimedFault => self.try_variation(Self::try_add_timed_fault),
                EpisodeMutation::FurtherRound => self.try_variation(Self::try_add_round),
                EpisodeMutation::OtherKindOfFault => {
                    self.try_variation(Self::try_change_last_fault)
                }
                EpisodeMutation::OtherSetting => self.try_variation(Self::try_change_setting),
                EpisodeMutation::StartAnew => break,
            };
            if let Some(VariedEpisode { episode, parent }) = varied
                && self.vocabulary.offers(&episode)
                && !self.knowledge.has_kept(&episode)
            {
                let parent = &mut self.knowledge.kept[parent];
                parent.variations = parent.variations.saturating_add(1);
                return episode;
            }
        }
        self.ordinary_random()
    }

    fn try_random(&mut self) -> Option<Episode> {
        let mut episode = Episode::default();
        if self.rng.random_bool(CHANCE_TO_DRAW_SETTING) {
            episode = self.try_change_setting(episode)?;
        }
        for _ in 0..self.rng.random_range(RANDOM_ROUNDS) {
            episode = self.try_add_round(episode)?;
        }
        for _ in 0..self.rng.random_range(RANDOM_FAULTS) {
            let round = self.rng.random_range(0..episode.rounds.len());
            let change = &episode.rounds[round].change;
            let fault = match self.draw_known_point(change) {
                Some(point) if self.rng.random_bool(CHANCE_OF_POINT) => {
                    self.try_fault_at(&episode, &point)?
                }
                _ => self.try_timed_fault(&episode, change)?,
            };
            episode.rounds[round].faults.push(fault);
        }
        self.vocabulary.offers(&episode).then_some(episode)
    }

    /// Draws a point that this change has led to in earlier episodes, and that an idle cluster does not pass.
    fn draw_known_point(&mut self, change: &Request) -> Option<Point> {
        let points: Vec<&Point> = self
            .knowledge
            .points
            .iter()
            .filter(|(_, record)| record.changes.contains(change))
            .map(|(point, _)| point)
            .filter(|point| !self.knowledge.is_routine(point))
            .collect();
        points.choose(&mut self.rng).copied().cloned()
    }

    /// Draws the index of the kept episode to vary. It first draws a class, which is a number of faults and a family
    /// of changes, so that the share of a class does not depend on how many kept episodes it has.
    fn draw_parent(&mut self) -> Option<usize> {
        let mut classes: BTreeMap<EpisodeClass, Vec<(usize, &KeptEpisode)>> = BTreeMap::new();
        for (index, kept) in self.knowledge.kept.iter().enumerate() {
            let fault_count = kept.episode.faults().count().min(MAX_FAULTS);
            let change = &kept.episode.rounds.last()?.change;
            let class = (fault_count, change.family(), change.is_on_holdings());
            classes.entry(class).or_default().push((index, kept));
        }
        let classes: Vec<_> = classes.into_iter().collect();
        let (_, class) = classes
            .choose_weighted(&mut self.rng, |(class, _)| {
                let (fault_count, family, is_on_holdings) = *class;
                let share = match is_on_holdings {
                    true => SHARE_OF_HOLDINGS,
                    false => share_of_family(family),
                };
                SHARES_BY_FAULT_COUNT[fault_count] * share
            })
            .ok()?;
        let chosen = class.choose_weighted(&mut self.rng, |(_, kept)| kept.weight());
        chosen.ok().map(|(index, _)| *index)
    }

    /// Applies `mutate` to a copy of a kept episode.
    fn try_variation(
        &mut self,
        mutate: fn(&mut Self, Episode) -> Option<Episode>,
    ) -> Option<VariedEpisode> {
        let parent = self.draw_parent()?;
        let copy = self.knowledge.kept[parent].episode.clone();
        let episode = mutate(self, copy)?;
        Some(VariedEpisode { episode, parent })
    }

    /// Adds a fault to a kept episode, at one of the points that its run has passed.
    fn try_fault_at_rare_point(&mut self) -> Option<VariedEpisode> {
        let parent = self.draw_parent()?;
        let kept = &self.knowledge.kept[parent];
        let compared = kept.points.choose_multiple(&mut self.rng, POINTS_COMPARED);
        let (round, point) = compared.min_by_key(|(_, point)| self.rank(point))?.clone();
        let mut episode = kept.episode.clone();
        let fault = self.try_fault_at(&episode, &point)?;
        episode.rounds.get_mut(round)?.faults.push(fault);
        // The change of this round can now fail, and later rounds may rely on its success.
        if !self.vocabulary.offers(&episode) {
            episode.rounds.truncate(round + 1);
        }
        if self.vocabulary.offers(&episode)
            && let Some(record) = self.knowledge.points.get_mut(&point)
        {
            record.tried = record.tried.saturating_add(1);
        }
        Some(VariedEpisode { episode, parent })
    }

    fn rank(&self, point: &Point) -> PointRank {
        let record = self.knowledge.points.get(point);
        PointRank {
            is_routine: self.knowledge.is_routine(point),
            times_tried: record.map_or(0, |record| record.tried),
            times_seen: record.map_or(0, |record| record.seen),
        }
    }

    fn try_add_timed_fault(&mut self, mut episode: Episode) -> Option<Episode> {
        let fault = self.try_timed_fault(&episode, &episode.rounds.last()?.change)?;
        episode.rounds.last_mut()?.faults.push(fault);
        Some(episode)
    }

    /// Appends a change that the vocabulary offers at this place. Each family of changes is equally likely.
    fn try_add_round(&mut self, episode: Episode) -> Option<Episode> {
        let nodes = 0..self.vocabulary.nodes.len();
        let changes = nodes.flat_map(|node| self.vocabulary.changes_of(node));
        let mut families: BTreeMap<RequestFamily, Vec<Episode>> = BTreeMap::new();
        for change in changes.chain([Request::Idle]) {
            let longer = episode.clone().then(change.clone());
            if self.vocabulary.offers(&longer) {
                families.entry(change.family()).or_default().push(longer);
            }
        }
        let families: Vec<Vec<Episode>> = families.into_values().collect();
        let family = families.choose(&mut self.rng)?;
        family.choose(&mut self.rng).cloned()
    }

    /// Draws another kind and duration for the last fault. Its target and its cue stay.
    fn try_change_last_fault(&mut self, mut episode: Episode) -> Option<Episode> {
        let (round, last) = episode.faults().last()?;
        let (_, process) = split_process(&last.kind);
        let changed = self.try_fault(&episode, last.target, last.cue.clone(), process)?;
        *episode.rounds[round].faults.last_mut()? = changed;
        Some(episode)
    }

    fn try_change_setting(&mut self, episode: Episode) -> Option<Episode> {
        let setting = self.vocabulary.settings.choose(&mut self.rng)?;
        Some(Episode {
            setting: setting.label.clone(),
            ..episode
        })
    }

    fn try_fault_at(&mut self, episode: &Episode, point: &Point) -> Option<EpisodeFault> {
        let (target, cue) = (Victim::Node(point.node), point.cue.clone());
        self.try_fault(episode, target, cue, point.process.as_deref())
    }

    /// Draws a fault that comes before, during or after the change.
    pub fn try_timed_fault(&mut self, episode: &Episode, change: &Request) -> Option<EpisodeFault> {
        let any_node = self.rng.random_range(0..self.vocabulary.nodes.len());
        let target = match draw_weighted(TIMED_AIM_WEIGHTS, &mut self.rng) {
            TimedAim::Subject => Victim::Node(change.subject().unwrap_or(any_node)),
            TimedAim::Leader => Victim::Leader,
            TimedAim::AnyNode => Victim::Node(any_node),
            TimedAim::Majority => Victim::Majority,
            TimedAim::All => Victim::All,
            TimedAim::MuteNode => Victim::Mute(any_node),
            TimedAim::DeafNode => Victim::Deaf(any_node),
        };
        let cue = match draw_weighted(TIME_WEIGHTS, &mut self.rng) {
            // An idle round has no operation that a fault could wait for.
            _ if *change == Request::Idle => Cue::Before,
            TimeInChange::Before => Cue::Before,
            TimeInChange::After => Cue::After,
            TimeInChange::During => Cue::During(self.draw_delay_ms()),
        };
        self.try_fault(episode, target, cue, None)
    }

    /// Changes take from milliseconds to seconds, so each order of magnitude is equally likely.
    pub fn draw_delay_ms(&mut self) -> u64 {
        let exponent: f64 = self.rng.random();
        (MAX_DELAY_MS as f64).powf(exponent) as u64
    }

    /// Draws the kind and the duration of a fault. Every fault of a drawn episode is made here.
    ///
    /// If the cue is the entry of a function, `process` names the process that has this function.
    fn try_fault(
        &mut self,
        episode: &Episode,
        target: Victim,
        cue: Cue,
        process: Option<&str>,
    ) -> Option<EpisodeFault> {
        let setting = self.vocabulary.setting(episode)?;
        let kinds = &setting.faults;
        let kind = if self.rng.random_bool(CHANCE_OF_FIRST_KIND) {
            kinds.first()?
        } else {
            // Write errors have episodes of their own, unless the user has asked for them.
            let is_given = !self.vocabulary.given_faults.kinds.is_empty();
            let weight = |kind: &String| u32::from(is_given || !is_write_error(kind));
            kinds.choose_weighted(&mut self.rng, weight).ok()?
        };
        let given = &self.vocabulary.given_faults;
        let target = given.aim(kind, target, &cue, setting.initial, &mut self.rng)?;
        let kind = match cue {
            Cue::Entry(..) => with_process(kind, process),
            _ => self.vocabulary.draw_process(kind, target, &mut self.rng),
        };
        Some(EpisodeFault {
            kind,
            target,
            cue,
            duration_ms: *DURATIONS_MS.choose(&mut self.rng)?,
        })
    }
}

struct VariedEpisode {
    episode: Episode,
    /// The index of the kept episode that it was made from.
    parent: usize,
}
