//! The verifier's simple model of a run: member identities, expected membership, and the sources' views.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    fault::FaultRecord,
    history::{Operation, Outcome},
    membership::{ChangeKind, Purpose, change, member_of},
    verdict::CheckInput,
    view::{Member, Reading, Role, Source, UnreadKind, View},
};
use serde_json::Value;

const NS_PER_MS: u64 = 1_000_000;
/// Defaults for runs without these options.
const SETTLE_MS: u64 = 30_000;
const RECOVERY_MS: u64 = 60_000;
/// Faults that do not keep the process down, even if the ledger marks them so.
const RUNNING: [&str; 3] = ["partition", "restart", "leader-transfer"];

/// A join or a remove.
#[derive(Clone, Copy)]
pub(super) struct Deed<'a> {
    pub operation: &'a Operation,
    pub kind: ChangeKind,
    pub purpose: Purpose,
    pub member: &'a str,
}

impl Deed<'_> {
    pub fn is(&self, kind: ChangeKind, outcome: Outcome) -> bool {
        (self.kind, self.operation.outcome) == (kind, outcome)
    }

    pub fn began(&self) -> u64 {
        self.operation.invoked_ns
    }

    pub fn ended(&self) -> u64 {
        self.operation.completed_ns.unwrap_or(u64::MAX)
    }

    /// Whether it was over when the other began.
    pub fn before(&self, other: &Self) -> bool {
        let ended = self.operation.completed_index;
        ended.is_some_and(|ended| ended < other.operation.index)
    }
}

/// Whether the history implies that a node is a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    In,
    Out,
    Open,
}

/// A source on one node: source, label and node.
pub(super) type Place<'a> = (Source, Option<&'a str>, &'a str);

/// Sources with the members they list.
pub(super) type Said<'a> = Vec<(Place<'a>, &'a [Member])>;

pub(super) struct World<'a> {
    pub input: CheckInput<'a>,
    pub deeds: Vec<Deed<'a>>,
    pub sources: Vec<Source>,
    /// The views of each source, sorted by start time.
    readings: BTreeMap<Place<'a>, Vec<&'a View>>,
    /// The time of the last view or completion.
    pub horizon_ns: u64,
    /// The initial members, if known.
    first: Option<BTreeSet<String>>,
    known: BTreeSet<&'a str>,
    /// Node names by host. If two nodes share a host, the later wins.
    housed: BTreeMap<&'a str, &'a str>,
    prints: BTreeMap<&'a str, String>,
}

