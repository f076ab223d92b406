//! Computes the stripes of all members in one pass over the readings and the changes of live nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::{Presence, RoleSaid, Stretch, Stripe, Stripes};
use crate::{
    membership::{
        places::{Observations, Said, spares},
        roster::{Id, Roster},
        standing::Changes,
    },
    view::{MemberState, Role, Source},
};

/// Maximum number of nodes named in the text of one interval.
const NAMED_LIMIT: usize = 6;

/// An event that can change the stripes.
enum Turn {
    /// Index of a reading.
    Reading(usize),
    /// A node starts or stops being a certain member.
    Counts(Id, bool),
}

/// The parts to recompute after the events of one instant.
#[derive(Default)]
struct Changed {
    sources: BTreeSet<Source>,
    /// The set of live nodes changed, which affects every source.
    nodes: bool,
    /// End of the latest of these readings.
    read_ns: u64,
}

/// State of the pass over all events.
struct Sweep<'s, 'a> {
    seen: &'s Observations<'a>,
    roster: &'s Roster,
    sources: Vec<Source>,
    /// Indices of copies, in the order of `sources`.
    places: Vec<Vec<usize>>,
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
#[must_use]
pub fn stripes(
    seen: &Observations<'_>,
    roster: &Roster,
    changes: &Changes<'_>,
    members: &[Id],
    until_ns: u64,
) -> BTreeMap<Id, Stripes> {
    let sources = seen.sources();
    let of = |source: Source| {
        let places = seen.places.iter().enumerate();
        places
            .filter(move |(_, place)| place.source == source)
            .map(|(number, _)| number)
            .collect::<Vec<_>>()
    };
    let places: Vec<Vec<usize>> = sources.iter().map(|source| of(*source)).collect();
    let labelled = places
        .iter()
        .map(|places| {
            let first = places.first().map(|place| seen.places[*place].label);
            places
                .iter()
                .any(|place| Some(seen.places[*place].label) != first)
        })
        .collect();
    let mut turns: Vec<(u64, Turn)> = roster
        .ids()
        .flat_map(|id| {
            changes
                .certain(id)
                .into_iter()
                .map(move |(at_ns, member)| (at_ns, Turn::Counts(id, member)))
        })
        .collect();
    let readings = seen.readings.iter().enumerate();
    turns.extend(readings.map(|(number, reading)| (reading.start_ns, Turn::Reading(number))));
    turns.sort_by_key(|(at_ns, _)| *at_ns);
    let mut sweep = Sweep {
        seen,
        roster,
        places,
        labelled,
        now: vec![None; seen.places.len()],
        counts: vec![None; roster.ids().end],
        spares: BTreeSet::new(),
        sources,
    };
    let mut pens: Vec<Pen> = members
        .iter()
        .map(|member| Pen {
            invoked_ns: changes
                .of(*member)
                .map(|change| change.operation.invoked_ns)
                .collect(),
            stripes: vec![Vec::new(); sweep.sources.len()],
            roles: Vec::new(),
        })
        .collect();
    let first_ns = seen.readings.first().map_or(0, |reading| reading.start_ns);
    let mut turns = turns
        .into_iter()
        .take_while(|(at_ns, _)| *at_ns < until_ns)
        .peekable();
    while let Some((at_ns, turn)) = turns.next() {
        // Apply all events of one instant before updating the stripes.
        let mut changed = Changed::default();
        sweep.apply(at_ns, turn, &mut changed);
        while let Some((_, turn)) = turns.next_if(|(next_ns, _)| *next_ns == at_ns) {
            sweep.apply(at_ns, turn, &mut changed);
        }
        if changed.nodes || changed.sources.contains(&Source::Raft) {
            sweep.spares = sweep.spares_now();
        }
        if at_ns < first_ns {
            continue;
        }
        for (member, pen) in members.iter().zip(&mut pens) {
            sweep.draw(*member, pen, at_ns, &changed);
        }
    }
    members
        .iter()
        .zip(pens)
        .map(|(member, pen)| (*member, sweep.done(pen, until_ns)))
        .collect()
}

/// The unfinished stripes of one member.
struct Pen {
    /// When joins and removes of it were invoked.
    invoked_ns: Vec<u64>,
    stripes: Vec<Vec<Stretch<Presence>>>,
    roles: Vec<Stretch<RoleSaid>>,
}

impl Pen {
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

impl<'a> Sweep<'_, 'a> {
    fn apply(&mut self, at_ns: u64, turn: Turn, changed: &mut Changed) {
        match turn {
            Turn::Reading(number) => {
                let reading = &self.seen.readings[number];
                self.now[reading.place] = Some(number);
                changed
                    .sources
                    .insert(self.seen.places[reading.place].source);
                if reading.said.members().is_some() {
                    changed.read_ns = changed.read_ns.max(reading.read_ns);
                }
            }
            Turn::Counts(node, counts) => {
                self.counts[node] = counts.then_some(at_ns);
                changed.nodes = true;
            }
        }
    }

