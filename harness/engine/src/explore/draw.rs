//! Draws the next episode: at random, or as a variation of one that reached something new.
//!
//! Both use the same changes, faults and triggers. Only a variation knows which points its episode will pass, so it can
//! put a fault into the revert or the recovery that an earlier one causes.

use std::collections::BTreeMap;

use rand::{Rng, seq::IndexedRandom as _};

use super::{
    episode::{Change, Cue, Episode, FAMILIES, Injection, MAX_FAULTS, MAX_ROUNDS, Victim},
    feedback::Point,
    knowledge::Knowledge,
    vocabulary::{DURATIONS_MS, MAX_DELAY_MS, Vocabulary, split_process, with_process},
};

/// Draws that may be refused in a row.
const ATTEMPTS: usize = 200;
/// Points that are compared to choose one.
const CONTENDERS: usize = 6;
/// How often a kept episode with no fault, one, two or three is varied. Most that are kept have several, and would
/// otherwise leave the first faults untried.
const DEPTHS: [f64; MAX_FAULTS + 1] = [0.55, 0.3, 0.12, 0.03];
/// The same by the family of its last change.
const FAMILY_SHARES: [f64; FAMILIES] = [0.35, 0.25, 0.25, 0.15];
/// The share of faults that get the first of the kinds, which is `kill` by default.
const FIRST_KIND: f64 = 0.5;
/// The share of random faults that wait for a point, and not for a time.
const AT_POINT: f64 = 0.7;
/// The share of random episodes with a setting other than the plain one.
const OTHER_SETTING: f64 = 0.3;

pub struct Drawing<'a, R> {
    pub vocabulary: &'a Vocabulary,
    pub knowledge: &'a mut Knowledge,
    pub rng: R,
}

