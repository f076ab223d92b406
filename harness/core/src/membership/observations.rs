//! The contents of each copy of a source over time, with equal successive readings merged.
//!
//! A **copy** is one source (with its label) on one node. A reading holds from the start of its sample until
//! the start of the sample that next reads the copy. The readings of one sample count as simultaneous, so
//! that copies read one after the other do not appear to disagree.
//!
//! A node is **stopped** in a sample if any of its sources reports that the system is not running. Anything
//! read from its disk in that sample is ignored.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::{
    ChangeKind,
    roles::{self, RaftRoles},
    roster::{Id, Roster},
    standing::Changes,
};
use crate::{
    history::Outcome,
    order::OrderBy,
    view::{Member, RaftPosition, Reading, Source, UnreadKind, View},
};

/// One node's copy of a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceCopy<'a> {
    pub source: Source,
    /// Distinguishes several copies of a source on one node.
    pub label: Option<&'a str>,
    /// `None` if the node is not in the roster.
    pub node: Option<Id>,
}

/// A member's entry in a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberEntry<'a> {
    pub id: Id,
    pub member: &'a Member,
}

/// The result of reading a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyContents<'a> {
    /// Sorted by id.
    Members(Vec<MemberEntry<'a>>),
    /// It could not be read, though the node runs.
    Unread {
        /// Stable error kind.
        kind: &'static str,
        message: &'a str,
    },
    /// The node is stopped.
    Stopped,
}

impl<'a> CopyContents<'a> {
    /// The members that it holds, if it was read.
    pub fn members(&self) -> Option<&[MemberEntry<'a>]> {
        match self {
            Self::Members(members) => Some(members),
            _ => None,
        }
    }

    /// Whether it holds a member; none if it was not read.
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

    fn roles(&self, node: Id, position: Option<RaftPosition>) -> RaftRoles {
        let entries = self.members().into_iter().flatten();
        RaftRoles::new(
            node,
            entries.map(|entry| (entry.id, entry.member)),
            position,
        )
    }
}

/// A run of equal readings of one copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadingRun<'a> {
    pub copy: usize,
    /// Start of the first reading's sample.
    pub start_ns: u64,
    /// End of the first reading.
    pub read_ns: u64,
    /// Start of the last reading's sample. A copy that is read less often lags behind the node's other
    /// copies.
    pub until_ns: u64,
    pub contents: CopyContents<'a>,
}

