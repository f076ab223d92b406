//! What an exploration has learnt: what was reached, which triggers there are, and the episodes worth varying.
//!
//! Every collection has a limit, so its size does not depend on the number of episodes.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{order::OrderBy, trigger::FILE_POINT};
use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::{
    episode::{Change, Cue, Episode},
    feedback::{Observation, Point},
};

pub const FORMAT_VERSION: u32 = 1;
const MAX_REACHED: usize = 20_000;
const MAX_POINTS: usize = 10_000;
const MAX_FILE_CLASSES: usize = 16;
const MAX_KEPT: usize = 200;
const MAX_POINTS_OF_KEPT: usize = 150;
/// A failing episode is varied less: most of its variations fail alike, and take long.
const WEIGHT_OF_FAILING: f64 = 0.3;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Knowledge {
    pub format_version: u32,
    pub system: String,
    pub reached: Reached,
    /// Words in the names of the files that the system writes.
    #[serde(default)]
    pub file_classes: BTreeSet<String>,
    pub watched: BTreeSet<String>,
    /// The functions, file operations and words of a cluster that is left alone.
    routine: BTreeSet<String>,
    #[serde(with = "pairs")]
    pub points: BTreeMap<Point, PointRecord>,
    pub kept: Vec<KeptEpisode>,
}

/// Each with the second of the exploration in which it was first reached; 0 if an earlier one did.
/// Older files have a list, in this order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reached {
    /// Only counted: nearly every run has a new one.
    pub states: BTreeMap<String, u64>,
    pub functions: BTreeMap<String, u64>,
    /// Only in older files.
    #[serde(default, skip_serializing)]
    _lines: IgnoredAny,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PointRecord {
    /// The changes that led to it.
    pub changes: BTreeSet<Change>,
    /// In how many episodes.
    pub seen: u32,
    /// How many episodes were given a fault there.
    pub tried: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeptEpisode {
    pub episode: Episode,
    /// Where a further fault can go, by round.
    pub points: Vec<(usize, Point)>,
    pub variations: u32,
    pub is_failing: bool,
}

impl KeptEpisode {
    /// How likely it is to be varied, relative to the others.
    pub fn weight(&self) -> f64 {
        let share = if self.is_failing {
            WEIGHT_OF_FAILING
        } else {
            1.0
        };
        share / (1.0 + f64::from(self.variations)).sqrt()
    }
}

fn text_of(cue: &Cue) -> Option<&String> {
    match cue {
        Cue::Entry(text, _) | Cue::Log(_, text) => Some(text),
        _ => None,
    }
}

/// Keeps the earlier second of each item, and returns how many are new.
fn add_reached(all: &mut BTreeMap<String, u64>, more: BTreeMap<String, u64>) -> usize {
    let known = all.len();
    for (item, at_s) in more {
        if all.len() < MAX_REACHED || all.contains_key(&item) {
            let first_s = all.entry(item).or_insert(at_s);
            *first_s = at_s.min(*first_s);
        }
    }
    all.len() - known
}

impl Knowledge {
    pub fn is_routine(&self, point: &Point) -> bool {
        text_of(&point.cue).is_some_and(|text| self.routine.contains(text))
    }

    /// Adds what a run showed. If that has a new function or point, its episode is kept, and this returns true.
    pub fn learn(&mut self, seen: Observation, is_failing: bool, at_s: u64) -> bool {
        let dated =
            |items: BTreeSet<String>| items.into_iter().map(|item| (item, at_s.max(1))).collect();
        add_reached(&mut self.reached.states, dated(seen.states));
        let functions = add_reached(&mut self.reached.functions, dated(seen.functions));
        self.add_file_classes(seen.file_classes);
        if !seen.watched.is_empty() && seen.watched != self.watched {
            self.watch(seen.watched);
        }
        let episode = seen.episode;
        if episode == Episode::of("", Change::Idle) {
            let texts = seen.points.iter().filter_map(|(_, it)| text_of(&it.cue));
            self.routine = texts.take(MAX_POINTS).cloned().collect();
        }
        let mut points = Vec::from_iter(seen.points);
        points.retain(|(round, _)| *round < episode.rounds.len());
        let known_points = self.points.len();
        for (round, point) in &points {
            if self.points.len() < MAX_POINTS || self.points.contains_key(point) {
                let record = self.points.entry(point.clone()).or_default();
                record.changes.insert(episode.rounds[*round].change);
                record.seen = record.seen.saturating_add(1);
            }
        }
        let is_new = functions > 0 || self.points.len() > known_points;
        if is_new {
            let seen_in = |point: &Point| self.points.get(point).map_or(0, |it| it.seen);
            points.order_by_key(|(_, point)| (self.is_routine(point), seen_in(point)));
            points.truncate(MAX_POINTS_OF_KEPT);
            self.keep(KeptEpisode {
                episode,
                points,

                variations: 0,
                is_failing,
            });
        }
        is_new
    }

    fn add_file_classes(&mut self, classes: BTreeSet<String>) {
        let room = MAX_FILE_CLASSES.saturating_sub(self.file_classes.len());
        self.file_classes.extend(classes.into_iter().take(room));
    }

    fn keep(&mut self, new: KeptEpisode) {
        if new.episode.rounds.is_empty() || self.kept.iter().any(|it| it.episode == new.episode) {
            return;
        }
        self.kept.push(new);
        if self.kept.len() > MAX_KEPT {
            self.kept.order_by(|a, b| b.weight().total_cmp(&a.weight()));
            self.kept.pop();
        }
    }

    /// Forgets the functions that this build of the system lacks.
    fn watch(&mut self, watched: BTreeSet<String>) {
        let exists = |cue: &Cue| match cue {
            Cue::Entry(name, _) => name.starts_with(FILE_POINT) || watched.contains(name),
            _ => true,
        };
        self.points.retain(|point, _| exists(&point.cue));
        self.kept.retain_mut(|kept| {
            kept.points.retain(|(_, point)| exists(&point.cue));
            kept.episode.faults().all(|(_, fault)| exists(&fault.cue))
        });
        self.reached
            .functions
            .retain(|name, _| watched.contains(name));
        self.watched = watched;
    }

    /// Counts what another exploration reached as reached before this one began.
    pub fn carry_over(&mut self) {
        let times = self
            .reached
            .states
            .values_mut()
            .chain(self.reached.functions.values_mut());
        times.for_each(|at_s| *at_s = 0);
    }

    /// Adds what another shard has learnt.
    pub fn merge(&mut self, other: Self) {
        add_reached(&mut self.reached.states, other.reached.states);
        add_reached(&mut self.reached.functions, other.reached.functions);
        self.add_file_classes(other.file_classes);
        self.watched.extend(other.watched);
        self.routine.extend(other.routine);
        for (point, record) in other.points {
            if self.points.len() < MAX_POINTS || self.points.contains_key(&point) {
                let own = self.points.entry(point).or_default();
                own.changes.extend(record.changes);
                (own.seen, own.tried) = (own.seen.max(record.seen), own.tried.max(record.tried));
            }
        }
        other.kept.into_iter().for_each(|kept| self.keep(kept));
    }
}

/// A map as a list of pairs, since the keys of JSON are text.
mod pairs {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serializer};

    use super::{Point, PointRecord};

    type Points = BTreeMap<Point, PointRecord>;

    pub fn serialize<S: Serializer>(points: &Points, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(points)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Points, D::Error> {
        Vec::<(Point, PointRecord)>::deserialize(from).map(BTreeMap::from_iter)
    }
}