impl<R: Rng> Drawing<'_, R> {
    /// An offered episode that depends on no feedback.
    pub fn random(&mut self) -> Episode {
        let drawn = (0..ATTEMPTS).find_map(|_| self.try_random());
        drawn.unwrap_or_else(|| Episode::of("", Change::Idle))
    }

    /// An offered episode that varies a kept one.
    pub fn guided(&mut self) -> Episode {
        for _ in 0..ATTEMPTS {
            let varied = match self.rng.random_range(0..100) {
                0..65 => self.at_rare_point(),
                65..78 => self.vary(Self::add_timed_fault),
                78..86 => self.vary(Self::add_round),
                86..92 => self.vary(Self::change_fault),
                92..96 => self.vary(Self::change_setting),
                _ => break,
            };
            if let Some((episode, parent)) = varied
                && self.vocabulary.offers(&episode)
                && self.knowledge.kept.iter().all(|it| it.episode != episode)
            {
                let parent = &mut self.knowledge.kept[parent];
                parent.variations = parent.variations.saturating_add(1);
                return episode;
            }
        }
        self.random()
    }

    fn try_random(&mut self) -> Option<Episode> {
        let mut episode = Episode::default();
        if self.rng.random_bool(OTHER_SETTING) {
            self.change_setting(&mut episode)?;
        }
        for _ in 0..self.rng.random_range(1..MAX_ROUNDS) {
            self.add_round(&mut episode)?;
        }
        for _ in 0..self.rng.random_range(1..=2) {
            let round = self.rng.random_range(0..episode.rounds.len());
            let change = episode.rounds[round].change;
            let known = self.knowledge.points.iter();
            let known = known.filter(|(point, record)| {
                record.changes.contains(&change) && !self.knowledge.is_routine(point)
            });
            let point = Vec::from_iter(known)
                .choose(&mut self.rng)
                .map(|it| it.0.clone());
            let fault = match point.filter(|_| self.rng.random_bool(AT_POINT)) {
                Some(point) => self.fault_at(&episode, &point)?,
                None => self.timed_fault(&episode, change)?,
            };
            episode.rounds[round].faults.push(fault);
        }
        Some(episode).filter(|episode| self.vocabulary.offers(episode))
    }

    /// Chooses a number of faults and a family of changes, and among such kept episodes one by its weight.
    fn parent(&mut self) -> Option<usize> {
        let mut classes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (at, kept) in self.knowledge.kept.iter().enumerate() {
            let depth = kept.episode.faults().count().min(MAX_FAULTS);
            let family = kept.episode.rounds.last()?.change.family();
            classes.entry((depth, family)).or_default().push((at, kept));
        }
        let classes = Vec::from_iter(classes);
        let (_, class) = classes
            .choose_weighted(&mut self.rng, |((depth, family), _)| {
                DEPTHS[*depth] * FAMILY_SHARES[*family]
            })
            .ok()?;
        let chosen = class.choose_weighted(&mut self.rng, |(_, kept)| kept.weight());
        chosen.ok().map(|(at, _)| *at)
    }

    fn vary(&mut self, how: fn(&mut Self, &mut Episode) -> Option<()>) -> Option<(Episode, usize)> {
        let parent = self.parent()?;
        let mut episode = self.knowledge.kept[parent].episode.clone();
        how(self, &mut episode).map(|()| (episode, parent))
    }

    /// Adds a fault at a point of a kept episode. Points that were tried least win, then those of the fewest episodes.
    fn at_rare_point(&mut self) -> Option<(Episode, usize)> {
        let parent = self.parent()?;
        let points = &self.knowledge.kept[parent].points;
        let contenders = points.choose_multiple(&mut self.rng, CONTENDERS);
        let rank = |point: &Point| {
            let counts = self
                .knowledge
                .points
                .get(point)
                .map(|it| (it.tried, it.seen));
            (self.knowledge.is_routine(point), counts.unwrap_or_default())
        };
        let (round, point) = contenders.min_by_key(|(_, point)| rank(point))?.clone();
        let mut episode = self.knowledge.kept[parent].episode.clone();
        let fault = self.fault_at(&episode, &point)?;
        episode.rounds.get_mut(round)?.faults.push(fault);
        // Later rounds may rely on a change that can now fail.
        if !self.vocabulary.offers(&episode) {
            episode.rounds.truncate(round + 1);
        }
        if let Some(record) = self.knowledge.points.get_mut(&point)
            && self.vocabulary.offers(&episode)
        {
            record.tried = record.tried.saturating_add(1);
        }
        Some((episode, parent))
    }

    fn fault_at(&mut self, episode: &Episode, point: &Point) -> Option<Injection> {
        self.fault(
            episode,
            Victim::Node(point.node),
            point.cue.clone(),
            point.process.as_deref(),
        )
    }

    /// `process` is the one in which the cue is an entry.
    fn fault(
        &mut self,
        episode: &Episode,
        target: Victim,
        cue: Cue,
        process: Option<&str>,
    ) -> Option<Injection> {
        let kinds = &self.vocabulary.setting(episode)?.faults;
        let kind = match self.rng.random_bool(FIRST_KIND) {
            true => kinds.first(),
            false => kinds.choose(&mut self.rng),
        };
        Some(Injection {
            kind: match cue {
                Cue::Entry(..) => with_process(kind?, process),
                _ => self.vocabulary.draw_process(kind?, target, &mut self.rng),
            },
            target,
            cue,
            duration_ms: *DURATIONS_MS.choose(&mut self.rng)?,
        })
    }

    fn timed_fault(&mut self, episode: &Episode, change: Change) -> Option<Injection> {
        let any = self.rng.random_range(0..self.vocabulary.nodes.len());
        let subject = change.subject().unwrap_or(any);
        let target = match self.rng.random_range(0..10) {
            0..3 => Victim::Node(subject),
            3..5 => Victim::Leader,
            5 => Victim::Node(any),
            6 => Victim::Majority,
            7 => Victim::All,
            8 => Victim::Mute(any),
            _ => Victim::Deaf(any),
        };
        let cue = match self.rng.random_range(0..5) {
            _ if change == Change::Idle => Cue::Before,
            0 => Cue::Before,
            1 => Cue::After,
            // Changes take from milliseconds to seconds, so each order of magnitude is as likely.
            _ => Cue::During((MAX_DELAY_MS as f64).powf(self.rng.random()) as u64),
        };
        self.fault(episode, target, cue, None)
    }

    fn add_timed_fault(&mut self, episode: &mut Episode) -> Option<()> {
        let fault = self.timed_fault(episode, episode.rounds.last()?.change)?;
        episode
            .rounds
            .last_mut()
            .map(|round| round.faults.push(fault))
    }

    /// Appends a permitted change. Each family is as likely.
    fn add_round(&mut self, episode: &mut Episode) -> Option<()> {
        let nodes = 0..self.vocabulary.nodes.len();
        let all = nodes.flat_map(|node| self.vocabulary.changes_of(node));
        let mut groups = [const { Vec::new() }; FAMILIES];
        for change in all.chain([Change::Idle]) {
            let longer = episode.clone().then(change);
            groups[change.family()].extend(Some(longer).filter(|it| self.vocabulary.offers(it)));
        }
        let groups = Vec::from_iter(groups.iter().filter(|group| !group.is_empty()));
        *episode = groups.choose(&mut self.rng)?.choose(&mut self.rng)?.clone();
        Some(())
    }

    /// Gives the last fault another kind and duration.
    fn change_fault(&mut self, episode: &mut Episode) -> Option<()> {
        let (round, last) = episode.faults().last()?;
        let changed = self.fault(
            episode,
            last.target,
            last.cue.clone(),
            split_process(&last.kind).1,
        )?;
        episode.rounds[round]
            .faults
            .last_mut()
            .map(|last| *last = changed)
    }

    fn change_setting(&mut self, episode: &mut Episode) -> Option<()> {
        let setting = self.vocabulary.settings.choose(&mut self.rng)?;
        episode.setting.clone_from(&setting.label);
        Some(())
    }
}