/// Raft's term and leader according to one node. Leader 0 means no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderSample {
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
    pub copies: Vec<SourceCopy<'a>>,
    /// Sorted by time.
    pub readings: Vec<ReadingRun<'a>>,
    /// The position in raft's log at the last reading of each of `readings`.
    pub positions: Vec<Option<RaftPosition>>,
    /// When each copy was last read.
    pub read_ns: Vec<u64>,
    /// When the last reading ended.
    pub until_ns: u64,
    /// Sorted by time.
    pub leads: Vec<LeaderSample>,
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
        let mut observations = Self::default();
        let views = || views.iter().filter(|view| view.end_ns <= until_ns);
        let stopped: HashSet<(u64, &str)> = views()
            .filter(|view| is_stopped(&view.reading))
            .map(|view| (view.sample, &*view.node))
            .collect();
        let mut current: Vec<&'a View> = views().filter(|view| !view.is_history()).collect();
        let mut sample_starts: HashMap<u64, u64> = HashMap::new();
        for view in &current {
            let began_ns = sample_starts.entry(view.sample).or_insert(view.start_ns);
            *began_ns = view.start_ns.min(*began_ns);
        }
        let start_of = |view: &View| {
            sample_starts
                .get(&view.sample)
                .copied()
                .unwrap_or(view.start_ns)
        };
        current.order_by_key(|view| (start_of(view), view.start_ns, view.end_ns));
        let joined = joined(changes);
        let mut numbers: HashMap<(Source, Option<&str>, &str), usize> = HashMap::new();
        // Per copy: the index of its last run, and the start of the last reading in that run.
        let mut last: Vec<Option<(usize, u64)>> = Vec::new();
        // When any copy of a source on a node last changed.
        let mut changed: HashMap<(Source, &str), u64> = HashMap::new();
        for view in current {
            let start_ns = start_of(view);
            let key = (view.source, view.label.as_deref(), &*view.node);
            let copy = *numbers.entry(key).or_insert_with(|| {
                observations.copies.push(SourceCopy {
                    source: view.source,
                    label: view.label.as_deref(),
                    node: roster.named(&view.node),
                });
                last.push(None);
                observations.read_ns.push(0);
                observations.copies.len() - 1
            });
            observations.until_ns = observations.until_ns.max(view.end_ns);
            observations.read_ns[copy] = view.end_ns;
            let contents = if stopped.contains(&(view.sample, &*view.node)) {
                CopyContents::Stopped
            } else {
                contents_of(&view.reading, roster)
            };
            if let (CopyContents::Members(members), Some(node)) =
                (&contents, observations.copies[copy].node)
            {
                if let Some(raft) = &view.raft {
                    observations.lead(start_ns, node, raft);
                }
                if view.source == Source::Raft {
                    for entry in members {
                        if let Some(number) = entry.member.raft_id {
                            observations.raft_ids.insert(number, entry.id);
                        }
                    }
                }
            }
            let joins = observations.copies[copy]
                .node
                .and_then(|node| joined.get(&node));
            let joined_since = |before_ns: u64| {
                let since = |at_ns: &u64| before_ns < *at_ns && *at_ns <= start_ns;
                joins.is_some_and(|joins| joins.iter().any(since))
            };
            let of_node = changed.entry((view.source, &view.node)).or_default();
            let same = last[copy]
                .filter(|(number, _)| observations.readings[*number].contents == contents);
            let number = match same {
                // If a sibling copy has changed meanwhile, start a new run to confirm or contradict it.
                Some((number, before_ns)) if !joined_since(before_ns) && *of_node <= before_ns => {
                    observations.readings[number].until_ns = start_ns;
                    observations.positions[number] = view.raft;
                    number
                }
                _ => {
                    if same.is_none() {
                        *of_node = start_ns;
                    }
                    observations.readings.push(ReadingRun {
                        copy,
                        start_ns,
                        read_ns: view.end_ns,
                        until_ns: start_ns,
                        contents,
                    });
                    observations.positions.push(view.raft);
                    observations.readings.len() - 1
                }
            };
            last[copy] = Some((number, start_ns));
        }
        observations.arrange();
        observations
    }

    fn lead(&mut self, at_ns: u64, node: Id, raft: &RaftPosition) {
        if raft.term.is_some() || raft.leader.is_some() {
            self.leads.push(LeaderSample {
                at_ns,
                node,
                term: raft.term,
                leader: raft.leader,
            });
        }
    }

    /// Sorts the copies into display order.
    fn arrange(&mut self) {
        let mut order: Vec<usize> = (0..self.copies.len()).collect();
        order.order_by_key(|number| {
            let copy = &self.copies[*number];
            (copy.source, copy.label, copy.node.unwrap_or(usize::MAX))
        });
        let mut new = vec![0; order.len()];
        for (to, from) in order.iter().enumerate() {
            new[*from] = to;
        }
        self.copies = order.iter().map(|from| self.copies[*from]).collect();
        self.read_ns = order.iter().map(|from| self.read_ns[*from]).collect();
        for reading in &mut self.readings {
            reading.copy = new[reading.copy];
        }
    }

    /// Intervals up to `until_ns` in which the node was found stopped.
    pub fn stopped(&self, node: Id, until_ns: u64) -> Vec<(u64, u64)> {
        // All copies of a stopped node are marked as stopped, so one is enough.
        let Some(copy) = self.copies.iter().position(|copy| copy.node == Some(node)) else {
            return Vec::new();
        };
        let mut spans: Vec<(u64, u64)> = Vec::new();
        let mut since_ns = None;
        let own = self.readings.iter().filter(|reading| reading.copy == copy);
        for reading in own.take_while(|reading| reading.start_ns < until_ns) {
            match (&reading.contents, since_ns) {
                (CopyContents::Stopped, None) => since_ns = Some(reading.start_ns),
                (CopyContents::Stopped, Some(_)) | (_, None) => {}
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
    pub fn last(&self) -> Vec<Option<&ReadingRun<'a>>> {
        let mut last = vec![None; self.copies.len()];
        for reading in &self.readings {
            last[reading.copy] = Some(reading);
        }
        last
    }

    /// The spares ([`roles::spares`]) according to those of these `readings` that are of raft.
    pub fn spares(&self, readings: impl Iterator<Item = usize>) -> BTreeSet<Id> {
        let raft = |number: usize| {
            let reading = &self.readings[number];
            let copy = &self.copies[reading.copy];
            let node = copy.node.filter(|_| copy.source == Source::Raft)?;
            let position = self.positions.get(number).copied().flatten();
            Some(reading.contents.roles(node, position))
        };
        roles::spares(&readings.filter_map(raft).collect::<Vec<_>>())
    }

    /// The spares according to the last readings on the nodes that count.
    pub fn last_spares(&self, counts: impl Fn(Id) -> bool) -> BTreeSet<Id> {
        let readings = self.readings.iter().enumerate();
        let last: HashMap<usize, usize> = readings
            .filter(|(_, reading)| self.copies[reading.copy].node.is_some_and(&counts))
            .map(|(number, reading)| (reading.copy, number))
            .collect();
        self.spares(last.into_values())
    }

    /// The sources that were read anywhere, in the order in which they are shown.
    pub fn sources(&self) -> Vec<Source> {
        let has = |source: &Source| self.copies.iter().any(|copy| copy.source == *source);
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

fn contents_of<'a>(reading: &'a Reading, roster: &mut Roster) -> CopyContents<'a> {
    match reading {
        Reading::Members(members) => {
            let mut entries: Vec<MemberEntry<'a>> = members
                .iter()
                .map(|member| MemberEntry {
                    id: roster.resolve(member),
                    member,
                })
                .collect();
            entries.order_by_key(|entry| (entry.id, entry.member));
            CopyContents::Members(entries)
        }
        Reading::Unread { kind, message } if *kind != UnreadKind::Stopped => CopyContents::Unread {
            kind: kind.as_str(),
            message,
        },
        Reading::Unread { .. } => CopyContents::Stopped,
    }
}

/// [`roles::spares`] of readings whose positions in the log are unknown.
pub fn spares<'s, 'a: 's>(rafts: impl Iterator<Item = (Id, &'s CopyContents<'a>)>) -> BTreeSet<Id> {
    let rafts = rafts.map(|(node, contents)| contents.roles(node, None));
    roles::spares(&rafts.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::Role;

    fn members(roles: &[Role]) -> Vec<Member> {
        let member = |role: &Role| Member {
            role: Some(*role),
            ..Member::default()
        };
        roles.iter().map(member).collect()
    }

    fn listing<'a>(ids: &[Id], members: &'a [Member]) -> CopyContents<'a> {
        let entries = ids.iter().zip(members);
        CopyContents::Members(
            entries
                .map(|(id, member)| MemberEntry { id: *id, member })
                .collect(),
        )
    }

    #[test]
    fn a_member_is_a_spare_only_if_all_voters_agree() {
        let (voter, spare) = (Role::Voter, Role::Spare);
        let (now, before, old) = (
            members(&[voter, voter, spare, spare]),
            members(&[voter, voter, spare, voter]),
            members(&[voter, voter]),
        );
        let now = listing(&[0, 1, 2, 3], &now);
        let before = listing(&[0, 1, 2, 3], &before);
        let old = listing(&[0, 2], &old);
        let spares_of = |rafts: &[(Id, &CopyContents<'_>)]| spares(rafts.iter().copied());
        assert_eq!(spares_of(&[(0, &now), (1, &now)]), BTreeSet::from([2, 3]));
        assert_eq!(spares_of(&[(0, &now), (1, &before)]), BTreeSet::from([2]));
        // Node 2 missed its demotion and still counts as a voter, so the voters agree on no spare.
        assert_eq!(spares_of(&[(0, &now), (2, &old)]), BTreeSet::new());
        assert_eq!(spares_of(&[(2, &now)]), BTreeSet::new());
    }
}