    fn spares_now(&self) -> BTreeSet<Id> {
        let raft = self
            .sources
            .iter()
            .position(|source| *source == Source::Raft);
        let places = raft.map_or(&[] as &[usize], |raft| &self.places[raft]);
        spares(places.iter().filter_map(|place| self.live(*place)))
    }

    /// The node and current contents of a copy, if the node is live.
    fn live(&self, place: usize) -> Option<(Id, &Said<'a>)> {
        let node = self.seen.places[place].node?;
        let since_ns = self.counts[node]?;
        let reading = &self.seen.readings[self.now[place]?];
        let counts = reading.start_ns >= since_ns && reading.said != Said::Stopped;
        counts.then_some((node, &reading.said))
    }

    fn draw(&self, member: Id, pen: &mut Pen, at_ns: u64, changed: &Changed) {
        let at_ns = pen.start_ns(at_ns, changed.read_ns);
        let mut roles = changed.nodes;
        for (number, source) in self.sources.iter().enumerate() {
            if changed.nodes || changed.sources.contains(source) {
                let (held, words) = self.held(number, member);
                put(&mut pen.stripes[number], at_ns, held, words);
                roles |= *source != Source::Cache;
            }
        }
        if roles {
            put(&mut pen.roles, at_ns, self.role(member), None);
        }
    }

