//! The verifier's simple model of a run: member identities, expected membership, and the sources' views.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    fault::FaultRecord,
    history::{Operation, Outcome},
    membership::{ChangeKind, Purpose, changes_in, member_of, procedure, shell},
    meta::record::{MembershipSettings, RunSettings},
    order::{InsertAll, OrderBy},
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
pub(super) struct VerifiedChange<'a> {
    pub operation: &'a Operation,
    pub kind: ChangeKind,
    pub purpose: Purpose,
    pub member: &'a str,
}

impl VerifiedChange<'_> {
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
pub(super) enum ImpliedMembership {
    In,
    Out,
    Indeterminate,
}

/// A source on one node: source, label and node.
pub(super) type SourceOnNode<'a> = (Source, Option<&'a str>, &'a str);

/// Sources with the members they list.
pub(super) type SourceListings<'a> = Vec<(SourceOnNode<'a>, &'a [Member])>;

pub(super) struct RunFacts<'a> {
    pub input: CheckInput<'a>,
    pub changes: Vec<VerifiedChange<'a>>,
    pub sources: Vec<Source>,
    /// Start and end of each `shell` step.
    pub shell_steps: Vec<(u64, u64)>,
    /// The views of each source, sorted by start time.
    readings: BTreeMap<SourceOnNode<'a>, Vec<&'a View>>,
    /// The time of the last view or completion.
    pub horizon_ns: u64,
    /// The initial members, if known.
    first: Option<BTreeSet<String>>,
    known: BTreeSet<&'a str>,
    /// Node names by host. If two nodes share a host, the later wins.
    by_host: BTreeMap<&'a str, &'a str>,
    by_fingerprint: BTreeMap<&'a str, String>,
    /// Node names by the names and hosts that their members got by a procedure or after a `shell` step.
    aliases: BTreeMap<&'a str, String>,
}

