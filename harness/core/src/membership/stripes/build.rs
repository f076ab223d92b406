//! Computes the stripes of all members in one pass over the readings and the changes of live nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::{CombinedRole, Presence, Stripe, Stripes, ValueInterval};
use crate::{
    membership::{
        observations::{CopyContents, Observations},
        roster::{Id, Roster},
        standing::Changes,
    },
    order::OrderBy,
    view::{MemberState, Role, Source},
};

/// Maximum number of nodes named in the text of one interval.
const NAMED_LIMIT: usize = 6;

/// An event that can change the stripes.
enum StripeEvent {
    /// Index of a reading.
    Reading(usize),
    /// A node starts or stops being a certain member.
    Counts(Id, bool),
}

/// The parts to recompute after the events of one instant.
#[derive(Default)]
struct DirtyStripes {
    sources: BTreeSet<Source>,
    /// The set of live nodes changed, which affects every source.
    nodes: bool,
    /// End of the latest of these readings.
    read_ns: u64,
}

/// State of the pass over all events.
struct StripePass<'s, 'a> {
    observations: &'s Observations<'a>,
    roster: &'s Roster,
    sources: Vec<Source>,
    /// Indices of copies, in the order of `sources`.
    copies: Vec<Vec<usize>>,
    /// Whether a source has more than one label.
    labelled: Vec<bool>,
    /// The current reading of each copy.
    now: Vec<Option<usize>>,
    /// Since when each node has certainly been a member.
    counts: Vec<Option<u64>>,
    /// Nodes whose view of raft is ignored.
    spares: BTreeSet<Id>,
}

/// Stripes of these members, up to `until_ns`.
pub fn stripes(
    observations: &Observations<'_>,
    roster: &Roster,
    changes: &Changes<'_>,
    members: &[Id],
    until_ns: u64,
) -> BTreeMap<Id, Stripes> {
    let sources = observations.sources();
    let of = |source: Source| {
        let copies = observations.copies.iter().enumerate();
        copies
            .filter(move |(_, copy)| copy.source == source)
            .map(|(number, _)| number)
            .collect::<Vec<_>>()
    };
    let copies: Vec<Vec<usize>> = sources.iter().map(|source| of(*source)).collect();
    let labelled = copies
        .iter()
        .map(|copies| {
            let first = copies.first().map(|copy| observations.copies[*copy].label);
            copies
                .iter()
                .any(|copy| Some(observations.copies[*copy].label) != first)
        })
        .collect();
    let mut events: Vec<(u64, StripeEvent)> = roster
        .ids()
        .flat_map(|id| {
            changes
                .certain_transitions(id)
                .into_iter()
                .map(move |(at_ns, member)| (at_ns, StripeEvent::Counts(id, member)))
        })
        .collect();
    let readings = observations.readings.iter().enumerate();
    events
        .extend(readings.map(|(number, reading)| (reading.start_ns, StripeEvent::Reading(number))));
    events.order_by_key(|(at_ns, _)| *at_ns);
    let mut pass = StripePass {
        observations,
        roster,
        copies,
        labelled,
        now: vec![None; observations.copies.len()],
        counts: vec![None; roster.ids().end],
        spares: BTreeSet::new(),
        sources,
    };
    let mut builders: Vec<StripeBuilder> = members
        .iter()
        .map(|member| StripeBuilder {
            invoked_ns: changes
                .of(*member)
                .map(|change| change.operation.invoked_ns)
                .collect(),
            stripes: vec![Vec::new(); pass.sources.len()],
            roles: Vec::new(),
        })
        .collect();
    let first_ns = observations
        .readings
        .first()
        .map_or(0, |reading| reading.start_ns);
    let mut events = events
        .into_iter()
        .take_while(|(at_ns, _)| *at_ns < until_ns)
        .peekable();
    while let Some((at_ns, event)) = events.next() {
        // Apply all events of one instant before updating the stripes.
        let mut changed = DirtyStripes::default();
        pass.apply(at_ns, event, &mut changed);
        while let Some((_, event)) = events.next_if(|(next_ns, _)| *next_ns == at_ns) {
            pass.apply(at_ns, event, &mut changed);
        }
        if changed.nodes || changed.sources.contains(&Source::Raft) {
            pass.spares = pass.spares_now();
        }
        if at_ns < first_ns {
            continue;
        }
        for (member, builder) in members.iter().zip(&mut builders) {
            pass.draw(*member, builder, at_ns, &changed);
        }
    }
    members
        .iter()
        .zip(builders)
        .map(|(member, builder)| (*member, pass.finish(builder, until_ns)))
        .collect()
}

