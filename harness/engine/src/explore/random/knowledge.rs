//! What an exploration has learnt: what its runs reached, which triggers exist, and which episodes are worth varying.
//!
//! Every collection has a limit, so the size of the knowledge does not depend on the number of runs.
//!
//! A new state of membership does not make an episode worth varying. Nearly every episode of microcluster reaches one,
//! so that signal would select nothing.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    order::OrderBy,
    trigger::{FILE_POINT, LINE_POINT},
};
use serde::{Deserialize, Serialize, de::IgnoredAny};

use super::{
    episode::{Cue, Episode},
    feedback::{Point, RunFeedback},
};
use crate::explore::random::request::Request;

pub const FORMAT_VERSION: u32 = 1;

// These limits keep `search.json` small enough to be written again and again during a search.
const MAX_REACHED: usize = 20_000;
const MAX_POINTS: usize = 10_000;
const MAX_FILE_CLASSES: usize = 16;
const MAX_KEPT: usize = 200;
const MAX_POINTS_OF_KEPT: usize = 150;

/// A failing episode is varied less, because most of its variations fail in the same way, and take long.
const WEIGHT_OF_FAILING: f64 = 0.3;
/// The second that is stored for what an earlier exploration reached. This exploration's own seconds come after it.
const BEFORE_START_S: u64 = 0;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Knowledge {
    pub format_version: u32,
    pub system: String,
    pub reached: Reached,
    /// Words in the names of the files that the system writes. A play stalls the files of one such class.
    #[serde(default)]
    pub file_classes: BTreeSet<String>,
    /// The functions that have a probe in this build of the system.
    pub watched: BTreeSet<String>,
    /// The functions, file operations and log phrases that were seen on an idle cluster.
    routine: BTreeSet<String>,
    #[serde(with = "pairs")]
    pub points: BTreeMap<Point, PointRecord>,
    pub kept: Vec<KeptEpisode>,
    /// Each command upgrades from its own base once, so this is not stored.
    #[serde(skip)]
    pub has_drawn_upgrade: bool,
}

/// What the runs have reached, each item with the second of the exploration in which it was first reached.
///
/// Older files store this struct as a list, so the order of its fields must stay.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reached {
    /// States of membership do not guide the search, because nearly every run reaches a new one.
    pub states: BTreeMap<String, u64>,
    pub functions: BTreeMap<String, u64>,
    /// Only older files have this field.
    #[serde(default, skip_serializing)]
    _lines: IgnoredAny,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PointRecord {
    /// The changes during which the point was passed.
    pub changes: BTreeSet<Request>,
    /// How many rounds have passed the point.
    pub seen: u32,
    /// How many episodes were given a fault at the point.
    pub tried: u32,
}

/// An episode that reached a new function or point, and is therefore worth varying.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeptEpisode {
    pub episode: Episode,
    /// Where a further fault can go, each point with the index of its round.
    pub points: Vec<(usize, Point)>,
    /// How often the episode has been varied.
    pub variations: u32,
    pub is_failing: bool,
}

impl KeptEpisode {
    /// How likely the episode is to be varied, relative to the others. The weight falls with each variation, but
    /// slowly, since one episode has many points to try.
    pub fn weight(&self) -> f64 {
        let share = if self.is_failing {
            WEIGHT_OF_FAILING
        } else {
            1.0
        };
        share / (1.0 + f64::from(self.variations)).sqrt()
    }
}