impl<'a> World<'a> {
    pub fn new(input: &CheckInput<'a>) -> Self {
        let operations = &input.history.operations;
        let deed = |operation: &'a Operation| {
            let (kind, purpose) = change(&operation.f)?;
            let member = member_of(operation)?;
            Some(Deed {
                operation,
                kind,
                purpose,
                member,
            })
        };
        let deeds: Vec<Deed<'a>> = operations.iter().filter_map(deed).collect();
        let given = input.meta.workload_options["initial_members"].as_array();
        let told: Vec<&str> = given
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .collect();
        let nodes = input.meta.nodes.iter().map(|node| node.name.as_str());
        let known = nodes.chain(deeds.iter().map(|deed| deed.member));
        let with_address = input
            .meta
            .nodes
            .iter()
            .filter(|node| !node.address.is_empty());
        let nodes_at = with_address.map(|node| (host(&node.address), node.name.as_str()));
        let views = input.views.iter().map(|view| view.end_ns);
        let ended = operations.iter().filter_map(|one| one.completed_ns);
        let mut world = Self {
            input: *input,
            known: known.chain(told.iter().copied()).collect(),
            deeds,
            sources: Vec::new(),
            readings: BTreeMap::new(),
            horizon_ns: views.chain(ended).max().unwrap_or(0),
            first: None,
            housed: nodes_at.collect(),
            prints: BTreeMap::new(),
        };
        for view in input.views {
            world.readings.entry(place(view)).or_default().push(view);
        }
        for readings in world.readings.values_mut() {
            readings.sort_by_key(|view| (view.start_ns, view.end_ns));
        }
        for member in input.views.iter().filter_map(View::members).flatten() {
            if let (Some(print), Some(name)) = (&member.fingerprint, world.called(member)) {
                world.prints.entry(print).or_insert(name);
            }
        }
        world.sources = world.has();
        let told = told.into_iter().map(str::to_owned).collect();
        world.first = if given.is_some() {
            Some(told)
        } else {
            world.seen_first()
        };
        world
    }

    fn option(&self, name: &str) -> Option<u64> {
        self.input.meta.workload_options[name].as_u64()
    }

    pub fn settle_ns(&self) -> u64 {
        self.option("settle_ms").unwrap_or(SETTLE_MS) * NS_PER_MS
    }

    pub fn recovery_ns(&self) -> u64 {
        self.option("recovery_timeout_ms").unwrap_or(RECOVERY_MS) * NS_PER_MS
    }

    pub fn voters(&self) -> Option<u64> {
        self.option("max_voters")
    }

    /// Whether a node is meant to run at the end.
    pub fn meant(&self, node: &str) -> bool {
        let live = self.input.meta.workload_options["live_nodes"].as_array();
        live.is_none_or(|live| live.iter().any(|name| name == node))
    }

    fn has(&self) -> Vec<Source> {
        let given = self.input.meta.workload_options["sources"].as_array();
        let has = |source: &Source| match given {
            Some(given) => given.iter().any(|one| one == source.as_str()),
            None => self.input.views.iter().any(|view| view.source == *source),
        };
        Source::ALL.into_iter().filter(has).collect()
    }

    /// The members in the earliest database or Raft view before any change.
    fn seen_first(&self) -> Option<BTreeSet<String>> {
        let changed = self.deeds.iter().map(Deed::began).min().unwrap_or(u64::MAX);
        let says = |view: &&View| {
            view.end_ns < changed
                && !view.is_history()
                && [Source::Database, Source::Raft].contains(&view.source)
                && view.members().is_some_and(|members| !members.is_empty())
        };
        let first = self.input.views.iter().filter(says);
        let first = first.min_by_key(|view| (view.start_ns, view.end_ns))?;
        Some(self.names(first.members()?))
    }

    /// Resolves a member to a node by name or address.
    fn called(&self, member: &Member) -> Option<String> {
        let name = member
            .name
            .as_deref()
            .filter(|name| self.known.contains(name));
        let lives = || {
            let address = member.address.as_deref()?;
            self.housed.get(host(address)).copied()
        };
        name.or_else(lives).map(str::to_owned)
    }

    /// The member's node name, or a description that starts with "foreign".
    pub fn who(&self, member: &Member) -> String {
        let print = member.fingerprint.as_deref();
        let by_print = || self.prints.get(print?).cloned();
        if let Some(name) = self.called(member).or_else(by_print) {
            return name;
        }
        let certificate = print.map(|print| format!("certificate {print}"));
        let number = member.raft_id.map(|id| format!("raft id {id}"));
        let words = [
            member.name.clone(),
            member.address.clone(),
            certificate,
            number,
        ];
        let words = words.into_iter().flatten().next();
        format!(
            "foreign {}",
            words.unwrap_or_else(|| "without a name".to_owned())
        )
    }

    pub fn names(&self, members: &[Member]) -> BTreeSet<String> {
        members.iter().map(|member| self.who(member)).collect()
    }

    pub fn lists(&self, members: &[Member], name: &str) -> bool {
        members.iter().any(|member| self.who(member) == name)
    }

    /// The member whose name, possibly truncated, starts a witness's title.
    pub fn subject(&self, title: &str) -> Option<String> {
        let strangers = self.input.views.iter().filter_map(View::members).flatten();
        let strangers = strangers.map(|member| self.who(member));
        let all: BTreeSet<String> = self.known.iter().map(|name| (*name).to_owned()).collect();
        let begins = |name: &String| match title.split_once('…') {
            Some((cut, _)) if name.starts_with(cut) => true,
            _ => title
                .strip_prefix(name.as_str())
                .is_some_and(|rest| rest.starts_with(' ')),
        };
        all.into_iter().chain(strangers).find(begins)
    }

    /// The expected membership at a time. It is certain if all changes that may be the last one agree.
    pub fn standing(&self, name: &str, at_ns: u64) -> Standing {
        let of = |deed: &&Deed<'a>| deed.member == name && deed.began() <= at_ns;
        let past: Vec<&Deed<'a>> = self.deeds.iter().filter(of).collect();
        let over =
            |deed: &&Deed<'a>| deed.operation.outcome == Outcome::Ok && deed.ended() <= at_ns;
        let done: Vec<&Deed<'a>> = past.iter().copied().filter(over).collect();
        let last = |deed: &&&Deed<'a>| !done.iter().any(|other| deed.before(other));
        let mut may: BTreeSet<bool> = done.iter().filter(last).map(|deed| joins(deed)).collect();
        if done.is_empty() {
            let Some(first) = &self.first else {
                return Standing::Open;
            };
            may.insert(first.contains(name));
        }
        let open = past.iter().filter(|deed| {
            let open = deed.operation.outcome == Outcome::Info || deed.ended() > at_ns;
            // A later successful change supersedes an indeterminate one.
            let overtaken = done.iter().any(|later| deed.before(later));
            open && deed.operation.outcome != Outcome::Fail && !overtaken
        });
        may.extend(open.map(|deed| joins(deed)));
        match (may.contains(&true), may.contains(&false)) {
            (true, false) => Standing::In,
            (false, true) => Standing::Out,
            _ => Standing::Open,
        }
    }

    /// Whether a node was certainly a member for the whole interval.
    pub fn stayed(&self, name: &str, from_ns: u64, until_ns: u64) -> bool {
        let touched = |deed: &Deed<'_>| {
            deed.member == name && deed.began() <= until_ns && deed.ended() > from_ns
        };
        self.standing(name, from_ns) == Standing::In && !self.deeds.iter().any(touched)
    }

    /// Whether a fault may have been active in the interval.
    pub fn struck(&self, from_ns: u64, until_ns: u64) -> bool {
        let mut forces = self.input.faults.iter().filter_map(force);
        forces.any(|(start, end)| start <= until_ns && end >= from_ns)
    }

    /// Whether nothing was done to the cluster for the settle time.
    pub fn calm(&self, at_ns: u64) -> bool {
        let deeds = self.deeds.iter().map(|deed| (deed.began(), deed.ended()));
        let forming = [(0, 0)];
        let faults = self.input.faults.iter().filter_map(force);
        let mut all = deeds.chain(forming).chain(faults);
        let settle_ns = self.settle_ns();
        all.all(|(start, end)| start >= at_ns && end > 0 || end.saturating_add(settle_ns) <= at_ns)
    }

    /// The system's sources that have views of current, not historical, state.
    pub fn places(&self) -> BTreeSet<Place<'a>> {
        let now = |readings: &[&View]| readings.iter().any(|view| !view.is_history());
        let ours = self
            .readings
            .iter()
            .filter(|((source, ..), readings)| self.sources.contains(source) && now(readings));
        ours.map(|(of, _)| *of).collect()
    }

    /// The initial members; empty if unknown.
    pub fn first(&self) -> Vec<&str> {
        self.first.iter().flatten().map(String::as_str).collect()
    }

    /// The views of a source, sorted by start time.
    pub fn readings(&self, of: Place<'a>) -> &[&'a View] {
        self.readings.get(&of).map_or(&[], Vec::as_slice)
    }

    /// A source's members at a time: from the view that spans it, or from the two around it if they agree.
    pub fn said(&self, of: Place<'a>, at_ns: u64) -> Option<&'a [Member]> {
        let readings = self.readings(of);
        let before = readings.iter().rfind(|view| view.start_ns <= at_ns)?;
        let members = before.members()?;
        if before.end_ns >= at_ns {
            return Some(members);
        }
        let after = readings.iter().find(|view| view.start_ns > at_ns)?;
        let sorted = |members: &'a [Member]| {
            let mut all: Vec<&Member> = members.iter().collect();
            all.sort();
            all
        };
        (sorted(members) == sorted(after.members()?)).then_some(members)
    }

    /// The members listed by each relevant source at a time.
    pub fn all_said(&self, at_ns: u64) -> Said<'a> {
        self.counted(at_ns, |of| self.said(of, at_ns))
    }

    /// Keeps the sources on running members, except the Raft state of spares, which receive no log.
    pub fn counted(
        &self,
        at_ns: u64,
        said: impl Fn(Place<'a>) -> Option<&'a [Member]>,
    ) -> Said<'a> {
        let says = |of: Place<'a>| Some((of, said(of)?));
        let all: Said<'a> = self.places().into_iter().filter_map(says).collect();
        let running: BTreeSet<&str> = all.iter().map(|((.., on), _)| *on).collect();
        let running = running.into_iter().filter(|node| self.runs(node, at_ns));
        let (certain, open): (BTreeSet<&str>, BTreeSet<&str>) = running
            .filter(|node| self.standing(node, at_ns) != Standing::Out)
            .partition(|node| self.standing(node, at_ns) == Standing::In);
        let listed = |node: &&str| {
            let mut said = all.iter().filter(|((.., on), _)| certain.contains(on));
            said.all(|(_, members)| self.lists(members, node))
        };
        let open = open.into_iter().filter(listed);
        let live: BTreeSet<&str> = open.chain(certain.iter().copied()).collect();
        let live = all.iter().filter(|((.., on), _)| live.contains(on));
        let live: Said<'a> = live.copied().collect();
        let counts =
            |(of, _): &(Place<'a>, &[Member])| of.0 != Source::Raft || !self.spare(&live, of.2);
        live.iter().copied().filter(counts).collect()
    }

    /// Whether all voters list the node as a spare.
    fn spare(&self, said: &[(Place<'a>, &'a [Member])], node: &str) -> bool {
        let raft = said.iter().filter(|(of, _)| of.0 == Source::Raft);
        let voters = raft.filter(|(of, members)| self.role(members, of.2) == Some(Role::Voter));
        let mut roles = voters
            .map(|(_, members)| self.role(members, node))
            .peekable();
        roles.peek().is_some() && roles.all(|role| role == Some(Role::Spare))
    }

    pub fn role(&self, members: &[Member], name: &str) -> Option<Role> {
        let mut entries = members.iter().filter(|member| self.who(member) == name);
        entries.find_map(|member| member.role)
    }

    /// Whether a node is meant to run and its latest views did not find it stopped.
    fn runs(&self, node: &str, at_ns: u64) -> bool {
        let stopped = |of: Place<'a>| {
            let readings = self.readings(of);
            let last = readings.iter().rfind(|view| view.start_ns <= at_ns);
            last.is_some_and(|view| is_stopped(view))
        };
        let own = self.places().into_iter().filter(|(.., on)| *on == node);
        self.meant(node) && !own.into_iter().any(stopped)
    }
}