/// The unfinished stripes of one member.
struct StripeBuilder {
    /// When joins and removes of it were invoked.
    invoked_ns: Vec<u64>,
    stripes: Vec<Vec<ValueInterval<Presence>>>,
    roles: Vec<ValueInterval<CombinedRole>>,
}

impl StripeBuilder {
    /// The start time for a change that a sample shows. If an operation on the member started during the
    /// sample, it may be the cause, so the change is not dated before it.
    fn start_ns(&self, at_ns: u64, read_ns: u64) -> u64 {
        let during = |invoked: &&u64| (at_ns..=read_ns).contains(*invoked);
        self.invoked_ns
            .iter()
            .filter(during)
            .max()
            .map_or(at_ns, |invoked| *invoked)
    }
}

impl<'a> StripePass<'_, 'a> {
    fn apply(&mut self, at_ns: u64, event: StripeEvent, changed: &mut DirtyStripes) {
        match event {
            StripeEvent::Reading(number) => {
                let reading = &self.observations.readings[number];
                self.now[reading.copy] = Some(number);
                changed
                    .sources
                    .insert(self.observations.copies[reading.copy].source);
                if reading.contents.members().is_some() {
                    changed.read_ns = changed.read_ns.max(reading.read_ns);
                }
            }
            StripeEvent::Counts(node, counts) => {
                self.counts[node] = counts.then_some(at_ns);
                changed.nodes = true;
            }
        }
    }

    fn spares_now(&self) -> BTreeSet<Id> {
        let live = (0..self.now.len()).filter(|copy| self.live(*copy).is_some());
        self.observations
            .spares(live.filter_map(|copy| self.now[copy]))
    }

    /// The node and current contents of a copy, if the node is live.
    fn live(&self, copy: usize) -> Option<(Id, &CopyContents<'a>)> {
        let node = self.observations.copies[copy].node?;
        let since_ns = self.counts[node]?;
        let reading = &self.observations.readings[self.now[copy]?];
        let counts = reading.start_ns >= since_ns && reading.contents != CopyContents::Stopped;
        counts.then_some((node, &reading.contents))
    }

    fn draw(&self, member: Id, builder: &mut StripeBuilder, at_ns: u64, changed: &DirtyStripes) {
        let at_ns = builder.start_ns(at_ns, changed.read_ns);
        let mut roles = changed.nodes;
        for (number, source) in self.sources.iter().enumerate() {
            if changed.nodes || changed.sources.contains(source) {
                let (presence, words) = self.presence(number, member);
                set_from(&mut builder.stripes[number], at_ns, presence, words);
                roles |= *source != Source::Cache;
            }
        }
        if roles {
            set_from(&mut builder.roles, at_ns, self.role(member), None);
        }
    }

    fn presence(&self, source: usize, member: Id) -> (Presence, Option<String>) {
        let (mut listings, mut unread) = (Vec::new(), Vec::new());
        for copy in &self.copies[source] {
            let Some((node, contents)) = self.live(*copy) else {
                continue;
            };
            if self.sources[source] == Source::Raft && self.spares.contains(&node) {
                continue;
            }
            match contents.lists(member) {
                Some(lists) => listings.push((node, *copy, lists)),
                None => unread.push((node, *copy)),
            }
        }
        self.drop_outdated(&mut listings);
        let listing = |wanted: bool| -> Vec<(Id, usize)> {
            let such = listings.iter().filter(|(.., lists)| *lists == wanted);
            such.map(|(node, copy, _)| (*node, *copy)).collect()
        };
        let (inside, outside) = (listing(true), listing(false));
        let pending = inside.iter().any(|(_, copy)| {
            let contents = self.live(*copy);
            contents.is_some_and(|(_, contents)| is_pending(contents, member))
        });
        let names = |copies: &[(Id, usize)]| self.names(source, copies);
        match (inside.is_empty(), outside.is_empty(), unread.is_empty()) {
            (false, false, _) => {
                let words = format!(
                    "listed by {} but not by {}",
                    names(&inside),
                    names(&outside)
                );
                (Presence::Differ, Some(words))
            }
            (true, true, true) => (
                Presence::Unread(None),
                Some("no live node was read".to_owned()),
            ),
            (no_inside, no_outside, false) => {
                let rest = (!no_inside || !no_outside).then_some(!no_inside);
                (
                    Presence::Unread(rest),
                    Some(format!("not read on {}", names(&unread))),
                )
            }
            (true, false, true) => (Presence::Nowhere, None),
            (false, true, true) if pending => (Presence::Pending, None),
            (false, true, true) => (Presence::Everywhere, None),
        }
    }

    /// Drops readings that a newer reading of another copy on the same node contradicts.
    fn drop_outdated<T: PartialEq + Copy>(&self, contents: &mut Vec<(Id, usize, T)>) {
        if contents.iter().all(|(.., what)| *what == contents[0].2) {
            return;
        }
        let reading = |copy: usize| Some(&self.observations.readings[self.now[copy]?]);
        let all = contents.clone();
        contents.retain(|(node, copy, what)| {
            let until_ns = reading(*copy).map_or(0, |reading| reading.until_ns);
            !all.iter().any(|(other, newer, otherwise)| {
                other == node
                    && otherwise != what
                    && reading(*newer).is_some_and(|newer| newer.start_ns > until_ns)
            })
        });
    }

    /// `n1, n3 (list)`.
    fn names(&self, source: usize, copies: &[(Id, usize)]) -> String {
        let name = |(node, copy): &(Id, usize)| {
            let name = self.roster.name(*node);
            match self.observations.copies[*copy].label {
                Some(label) if self.labelled[source] => format!("{name} ({label})"),
                _ => name.to_owned(),
            }
        };
        let mut names: Vec<String> = copies.iter().take(NAMED_LIMIT).map(name).collect();
        if copies.len() > NAMED_LIMIT {
            names.push(format!("{} more", copies.len() - NAMED_LIMIT));
        }
        names.join(", ")
    }

    fn role(&self, member: Id) -> CombinedRole {
        let mut is_let_in = false;
        let mut roles: Vec<(Id, usize, Role)> = Vec::new();
        for (number, source) in self.sources.iter().enumerate() {
            if *source == Source::Cache {
                continue;
            }
            for copy in &self.copies[number] {
                let Some((node, contents)) = self.live(*copy) else {
                    continue;
                };
                if *source == Source::Raft && self.spares.contains(&node) {
                    continue;
                }
                is_let_in |= is_pending(contents, member);
                let given = contents.entries(member).filter_map(|entry| entry.role);
                roles.extend(given.map(|role| (node, *copy, role)));
            }
        }
        self.drop_outdated(&mut roles);
        match roles.first() {
            Some((.., first)) if roles.iter().any(|(.., role)| role != first) => {
                CombinedRole::Differ
            }
            _ if is_let_in => CombinedRole::Pending,
            Some((.., first)) => CombinedRole::Role(*first),
            None => CombinedRole::None,
        }
    }

    fn finish(&self, mut builder: StripeBuilder, until_ns: u64) -> Stripes {
        let sources = self
            .sources
            .iter()
            .zip(&mut builder.stripes)
            .map(|(source, intervals)| {
                close(intervals, until_ns);
                Stripe {
                    source: *source,
                    intervals: std::mem::take(intervals),
                }
            })
            .collect();
        close(&mut builder.roles, until_ns);
        builder
            .roles
            .retain(|stretch| stretch.value != CombinedRole::None);
        Stripes {
            sources,
            roles: builder.roles,
        }
    }
}