/// The function, file operation or log phrase that the cue waits for.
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
    /// Whether an idle cluster passes the point too.
    pub fn is_routine(&self, point: &Point) -> bool {
        text_of(&point.cue).is_some_and(|text| self.routine.contains(text))
    }

    pub fn has_kept(&self, episode: &Episode) -> bool {
        self.kept.iter().any(|kept| kept.episode == *episode)
    }

    /// Adds what a run has shown. If that includes a new function or point, keeps the run's episode and returns true.
    pub fn learn(&mut self, feedback: RunFeedback, is_failing: bool, at_s: u64) -> bool {
        let at_s = at_s.max(BEFORE_START_S + 1);
        let dated = |items: BTreeSet<String>| items.into_iter().map(|item| (item, at_s)).collect();
        add_reached(&mut self.reached.states, dated(feedback.states));
        let new_functions = add_reached(&mut self.reached.functions, dated(feedback.functions));
        self.add_file_classes(feedback.file_classes);
        if !feedback.watched.is_empty() && feedback.watched != self.watched {
            self.set_watched(feedback.watched);
        }

        let episode = feedback.episode;
        if episode == Episode::plain(Request::Idle) {
            let cues = feedback.points.iter().map(|(_, point)| &point.cue);
            self.routine = cues.filter_map(text_of).take(MAX_POINTS).cloned().collect();
        }
        let mut points = Vec::from_iter(feedback.points);
        points.retain(|(round, _)| *round < episode.rounds.len());
        let new_points = self.add_points(&episode, &points);

        let is_new = new_functions > 0 || new_points > 0;
        if is_new {
            self.keep(KeptEpisode {
                episode,
                points: self.rarest(points),
                variations: 0,
                is_failing,
            });
        }
        is_new
    }

    /// Counts that the episode's rounds have passed these points, and returns how many of the points are new.
    fn add_points(&mut self, episode: &Episode, points: &[(usize, Point)]) -> usize {
        let known = self.points.len();
        for (round, point) in points {
            if let Some(record) = self.record_of(point.clone()) {
                record.changes.insert(episode.rounds[*round].change.clone());
                record.seen = record.seen.saturating_add(1);
            }
        }
        self.points.len() - known
    }

    /// The point's record, which is created if the point is new. `None` if there is no room for a new point.
    fn record_of(&mut self, point: Point) -> Option<&mut PointRecord> {
        if self.points.len() >= MAX_POINTS && !self.points.contains_key(&point) {
            return None;
        }
        Some(self.points.entry(point).or_default())
    }

    /// As many of the points as a kept episode may have. Routine points and frequent points are dropped first.
    fn rarest(&self, mut points: Vec<(usize, Point)>) -> Vec<(usize, Point)> {
        let times_seen = |point: &Point| self.points.get(point).map_or(0, |record| record.seen);
        points.order_by_key(|(_, point)| (self.is_routine(point), times_seen(point)));
        points.truncate(MAX_POINTS_OF_KEPT);
        points
    }

    fn add_file_classes(&mut self, classes: BTreeSet<String>) {
        let room = MAX_FILE_CLASSES.saturating_sub(self.file_classes.len());
        self.file_classes.extend(classes.into_iter().take(room));
    }

    /// At the limit, the episode with the lowest weight is dropped.
    fn keep(&mut self, new: KeptEpisode) {
        if new.episode.rounds.is_empty() || self.has_kept(&new.episode) {
            return;
        }
        self.kept.push(new);
        if self.kept.len() > MAX_KEPT {
            self.kept.order_by(|a, b| b.weight().total_cmp(&a.weight()));
            self.kept.pop();
        }
    }

    /// Also forgets the functions that this build of the system lacks, and the episodes that need them.
    fn set_watched(&mut self, watched: BTreeSet<String>) {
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

    /// Marks everything as reached before the start. An exploration does that with the knowledge of an earlier one.
    pub fn carry_over(&mut self) {
        // The number of a line means nothing in another build.
        let is_at_line = |cue: &Cue| text_of(cue).is_some_and(|name| name.starts_with(LINE_POINT));
        self.kept.retain(|kept| {
            !kept
                .episode
                .faults()
                .any(|(_, fault)| is_at_line(&fault.cue))
        });
        let Reached {
            states, functions, ..
        } = &mut self.reached;
        for first_s in states.values_mut().chain(functions.values_mut()) {
            *first_s = BEFORE_START_S;
        }
    }

    /// Adds what another shard has learnt.
    pub fn merge(&mut self, other: Self) {
        add_reached(&mut self.reached.states, other.reached.states);
        add_reached(&mut self.reached.functions, other.reached.functions);
        self.add_file_classes(other.file_classes);
        self.watched.extend(other.watched);
        self.routine.extend(other.routine);
        for (point, record) in other.points {
            // The counts are not added, because both shards may have started from the same knowledge.
            if let Some(own) = self.record_of(point) {
                own.changes.extend(record.changes);
                own.seen = own.seen.max(record.seen);
                own.tried = own.tried.max(record.tried);
            }
        }
        for kept in other.kept {
            self.keep(kept);
        }
    }
}

/// Stores the map of points as a list of pairs, because a key in JSON can only be text.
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
