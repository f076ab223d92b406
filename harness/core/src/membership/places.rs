//! The contents of each copy of a source over time, with equal successive readings merged.
//!
//! A **copy** is one source (with its label) on one node. A reading holds from the start of its sample until
//! the start of the sample that next reads the copy. The readings of one sample count as simultaneous, so
//! that copies read one after the other do not appear to disagree.
//!
//! A node is **stopped** in a sample if any of its sources reports that the system is not running. Anything
//! read from its disk in that sample is ignored.

use std::collections::{HashMap, HashSet};

use super::{
    ChangeKind,
    roster::{Id, Roster},
    standing::Changes,
};
use crate::{
    history::Outcome,
    view::{Member, RaftPosition, Reading, Source, UnreadKind, View},
};

/// One node's copy of a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    pub source: Source,
    /// Distinguishes several copies of a source on one node.
    pub label: Option<&'a str>,
    /// `None` if the node is not in the roster.
    pub node: Option<Id>,
}

/// A member's entry in a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    pub id: Id,
    pub member: &'a Member,
}

/// The result of reading a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Said<'a> {
    /// Sorted by id.
    Members(Vec<Entry<'a>>),
    /// It could not be read, though the node runs.
    Unread {
        /// Stable error kind.
        kind: &'static str,
        message: &'a str,
    },
    /// The node is stopped.
    Stopped,
}

impl<'a> Said<'a> {
    /// The members that it holds, if it was read.
    #[must_use]
    pub fn members(&self) -> Option<&[Entry<'a>]> {
        match self {
            Self::Members(members) => Some(members),
            _ => None,
        }
    }

    /// Whether it holds a member; none if it was not read.
    #[must_use]
    pub fn lists(&self, id: Id) -> Option<bool> {
        let members = self.members()?;
        Some(members.binary_search_by_key(&id, |entry| entry.id).is_ok())
    }

    /// Entries of one member: more than one if the copy lists it twice.
    pub fn entries(&self, id: Id) -> impl Iterator<Item = &'a Member> {
        self.members()
            .into_iter()
            .flatten()
            .filter(move |entry| entry.id == id)
            .map(|entry| entry.member)
    }
}

/// A run of equal readings of one copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaidFrom<'a> {
    pub place: usize,
    /// Start of the first reading's sample.
    pub start_ns: u64,
    /// End of the first reading.
    pub read_ns: u64,
    /// Start of the last reading's sample. A copy that is read less often lags behind the node's other
    /// copies.
    pub until_ns: u64,
    pub said: Said<'a>,
}

/// Raft's term and leader according to one node. Leader 0 means no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lead {
    /// Start of the sample.
    pub at_ns: u64,
    pub node: Id,
    pub term: Option<u64>,
    /// Raft id of the leader.
    pub leader: Option<u64>,
}

/// All readings of a run.
#[derive(Clone, Debug, Default)]
pub struct Observations<'a> {
    /// Every copy, in display order: by source, label and node.
    pub places: Vec<Place<'a>>,
    /// Sorted by time.
    pub readings: Vec<SaidFrom<'a>>,
    /// When each copy was last read.
    pub read_ns: Vec<u64>,
    /// When the last reading ended.
    pub until_ns: u64,
    /// Sorted by time.
    pub leads: Vec<Lead>,
    /// Members by raft id; the latest reading wins.
    pub raft_ids: HashMap<u64, Id>,
}