    fn held(&self, source: usize, member: Id) -> (Presence, Option<String>) {
        let (mut said_of, mut unread) = (Vec::new(), Vec::new());
        for place in &self.places[source] {
            let Some((node, said)) = self.live(*place) else {
                continue;
            };
            if self.sources[source] == Source::Raft && self.spares.contains(&node) {
                continue;
            }
            match said.lists(member) {
                Some(lists) => said_of.push((node, *place, lists)),
                None => unread.push((node, *place)),
            }
        }
        self.drop_outdated(&mut said_of);
        let listing = |wanted: bool| -> Vec<(Id, usize)> {
            let such = said_of.iter().filter(|(.., lists)| *lists == wanted);
            such.map(|(node, place, _)| (*node, *place)).collect()
        };
        let (inside, outside) = (listing(true), listing(false));
        let pending = inside.iter().any(|(_, place)| {
            let said = self.live(*place);
            said.is_some_and(|(_, said)| is_pending(said, member))
        });
        let names = |places: &[(Id, usize)]| self.names(source, places);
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
    fn drop_outdated<T: PartialEq + Copy>(&self, said: &mut Vec<(Id, usize, T)>) {
        if said.iter().all(|(.., what)| *what == said[0].2) {
            return;
        }
        let reading = |place: usize| Some(&self.seen.readings[self.now[place]?]);
        let all = said.clone();
        said.retain(|(node, place, what)| {
            let until_ns = reading(*place).map_or(0, |reading| reading.until_ns);
            !all.iter().any(|(other, newer, otherwise)| {
                other == node
                    && otherwise != what
                    && reading(*newer).is_some_and(|newer| newer.start_ns > until_ns)
            })
        });
    }

    /// `n1, n3 (list)`.
    fn names(&self, source: usize, places: &[(Id, usize)]) -> String {
        let name = |(node, place): &(Id, usize)| {
            let name = self.roster.name(*node);
            match self.seen.places[*place].label {
                Some(label) if self.labelled[source] => format!("{name} ({label})"),
                _ => name.to_owned(),
            }
        };
        let mut names: Vec<String> = places.iter().take(NAMED_LIMIT).map(name).collect();
        if places.len() > NAMED_LIMIT {
            names.push(format!("{} more", places.len() - NAMED_LIMIT));
        }
        names.join(", ")
    }

    fn role(&self, member: Id) -> RoleSaid {
        let mut is_let_in = false;
        let mut roles: Vec<(Id, usize, Role)> = Vec::new();
        for (number, source) in self.sources.iter().enumerate() {
            if *source == Source::Cache {
                continue;
            }
            for place in &self.places[number] {
                let Some((node, said)) = self.live(*place) else {
                    continue;
                };
                if *source == Source::Raft && self.spares.contains(&node) {
                    continue;
                }
                is_let_in |= is_pending(said, member);
                let given = said.entries(member).filter_map(|entry| entry.role);
                roles.extend(given.map(|role| (node, *place, role)));
            }
        }
        self.drop_outdated(&mut roles);
        match roles.first() {
            Some((.., first)) if roles.iter().any(|(.., role)| role != first) => RoleSaid::Differ,
            _ if is_let_in => RoleSaid::Pending,
            Some((.., first)) => RoleSaid::Role(*first),
            None => RoleSaid::None,
        }
    }

    fn done(&self, mut pen: Pen, until_ns: u64) -> Stripes {
        let sources = self
            .sources
            .iter()
            .zip(&mut pen.stripes)
            .map(|(source, stretches)| {
                close(stretches, until_ns);
                Stripe {
                    source: *source,
                    stretches: std::mem::take(stretches),
                }
            })
            .collect();
        close(&mut pen.roles, until_ns);
        pen.roles.retain(|stretch| stretch.what != RoleSaid::None);
        Stripes {
            sources,
            roles: pen.roles,
        }
    }
}

fn is_pending(said: &Said<'_>, member: Id) -> bool {
    said.entries(member)
        .any(|entry| entry.state == Some(MemberState::Pending))
}

/// Sets the value from `at_ns` on. Equal neighbours merge; the last value for an instant wins.
fn put<T: PartialEq>(stretches: &mut Vec<Stretch<T>>, at_ns: u64, what: T, words: Option<String>) {
    let mut at_ns = at_ns;
    if let Some(last) = stretches.last() {
        if last.what == what && last.words == words {
            return;
        }
        if last.from_ns >= at_ns {
            at_ns = last.from_ns;
            stretches.pop();
            return put(stretches, at_ns, what, words);
        }
    }
    if let Some(last) = stretches.last_mut() {
        last.to_ns = at_ns;
    }
    stretches.push(Stretch {
        from_ns: at_ns,
        to_ns: at_ns,
        what,
        words,
    });
}

fn close<T>(stretches: &mut [Stretch<T>], until_ns: u64) {
    for number in 1..stretches.len() {
        stretches[number - 1].to_ns = stretches[number].from_ns;
    }
    if let Some(last) = stretches.last_mut() {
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
    fn equal_neighbours_are_one_stretch_and_the_last_word_at_a_moment_counts() {
        let mut stretches = Vec::new();
        put(&mut stretches, 5, Presence::Nowhere, None);
        put(&mut stretches, 7, Presence::Nowhere, None);
        put(&mut stretches, 9, Presence::Differ, None);
        put(&mut stretches, 9, Presence::Everywhere, None);
        close(&mut stretches, 20);
        assert_eq!(
            stretches,
            [
                stretch(5, 9, Presence::Nowhere),
                stretch(9, 20, Presence::Everywhere)
            ]
        );
    }

    /// The data folder is read every few samples only.
    #[test]
    fn a_place_that_was_not_read_again_yet_contradicts_nobody() {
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
            let seen = Observations::new(views, u64::MAX, &mut roster, &changes);
            let drawn = stripes(&seen, &roster, &changes, &[1], 100);
            let stretches = &drawn[&1].sources[0].stretches;
            stretches
                .iter()
                .map(|stretch| (stretch.from_ns, stretch.what))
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
    fn what_a_sample_shows_does_not_begin_before_the_operation_that_began_during_it() {
        let pen = Pen {
            invoked_ns: vec![3, 14, 40],
            stripes: Vec::new(),
            roles: Vec::new(),
        };
        assert_eq!(pen.start_ns(10, 20), 14);
        assert_eq!(pen.start_ns(20, 30), 20);
    }
}