fn joins(deed: &Deed<'_>) -> bool {
    deed.kind == ChangeKind::Join
}

fn place(view: &View) -> Place<'_> {
    (view.source, view.label.as_deref(), &view.node)
}

pub(super) fn is_stopped(view: &View) -> bool {
    let stopped = UnreadKind::Stopped;
    matches!(&view.reading, Reading::Unread { kind, .. } if *kind == stopped)
}

/// Whether a fault keeps its nodes from running.
pub(super) fn stops(fault: &FaultRecord) -> bool {
    fault.keeps_node_down && !RUNNING.contains(&fault.kind.as_str())
}

/// The interval in which a fault may have been active; `None` if it was never requested or observed.
pub(super) fn force(fault: &FaultRecord) -> Option<(u64, u64)> {
    if fault.asked_ns.is_none() && fault.observed_ns.is_none() {
        return None;
    }
    let by_itself = fault.heal_asked_ns.filter(|_| fault.self_healed);
    let end_ns = fault.healed_ns.or(by_itself).unwrap_or(u64::MAX);
    Some((fault.intended_ns, end_ns))
}

/// An address without its port.
pub(super) fn host(address: &str) -> &str {
    if let Some((inside, _)) = address
        .strip_prefix('[')
        .and_then(|rest| rest.split_once(']'))
    {
        return inside;
    }
    match address.split_once(':') {
        Some((host, port)) if !port.contains(':') => host,
        _ => address,
    }
}