fn is_pending(contents: &CopyContents<'_>, member: Id) -> bool {
    contents
        .entries(member)
        .any(|entry| entry.state == Some(MemberState::Pending))
}

/// Sets the value from `at_ns` on. Equal neighbours merge; the last value for an instant wins.
fn set_from<T: PartialEq>(
    intervals: &mut Vec<ValueInterval<T>>,
    at_ns: u64,
    what: T,
    words: Option<String>,
) {
    let mut at_ns = at_ns;
    if let Some(last) = intervals.last() {
        if last.value == what && last.detail == words {
            return;
        }
        if last.from_ns >= at_ns {
            at_ns = last.from_ns;
            intervals.pop();
            return set_from(intervals, at_ns, what, words);
        }
    }
    if let Some(last) = intervals.last_mut() {
        last.to_ns = at_ns;
    }
    intervals.push(ValueInterval {
        from_ns: at_ns,
        to_ns: at_ns,
        value: what,
        detail: words,
    });
}

fn close<T>(intervals: &mut [ValueInterval<T>], until_ns: u64) {
    for number in 1..intervals.len() {
        intervals[number - 1].to_ns = intervals[number].from_ns;
    }
    if let Some(last) = intervals.last_mut() {
        last.to_ns = until_ns.max(last.from_ns);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        membership::stripes::tests::stretch,
        view::{Member, Reading, View},
    };

    #[test]
    fn equal_neighbours_merge_and_the_last_value_wins() {
        let mut intervals = Vec::new();
        set_from(&mut intervals, 5, Presence::Nowhere, None);
        set_from(&mut intervals, 7, Presence::Nowhere, None);
        set_from(&mut intervals, 9, Presence::Differ, None);
        set_from(&mut intervals, 9, Presence::Everywhere, None);
        close(&mut intervals, 20);
        assert_eq!(
            intervals,
            [
                stretch(5, 9, Presence::Nowhere),
                stretch(9, 20, Presence::Everywhere)
            ]
        );
    }

    /// The data folder is read every few samples only.
    #[test]
    fn a_stale_copy_is_not_a_disagreement() {
        let member = |raft_id| Member {
            name: Some(format!("n{raft_id}")),
            role: Some(Role::Voter),
            ..Member::default()
        };
        let view = |sample: u64, label: &str, members: &[u64]| View {
            sample,
            source: Source::Raft,
            label: Some(label.into()),
            node: "n1".into(),
            start_ns: 10 * sample,
            end_ns: 10 * sample + 1,
            reading: Reading::Members(members.iter().copied().map(member).collect()),
            raft: None,
        };
        let stripe = |views: &[View]| -> Vec<(u64, Presence)> {
            let mut roster = Roster::new([("n1", ""), ("n2", "")], [], &[]);
            let first = ["n1".to_owned()];
            let changes = Changes::new(&[], Some(&first), &roster, views);
            let observations = Observations::new(views, u64::MAX, &mut roster, &changes);
            let drawn = stripes(&observations, &roster, &changes, &[1], 100);
            let intervals = &drawn[&1].sources[0].intervals;
            intervals
                .iter()
                .map(|stretch| (stretch.from_ns, stretch.value))
                .collect()
        };
        let (both, one): (&[u64], &[u64]) = (&[1, 2], &[1]);
        let mut views = vec![
            view(0, "socket", both),
            view(0, "disk", both),
            view(1, "socket", one),
            view(2, "socket", one),
        ];
        let (inside, outside) = (Presence::Everywhere, Presence::Nowhere);
        assert_eq!(stripe(&views), [(0, inside), (10, outside)]);
        // Once read again, the disk has either caught up or really disagrees.
        views.push(view(3, "socket", one));
        views.push(view(3, "disk", one));
        assert_eq!(stripe(&views), [(0, inside), (10, outside)]);
        views.pop();
        views.push(view(3, "disk", both));
        assert_eq!(
            stripe(&views),
            [(0, inside), (10, outside), (30, Presence::Differ)]
        );
    }

    #[test]
    fn a_change_is_not_dated_before_its_operation() {
        let builder = StripeBuilder {
            invoked_ns: vec![3, 14, 40],
            stripes: Vec::new(),
            roles: Vec::new(),
        };
        assert_eq!(builder.start_ns(10, 20), 14);
        assert_eq!(builder.start_ns(20, 30), 20);
    }
}