impl<'a> Observations<'a> {
    /// Collects the views that ended by `until_ns`, and adds foreign members to the roster.
    ///
    /// A node's readings before and after its own ok join are never merged.
    pub fn new(
        views: &'a [View],
        until_ns: u64,
        roster: &mut Roster,
        changes: &Changes<'_>,
    ) -> Self {
        let mut seen = Self::default();
        let views = || views.iter().filter(|view| view.end_ns <= until_ns);
        let stopped: HashSet<(u64, &str)> = views()
            .filter(|view| is_stopped(&view.reading))
            .map(|view| (view.sample, &*view.node))
            .collect();
        let mut of_now: Vec<&'a View> = views().filter(|view| !view.is_history()).collect();
        let mut began: HashMap<u64, u64> = HashMap::new();
        for view in &of_now {
            let began_ns = began.entry(view.sample).or_insert(view.start_ns);
            *began_ns = view.start_ns.min(*began_ns);
        }
        let start_of = |view: &View| began.get(&view.sample).copied().unwrap_or(view.start_ns);
        of_now.sort_by_key(|view| (start_of(view), view.start_ns, view.end_ns));
        let joined = joined(changes);
        let mut numbers: HashMap<(Source, Option<&str>, &str), usize> = HashMap::new();
        // Per copy: the index of its last run, and the start of the last reading in that run.
        let mut last: Vec<Option<(usize, u64)>> = Vec::new();
        // When any copy of a source on a node last changed.
        let mut changed: HashMap<(Source, &str), u64> = HashMap::new();
        for view in of_now {
            let start_ns = start_of(view);
            let key = (view.source, view.label.as_deref(), &*view.node);
            let place = *numbers.entry(key).or_insert_with(|| {
                seen.places.push(Place {
                    source: view.source,
                    label: view.label.as_deref(),
                    node: roster.named(&view.node),
                });
                last.push(None);
                seen.read_ns.push(0);
                seen.places.len() - 1
            });
            seen.until_ns = seen.until_ns.max(view.end_ns);
            seen.read_ns[place] = view.end_ns;
            let said = if stopped.contains(&(view.sample, &*view.node)) {
                Said::Stopped
            } else {
                said(&view.reading, roster)
            };
            if let (Said::Members(members), Some(node)) = (&said, seen.places[place].node) {
                if let Some(raft) = &view.raft {
                    seen.lead(start_ns, node, raft);
                }
                if view.source == Source::Raft {
                    for entry in members {
                        if let Some(number) = entry.member.raft_id {
                            seen.raft_ids.insert(number, entry.id);
                        }
                    }
                }
            }
            let joins = seen.places[place].node.and_then(|node| joined.get(&node));
            let joined_since = |before_ns: u64| {
                let since = |at_ns: &u64| before_ns < *at_ns && *at_ns <= start_ns;
                joins.is_some_and(|joins| joins.iter().any(since))
            };
            let of_node = changed.entry((view.source, &view.node)).or_default();
            let same = last[place].filter(|(number, _)| seen.readings[*number].said == said);
            let number = match same {
                // If a sibling copy has changed meanwhile, start a new run to confirm or contradict it.
                Some((number, before_ns)) if !joined_since(before_ns) && *of_node <= before_ns => {
                    seen.readings[number].until_ns = start_ns;
                    number
                }
                _ => {
                    if same.is_none() {
                        *of_node = start_ns;
                    }
                    seen.readings.push(SaidFrom {
                        place,
                        start_ns,
                        read_ns: view.end_ns,
                        until_ns: start_ns,
                        said,
                    });
                    seen.readings.len() - 1
                }
            };
            last[place] = Some((number, start_ns));
        }
        seen.arrange();
        seen
    }

    fn lead(&mut self, at_ns: u64, node: Id, raft: &RaftPosition) {
        if raft.term.is_some() || raft.leader.is_some() {
            self.leads.push(Lead {
                at_ns,
                node,
                term: raft.term,
                leader: raft.leader,
            });
        }
    }

    /// Sorts the copies into display order.
    fn arrange(&mut self) {
        let mut order: Vec<usize> = (0..self.places.len()).collect();
        order.sort_by_key(|number| {
            let place = &self.places[*number];
            (place.source, place.label, place.node.unwrap_or(usize::MAX))
        });
        let mut new = vec![0; order.len()];
        for (to, from) in order.iter().enumerate() {
            new[*from] = to;
        }
        self.places = order.iter().map(|from| self.places[*from]).collect();
        self.read_ns = order.iter().map(|from| self.read_ns[*from]).collect();
        for reading in &mut self.readings {
            reading.place = new[reading.place];
        }
    }

    /// Intervals up to `until_ns` in which the node was found stopped.
    #[must_use]
    pub fn stopped(&self, node: Id, until_ns: u64) -> Vec<(u64, u64)> {
        // All copies of a stopped node are marked as stopped, so one is enough.
        let Some(place) = self
            .places
            .iter()
            .position(|place| place.node == Some(node))
        else {
            return Vec::new();
        };
        let mut spans: Vec<(u64, u64)> = Vec::new();
        let mut since_ns = None;
        let own = self
            .readings
            .iter()
            .filter(|reading| reading.place == place);
        for reading in own.take_while(|reading| reading.start_ns < until_ns) {
            match (&reading.said, since_ns) {
                (Said::Stopped, None) => since_ns = Some(reading.start_ns),
                (Said::Stopped, Some(_)) | (_, None) => {}
                (_, Some(from_ns)) => {
                    spans.push((from_ns, reading.start_ns));
                    since_ns = None;
                }
            }
        }
        spans.extend(since_ns.map(|from_ns| (from_ns, until_ns)));
        spans
    }