impl<'a> RunFacts<'a> {
    pub fn new(input: &CheckInput<'a>) -> Self {
        let operations = &input.history.operations;
        let of_operation = |operation: &'a Operation| {
            let changes = changes_in(operation).into_iter();
            changes.filter_map(move |(kind, purpose, name)| {
                let others = operation.input["others"].as_array().into_iter().flatten();
                let mut named = member_of(operation)
                    .into_iter()
                    .chain(others.filter_map(Value::as_str));
                Some(VerifiedChange {
                    operation,
                    kind,
                    purpose,
                    member: named.find(|member| *member == name)?,
                })
            })
        };
        let changes: Vec<VerifiedChange<'a>> = operations.iter().flat_map(of_operation).collect();
        let initial = MembershipSettings::initial_members_in(input.meta);
        let nodes = input.meta.nodes.iter().map(|node| node.name.as_str());
        let known = nodes.chain(changes.iter().map(|op| op.member));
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
            known: known.chain(initial.iter().flatten().copied()).collect(),
            changes,
            sources: Vec::new(),
            shell_steps: shell::steps_ns(input.meta),
            aliases: BTreeMap::new(),
            readings: BTreeMap::new(),
            horizon_ns: views.chain(ended).max().unwrap_or(0),
            first: None,
            by_host: nodes_at.collect(),
            by_fingerprint: BTreeMap::new(),
        };
        for view in input.views {
            world
                .readings
                .entry(source_of(view))
                .or_default()
                .push(view);
        }
        for readings in world.readings.values_mut() {
            readings.order_by_key(|view| (view.start_ns, view.end_ns));
        }
        for member in input.views.iter().filter_map(View::members).flatten() {
            if let (Some(print), Some(name)) = (&member.fingerprint, world.resolve_name(member)) {
                world.by_fingerprint.entry(print).or_insert(name);
            }
        }
        world.find_aliases();
        world.sources = world.find_sources();
        world.first = match initial {
            Some(names) => Some(names.into_iter().map(str::to_owned).collect()),
            None => world.seen_first(),
        };
        world
    }

    fn find_aliases(&mut self) {
        let (meta, views) = (self.input.meta, self.input.views);
        for node in meta
            .nodes
            .iter()
            .filter(|_| !procedure::planned_changes(meta).is_empty())
        {
            let address = node.address.parse().map(procedure::other_address);
            let new = [
                procedure::other_name(&node.name),
                address.map(|it| it.to_string()).unwrap_or_default(),
            ];
            let members = views.iter().filter_map(View::members).flatten();
            let words =
                members.flat_map(|it| [it.name.as_deref(), it.address.as_deref().map(host)]);
            for word in words
                .flatten()
                .filter(|word| new.iter().any(|new| new == word))
            {
                self.aliases.insert(word, node.name.clone());
            }
        }
        let mut by_raft_id: BTreeMap<u64, String> = BTreeMap::new();
        for view in self
            .input
            .views
            .iter()
            .filter(|_| !self.shell_steps.is_empty())
        {
            for member in view.members().unwrap_or_default() {
                let by_number = || by_raft_id.get(&member.raft_id?).cloned();
                let Some(node) = self.recognize(member).or_else(by_number) else {
                    continue;
                };
                by_raft_id.extend(member.raft_id.map(|id| (id, node.clone())));
                let words = [member.name.as_deref(), member.address.as_deref().map(host)];
                for word in words.into_iter().flatten() {
                    if self.after_shell(view.end_ns) {
                        self.aliases.entry(word).or_insert_with(|| node.clone());
                    }
                }
            }
        }
    }

    /// Whether a `shell` step had started by then.
    pub fn after_shell(&self, at_ns: u64) -> bool {
        self.shell_steps.iter().any(|(start, _)| *start <= at_ns)
    }

    /// The node's name for a name or address in the product's list.
    pub fn unalias<'n>(&'n self, listed: &'n str) -> &'n str {
        let alias = self.aliases.get(host(listed));
        alias
            .filter(|_| !self.known.contains(listed))
            .map_or(listed, String::as_str)
    }

    /// The start of a `shell` step since which all other members came to contradict the history about this one.
    pub fn changed_by_shell(&self, name: &str, at_ns: u64) -> Option<u64> {
        let own = self.changes.iter().filter(|op| {
            op.member == name && op.began() <= at_ns && op.operation.outcome != Outcome::Fail
        });
        let changed_ns = own.map(VerifiedChange::ended).max().unwrap_or(0);
        let mut starts = self.shell_steps.iter().map(|(start, _)| *start);
        let start_ns = starts.find(|start| (changed_ns..=at_ns).contains(start))?;
        let is_in = self.membership(name, at_ns) == ImpliedMembership::In;
        let all_contradict = |from_ns: u64, until_ns: u64| {
            let last = |of| {
                let mut views = self.readings(of).iter();
                let last = views.rfind(|view| view.start_ns <= until_ns)?;
                last.members().filter(|_| from_ns <= last.start_ns)
            };
            let mut listings = self.counted(until_ns, last);
            listings.retain(|((.., on), _)| *on != name);
            let mut lists = listings
                .iter()
                .map(|(_, members)| self.lists(members, name));
            !listings.is_empty() && lists.all(|lists| lists != is_in)
        };
        (all_contradict(0, at_ns) && !all_contradict(changed_ns, start_ns)).then_some(start_ns)
    }

    pub fn settle_ns(&self) -> u64 {
        let settle_ms = MembershipSettings::of(self.input.meta).settle_ms;
        settle_ms.unwrap_or(SETTLE_MS) * NS_PER_MS
    }

    pub fn recovery_ns(&self) -> u64 {
        let timeout_ms = RunSettings::of(self.input.meta).recovery_timeout_ms;
        timeout_ms.unwrap_or(RECOVERY_MS) * NS_PER_MS
    }

    /// Whether a node is meant to run at the end.
    pub fn should_run(&self, node: &str) -> bool {
        let live = RunSettings::of(self.input.meta).live_nodes;
        live.is_none_or(|live| live.iter().any(|name| name == node))
    }

    fn find_sources(&self) -> Vec<Source> {
        let given = MembershipSettings::of(self.input.meta).sources;
        let has = |source: &Source| match &given {
            Some(given) => given.contains(source),
            None => self.input.views.iter().any(|view| view.source == *source),
        };
        Source::ALL.into_iter().filter(has).collect()
    }

    /// The members in the earliest database or Raft view before any change.
    fn seen_first(&self) -> Option<BTreeSet<String>> {
        let changed = self
            .changes
            .iter()
            .map(VerifiedChange::began)
            .min()
            .unwrap_or(u64::MAX);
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
    fn resolve_name(&self, member: &Member) -> Option<String> {
        let name = member
            .name
            .as_deref()
            .filter(|name| self.known.contains(name));
        let lives = || {
            let address = member.address.as_deref()?;
            self.by_host.get(host(address)).copied()
        };
        name.or_else(lives).map(str::to_owned)
    }

    /// The node that an entry belongs to, by any of its attributes.
    fn recognize(&self, member: &Member) -> Option<String> {
        let by_print = || self.by_fingerprint.get(member.fingerprint.as_deref()?);
        let words = [member.name.as_deref(), member.address.as_deref().map(host)];
        let by_alias = || words.into_iter().find_map(|word| self.aliases.get(word?));
        self.resolve_name(member)
            .or_else(|| by_print().or_else(by_alias).cloned())
    }

    /// The member's node name, or a description that starts with "foreign".
    pub fn identify(&self, member: &Member) -> String {
        if let Some(name) = self.recognize(member) {
            return name;
        }
        let print = member.fingerprint.as_deref();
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
        members
            .iter()
            .map(|member| self.identify(member))
            .insert_all()
    }

    pub fn lists(&self, members: &[Member], name: &str) -> bool {
        members.iter().any(|member| self.identify(member) == name)
    }

    /// The whole name of a witness's member.
    pub fn subject(&self, member: Option<&str>) -> Option<String> {
        let strangers = self.input.views.iter().filter_map(View::members).flatten();
        let strangers = strangers.map(|member| self.identify(member));
        let all: BTreeSet<String> = self
            .known
            .iter()
            .map(|name| (*name).to_owned())
            .insert_all();
        let begins = |name: &String| super::is_meant(name, member);
        all.into_iter().chain(strangers).find(begins)
    }

    /// The expected membership at a time. It is certain if all changes that may be the last one agree.
    pub fn membership(&self, name: &str, at_ns: u64) -> ImpliedMembership {
        let of = |op: &&VerifiedChange<'a>| op.member == name && op.began() <= at_ns;
        let past: Vec<&VerifiedChange<'a>> = self.changes.iter().filter(of).collect();
        let over =
            |op: &&VerifiedChange<'a>| op.operation.outcome == Outcome::Ok && op.ended() <= at_ns;
        let done: Vec<&VerifiedChange<'a>> = past.iter().copied().filter(over).collect();
        let last = |op: &&&VerifiedChange<'a>| !done.iter().any(|other| op.before(other));
        let mut may: BTreeSet<bool> = done.iter().filter(last).map(|op| joins(op)).insert_all();
        if done.is_empty() {
            let Some(first) = &self.first else {
                return ImpliedMembership::Indeterminate;
            };
            may.insert(first.contains(name));
        }
        let open = past.iter().filter(|op| {
            let open = op.operation.outcome == Outcome::Info || op.ended() > at_ns;
            // A later successful change supersedes an indeterminate one.
            let overtaken = done.iter().any(|later| op.before(later));
            open && op.operation.outcome != Outcome::Fail && !overtaken
        });
        may.extend(open.map(|op| joins(op)));
        match (may.contains(&true), may.contains(&false)) {
            (true, false) => ImpliedMembership::In,
            (false, true) => ImpliedMembership::Out,
            _ => ImpliedMembership::Indeterminate,
        }
    }

    /// Whether a node was certainly a member for the whole interval.
    pub fn stayed(&self, name: &str, from_ns: u64, until_ns: u64) -> bool {
        let touched = |op: &VerifiedChange<'_>| {
            op.member == name && op.began() <= until_ns && op.ended() > from_ns
        };
        self.membership(name, from_ns) == ImpliedMembership::In && !self.changes.iter().any(touched)
    }

    /// Whether a fault may have been active in the interval.
    pub fn fault_active(&self, from_ns: u64, until_ns: u64) -> bool {
        let mut forces = self.input.faults.iter().filter_map(active_interval);
        forces.any(|(start, end)| start <= until_ns && end >= from_ns)
    }

    /// Whether nothing was done to the cluster for the settle time.
    pub fn is_quiescent(&self, at_ns: u64) -> bool {
        let changes = self.changes.iter().map(|op| (op.began(), op.ended()));
        let forming = [(0, 0)];
        let faults = self.input.faults.iter().filter_map(active_interval);
        let steps = self.shell_steps.iter().copied();
        let mut all = changes.chain(forming).chain(faults).chain(steps);
        let settle_ns = self.settle_ns();
        all.all(|(start, end)| start >= at_ns && end > 0 || end.saturating_add(settle_ns) <= at_ns)
    }

    /// The system's sources that have views of current, not historical, state.
    pub fn node_sources(&self) -> BTreeSet<SourceOnNode<'a>> {
        let now = |readings: &[&View]| readings.iter().any(|view| !view.is_history());
        let ours = self
            .readings
            .iter()
            .filter(|((source, ..), readings)| self.sources.contains(source) && now(readings));
        ours.map(|(of, _)| *of).insert_all()
    }

    /// The initial members; empty if unknown.
    pub fn first(&self) -> Vec<&str> {
        self.first.iter().flatten().map(String::as_str).collect()
    }

    /// The views of a source, sorted by start time.
    pub fn readings(&self, of: SourceOnNode<'a>) -> &[&'a View] {
        self.readings.get(&of).map_or(&[], Vec::as_slice)
    }

    /// A source's members at a time: from the view that spans it, or from the two around it if they agree.
    pub fn members_at(&self, of: SourceOnNode<'a>, at_ns: u64) -> Option<&'a [Member]> {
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
    pub fn listings_at(&self, at_ns: u64) -> SourceListings<'a> {
        self.counted(at_ns, |of| self.members_at(of, at_ns))
    }

    /// Keeps the sources on running members, except the Raft state of spares, which receive no log.
    pub fn counted(
        &self,
        at_ns: u64,
        listings: impl Fn(SourceOnNode<'a>) -> Option<&'a [Member]>,
    ) -> SourceListings<'a> {
        let says = |of: SourceOnNode<'a>| Some((of, listings(of)?));
        let all: SourceListings<'a> = self.node_sources().into_iter().filter_map(says).collect();
        let running: BTreeSet<&str> = all.iter().map(|((.., on), _)| *on).insert_all();
        let running = running.into_iter().filter(|node| self.runs(node, at_ns));
        let (certain, open): (BTreeSet<&str>, BTreeSet<&str>) = running
            .filter(|node| self.membership(node, at_ns) != ImpliedMembership::Out)
            .partition(|node| self.membership(node, at_ns) == ImpliedMembership::In);
        let listed = |node: &&str| {
            let mut listings = all.iter().filter(|((.., on), _)| certain.contains(on));
            listings.all(|(_, members)| self.lists(members, node))
        };
        let open = open.into_iter().filter(listed);
        let live: BTreeSet<&str> = open.chain(certain.iter().copied()).insert_all();
        let live = all.iter().filter(|((.., on), _)| live.contains(on));
        let live: SourceListings<'a> = live.copied().collect();
        let counts = |(of, _): &(SourceOnNode<'a>, &[Member])| {
            of.0 != Source::Raft || !self.spare(&live, of.2, at_ns)
        };
        live.iter().copied().filter(counts).collect()
    }

    /// Whether all voters list the node as a spare. A node that the leader or a later entry of the log has as a
    /// spare is no voter, whatever its own view says.
    fn spare(&self, listings: &[(SourceOnNode<'a>, &'a [Member])], node: &str, at_ns: u64) -> bool {
        let raft = || listings.iter().filter(|(of, _)| of.0 == Source::Raft);
        // Whether the copy's node leads, and the term and index of its configuration.
        let rank = |(of, members): &(SourceOnNode<'a>, &'a [Member])| {
            let mut views = self.readings(*of).iter();
            let at = views
                .rfind(|view| view.start_ns <= at_ns)
                .and_then(|view| view.raft);
            let at = at.unwrap_or_default();
            let is_own = |one: &Member| one.raft_id == at.leader && self.identify(one) == of.2;
            let leads = at.leader.is_some() && members.iter().any(is_own);
            (leads, at.index.map(|index| (at.entry_term, index)))
        };
        let demoted = |voter: &str| {
            let own = || raft().filter(|(of, _)| of.2 == voter).map(rank);
            let (leads, entry) = (own().any(|own| own.0), own().filter_map(|own| own.1).max());
            let demoting =
                raft().filter(|(_, members)| self.role(members, voter) == Some(Role::Spare));
            demoting
                .map(rank)
                .any(|other| (other.0 && !leads) || (entry.is_some() && other.1 > entry))
        };
        let voters = raft().filter(|(of, members)| {
            self.role(members, of.2) == Some(Role::Voter) && !demoted(of.2)
        });
        let mut roles = voters
            .map(|(_, members)| self.role(members, node))
            .peekable();
        roles.peek().is_some() && roles.all(|role| role == Some(Role::Spare))
    }

    pub fn role(&self, members: &[Member], name: &str) -> Option<Role> {
        let mut entries = members
            .iter()
            .filter(|member| self.identify(member) == name);
        entries.find_map(|member| member.role)
    }

    /// Whether a node is meant to run and its latest views did not find it stopped.
    pub fn runs(&self, node: &str, at_ns: u64) -> bool {
        let stopped = |of: SourceOnNode<'a>| {
            let readings = self.readings(of);
            let last = readings.iter().rfind(|view| view.start_ns <= at_ns);
            last.is_some_and(|view| is_stopped(view))
        };
        let own = self
            .node_sources()
            .into_iter()
            .filter(|(.., on)| *on == node);
        self.should_run(node) && !own.into_iter().any(stopped)
    }
}

fn joins(op: &VerifiedChange<'_>) -> bool {
    op.kind == ChangeKind::Join
}

fn source_of(view: &View) -> SourceOnNode<'_> {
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
pub(super) fn active_interval(fault: &FaultRecord) -> Option<(u64, u64)> {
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
