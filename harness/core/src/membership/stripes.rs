//! What the places of each source say together of each member, from moment to moment.
//!
//! At each moment the places on **live** nodes count: nodes that are certainly members ([`Changes::certain`]) and are not
//! stopped. One pass over all turns (a reading that says something new, a node that becomes a member or ceases to be one) draws
//! every member's stripes. What a spare says of raft does not count ([`spares`]), nor what a place said before another of the
//! same source on the same node said otherwise: it was only not read again yet.
//!
//! Since when something holds of a member is read off these stripes by checkers and report alike, so that both give one time.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    places::{Observations, Said, spares},
    roster::{Id, Roster},
    standing::Changes,
};
use crate::view::{MemberState, Role, Source};

/// Nodes that are named in the words of one stretch.
const NAMED_LIMIT: usize = 6;

/// What the places of one source say of a member, taken together. What is worse is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Presence {
    /// No place lists it.
    Nowhere,
    /// Every place lists it.
    Everywhere,
    /// Every place lists it, and some as pending.
    Pending,
    /// Some place could not be read; those that could list it (true), do not (false), or there is none.
    Unread(Option<bool>),
    /// Some list it, some do not.
    Differ,
}

impl Presence {
    /// In a few words.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Nowhere => "not in",
            Self::Everywhere => "in",
            Self::Pending => "in, pending",
            Self::Unread(Some(true)) => "in where it was read",
            Self::Unread(Some(false)) => "not in where it was read",
            Self::Unread(None) => "unread",
            Self::Differ => "nodes disagree",
        }
    }

    /// Whether the places that were read list it; none if they disagree.
    fn lists(self) -> Option<bool> {
        match self {
            Self::Everywhere | Self::Pending | Self::Unread(Some(true)) => Some(true),
            Self::Nowhere | Self::Unread(Some(false)) => Some(false),
            Self::Differ | Self::Unread(None) => None,
        }
    }
}

/// A stretch in which nothing changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stretch<T> {
    /// Its start.
    pub from_ns: u64,
    /// Its end.
    pub to_ns: u64,
    /// What holds.
    pub what: T,
    /// Who says what, where not all say the same.
    pub words: Option<String>,
}

/// One source of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stripe {
    pub source: Source,
    /// From the first reading to the last.
    pub stretches: Vec<Stretch<Presence>>,
}

impl Stripe {
    /// The stretch of a moment.
    #[must_use]
    pub fn at(&self, at_ns: u64) -> Option<&Stretch<Presence>> {
        self.stretches.get(place_at(&self.stretches, at_ns)?)
    }

    /// Since when the source says what it says at a moment; a time in which it was unread interrupts nothing.
    #[must_use]
    pub fn since(&self, at_ns: u64) -> Option<u64> {
        let place = place_at(&self.stretches, at_ns)?;
        let now = self.stretches[place].what;
        let mut since_ns = self.stretches[place].from_ns;
        for stretch in self.stretches[..place].iter().rev() {
            if stretch.what == Presence::Unread(None) {
                continue;
            }
            if stretch.what.lists() != now.lists() {
                break;
            }
            since_ns = stretch.from_ns;
        }
        Some(since_ns)
    }
}

/// The number of the stretch of a moment.
fn place_at<T>(stretches: &[Stretch<T>], at_ns: u64) -> Option<usize> {
    let place = stretches.partition_point(|stretch| stretch.from_ns <= at_ns);
    place.checked_sub(1)
}

/// A role, or why there is none to tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RoleSaid {
    /// No source gives one.
    None,
    /// All that give one give this.
    Role(Role),
    /// Let in, but its join has not ended.
    Pending,
    /// Two sources give two.
    Differ,
}

impl RoleSaid {
    /// In a word or two.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Role(role) => role.as_str(),
            Self::Pending => "pending",
            Self::Differ => "roles differ",
        }
    }
}

/// All that is said of one member over time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stripes {
    /// By source, in the order of [`Source::ALL`].
    pub sources: Vec<Stripe>,
    /// Its roles, caches left out; stretches without one are left out too.
    pub roles: Vec<Stretch<RoleSaid>>,
}

impl Stripes {
    /// The stretch of its role at a moment; none if no source gave it one then.
    #[must_use]
    pub fn role_at(&self, at_ns: u64) -> Option<&Stretch<RoleSaid>> {
        let stretch = self.roles.get(place_at(&self.roles, at_ns)?)?;
        (at_ns <= stretch.to_ns).then_some(stretch)
    }
}

/// Something that changes what the places say together.
enum Turn {
    /// Number of a reading.
    Reading(usize),
    /// A node is certainly a member from now on, or not.
    Counts(Id, bool),
}

/// What may look different after turns at one moment.
#[derive(Default)]
struct Changed {
    sources: BTreeSet<Source>,
    /// Which nodes count: then everything may.
    nodes: bool,
    /// When the last of the readings had been made.
    read_ns: u64,
}

/// The state of the sweep over time.
struct Sweep<'s, 'a> {
    seen: &'s Observations<'a>,
    roster: &'s Roster,
    sources: Vec<Source>,
    /// Places by source, in the order of `sources`.
    places: Vec<Vec<usize>>,
    /// Whether a source has more than one label.
    labelled: Vec<bool>,
    /// Reading of each place.
    now: Vec<Option<usize>>,
    /// Since when each node counts.
    counts: Vec<Option<u64>>,
    /// Whose raft does not count.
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
        // What happens at one moment is drawn once.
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

/// What has been drawn of one member so far.
struct Pen {
    /// When joins and removes of it were invoked.
    invoked_ns: Vec<u64>,
    stripes: Vec<Vec<Stretch<Presence>>>,
    roles: Vec<Stretch<RoleSaid>>,
}

impl Pen {
    /// When what readings of a sample show may have begun: not before an operation on the member that began during the sample,
    /// for that may have caused it.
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

    /// What a place of a live node says now, and the node.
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
                let words = format!("listed by {}; not by {}", names(&inside), names(&outside));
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
                    Some(format!("unread on {}", names(&unread))),
                )
            }
            (true, false, true) => (Presence::Nowhere, None),
            (false, true, true) if pending => (Presence::Pending, None),
            (false, true, true) => (Presence::Everywhere, None),
        }
    }

    /// Leaves out what a place said before another one of the same node, which was read again since, said otherwise.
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

/// Says what holds from then on.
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
    use crate::view::{Member, Reading, View};

    fn stretch(from_ns: u64, to_ns: u64, what: Presence) -> Stretch<Presence> {
        Stretch {
            from_ns,
            to_ns,
            what,
            words: None,
        }
    }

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

    #[test]
    fn since_passes_over_what_was_unread_and_stops_at_what_was_otherwise() {
        let stripe = Stripe {
            source: Source::Database,
            stretches: vec![
                stretch(0, 5, Presence::Everywhere),
                stretch(5, 8, Presence::Nowhere),
                stretch(8, 12, Presence::Pending),
                stretch(12, 15, Presence::Unread(None)),
                stretch(15, 20, Presence::Everywhere),
            ],
        };
        for (at_ns, since_ns) in [(3, 0), (6, 5), (9, 8), (16, 8), (20, 8)] {
            assert_eq!(stripe.since(at_ns), Some(since_ns), "{at_ns}");
        }
        assert_eq!(
            stripe.at(9).map(|stretch| stretch.what),
            Some(Presence::Pending)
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
        // Read again, it has followed, or it does contradict.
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