    /// The last reading of each copy.
    #[must_use]
    pub fn last(&self) -> Vec<Option<&SaidFrom<'a>>> {
        let mut last = vec![None; self.places.len()];
        for reading in &self.readings {
            last[reading.place] = Some(reading);
        }
        last
    }

    /// The sources that were read anywhere, in the order in which they are shown.
    #[must_use]
    pub fn sources(&self) -> Vec<Source> {
        let has = |source: &Source| self.places.iter().any(|place| place.source == *source);
        Source::ALL.into_iter().filter(has).collect()
    }
}

fn is_stopped(reading: &Reading) -> bool {
    let stopped = UnreadKind::Stopped;
    matches!(reading, Reading::Unread { kind, .. } if *kind == stopped)
}

/// When joins of each member ended ok.
fn joined(changes: &Changes<'_>) -> HashMap<Id, Vec<u64>> {
    let mut joined: HashMap<Id, Vec<u64>> = HashMap::new();
    for change in &changes.all {
        if change.is(ChangeKind::Join, Outcome::Ok) {
            joined
                .entry(change.member)
                .or_default()
                .push(change.end_ns());
        }
    }
    joined
}

fn said<'a>(reading: &'a Reading, roster: &mut Roster) -> Said<'a> {
    match reading {
        Reading::Members(members) => {
            let mut entries: Vec<Entry<'a>> = members
                .iter()
                .map(|member| Entry {
                    id: roster.who(member),
                    member,
                })
                .collect();
            entries.sort_by_key(|entry| (entry.id, entry.member));
            Said::Members(entries)
        }
        Reading::Unread { kind, message } if *kind != UnreadKind::Stopped => Said::Unread {
            kind: kind.as_str(),
            message,
        },
        Reading::Unread { .. } => Said::Stopped,
    }
}

/// Members that every voter's raft lists as spares.
///
/// A spare receives no log, so its own view of raft is legitimately stale. A node counts as a voter if its
/// own view says so.
pub fn spares<'s, 'a: 's>(
    rafts: impl Iterator<Item = (Id, &'s Said<'a>)>,
) -> std::collections::BTreeSet<Id> {
    use crate::view::Role;
    let role = |said: &Said<'a>, id: Id| said.entries(id).find_map(|member| member.role);
    let voters: Vec<&Said<'a>> = rafts
        .filter(|(node, said)| role(said, *node) == Some(Role::Voter))
        .map(|(_, said)| said)
        .collect();
    let Some(first) = voters.first().and_then(|said| said.members()) else {
        return std::collections::BTreeSet::new();
    };
    let is_spare = |id: &Id| {
        voters
            .iter()
            .all(|said| role(said, *id) == Some(Role::Spare))
    };
    first
        .iter()
        .map(|entry| entry.id)
        .filter(is_spare)
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::view::Role;

    fn members(roles: &[Role]) -> Vec<Member> {
        let member = |role: &Role| Member {
            role: Some(*role),
            ..Member::default()
        };
        roles.iter().map(member).collect()
    }

    fn says<'a>(ids: &[Id], members: &'a [Member]) -> Said<'a> {
        let entries = ids.iter().zip(members);
        Said::Members(
            entries
                .map(|(id, member)| Entry { id: *id, member })
                .collect(),
        )
    }

    #[test]
    fn a_spare_is_who_all_voters_call_so_and_its_own_word_does_not_count() {
        let (voter, spare) = (Role::Voter, Role::Spare);
        let (now, before, old) = (
            members(&[voter, voter, spare, spare]),
            members(&[voter, voter, spare, voter]),
            members(&[voter, voter]),
        );
        let now = says(&[0, 1, 2, 3], &now);
        let before = says(&[0, 1, 2, 3], &before);
        let old = says(&[0, 2], &old);
        let told = |rafts: &[(Id, &Said<'_>)]| spares(rafts.iter().copied());
        assert_eq!(told(&[(0, &now), (1, &now)]), BTreeSet::from([2, 3]));
        assert_eq!(told(&[(0, &now), (1, &before)]), BTreeSet::from([2]));
        // Node 2 missed its demotion and still counts as a voter, so the voters agree on no spare.
        assert_eq!(told(&[(0, &now), (2, &old)]), BTreeSet::new());
        assert_eq!(told(&[(2, &now)]), BTreeSet::new());
    }
}
