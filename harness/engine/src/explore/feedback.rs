//! What a stored episode reached, and the points at which a further fault could be injected.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    meta::NodeMeta,
    order::OrderBy,
    trigger::{FILE_POINT, MemberCondition},
    view::{Member, MemberState, Reading, Role, Source, UnreadKind, View},
};
use harness_report::{model::log::LogClock, wall};
use harness_run::{
    coverage::Coverage,
    load::LoadedRun,
    scenario::{file::WrittenStep, outcome::StepLog},
};
use harness_workloads::membership::digest;
use serde::{Deserialize, Serialize};

use super::{
    episode::{Cue, Episode},
    vocabulary::is_writable,
};

const LINE_BYTES: usize = 400;
/// Lines of one log that are read.
const MAX_LINES: usize = 20_000;
/// A trigger needs so many characters of a line to be specific.
const PHRASE_CHARS: std::ops::RangeInclusive<usize> = 12..=80;
/// How long after the last step the points of the last round end.
const TAIL_NS: u64 = 1_000_000_000;

/// A trigger that fired, or would have, on a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Point {
    pub node: usize,
    pub cue: Cue,
    /// Of an entry, if the system names its processes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
}

impl Point {
    pub fn new(node: usize, cue: Cue) -> Self {
        Self {
            node,
            cue,
            process: None,
        }
    }
}

#[derive(Debug, Default)]
pub struct Observation {
    /// Without the faults that took no effect.
    pub episode: Episode,
    pub states: BTreeSet<String>,
    pub functions: BTreeSet<String>,
    pub file_classes: BTreeSet<String>,
    pub watched: BTreeSet<String>,
    /// By round, what happened after the last fault began.
    pub points: BTreeSet<(usize, Point)>,
    pub problems: Vec<String>,
}

/// The times at which rounds began and the last one ended, and from which points count.
struct Windows {
    bounds_ns: Vec<u64>,
    from_ns: u64,
}

impl Windows {
    fn round_at(&self, at_ns: u64) -> Option<usize> {
        let mut rounds = self.bounds_ns.windows(2);
        let round = rounds.position(|bounds| (bounds[0]..bounds[1]).contains(&at_ns));
        round.filter(|_| at_ns >= self.from_ns)
    }
}

impl Observation {
    /// `written` are the steps of the episode, which run one after the other. A play is read as an empty episode, and so has no points.
    pub fn of(episode: &Episode, written: &[WrittenStep], run: &LoadedRun) -> Self {
        let mut steps = StepLog::read(&run.folder)
            .ok()
            .flatten()
            .unwrap_or_default();
        let coverage = Coverage::read(&run.folder)
            .ok()
            .flatten()
            .unwrap_or_default();
        steps.faults.order_by_key(|fault| fault.line);
        let effect_ns = |index: usize| {
            let planned = &steps.faults.get(index)?.planned;
            let faults = run.faults.iter().filter(|it| it.took_effect());
            let mut own = faults.filter(|it| it.planned.is_some_and(|id| planned.contains(&id)));
            own.find_map(|fault| fault.observed_ns)
        };
        let phases = steps
            .steps
            .iter()
            .zip(written)
            .filter_map(|(record, step)| step.phase.as_ref().map(|_| record));
        let end_ns = steps.steps.iter().map(|it| it.end_ns + TAIL_NS).max();
        let windows = Windows {
            bounds_ns: phases.map(|it| it.start_ns).chain(end_ns).collect(),
            from_ns: (0..steps.faults.len())
                .filter_map(effect_ns)
                .max()
                .unwrap_or(0),
        };
        let mut seen = Self {
            episode: episode.with_faults(|index| effect_ns(index).is_some()),
            ..Self::default()
        };
        // The rounds that were not begun.
        seen.episode
            .rounds
            .truncate(windows.bounds_ns.len().saturating_sub(1));
        seen.states = states(&run.views, &run.meta.nodes);
        seen.add_views(run, &windows);
        seen.file_classes = file_classes(&coverage);
        seen.add_entries(coverage, &run.meta.nodes, &windows);
        seen.add_logs(run, &windows);
        seen.points.retain(|(_, point)| is_writable(&point.cue));
        seen
    }

    fn add_entries(&mut self, coverage: Coverage, nodes: &[NodeMeta], windows: &Windows) {
        for entered in coverage.entered {
            let node = nodes.iter().position(|node| node.name == entered.node);
            // In each round, the first entry that counts. A probe counts from the start of its round.
            for (round, bounds) in windows.bounds_ns.windows(2).enumerate() {
                let mut within = entered.at_ns.iter().filter(|at_ns| **at_ns >= bounds[0]);
                let first = within.position(|at_ns| windows.round_at(*at_ns) == Some(round));
                self.points.extend(node.zip(first).map(|(node, before)| {
                    let cue = Cue::Entry(entered.name.clone(), before as u64 + 1);
                    let process = entered.process.clone();
                    (round, Point { node, cue, process })
                }));
            }
            if !entered.name.starts_with(FILE_POINT) {
                self.functions.insert(entered.name);
            }
        }
        self.watched = coverage.watched.into_iter().collect();
        self.problems = coverage.problems;
    }

    fn add_logs(&mut self, run: &LoadedRun, windows: &Windows) {
        for log in &run.logs {
            let Some(node) = run.meta.nodes.iter().position(|it| it.name == log.node) else {
                continue;
            };
            let clock = LogClock::of(&run.meta, &run.meta.nodes[node]);
            for line in log.bytes.split(|byte| *byte == b'\n').take(MAX_LINES) {
                let text = String::from_utf8_lossy(&line[..line.len().min(LINE_BYTES)]);

                let at_ns = wall::stamp_in(line).and_then(|it| clock.of_run(it).try_into().ok());
                if let Some(round) = at_ns.and_then(|at_ns| windows.round_at(at_ns))
                    && let Some(words) = phrase(&text)
                {
                    let cue = Cue::Log(node, words.to_owned());
                    self.points.insert((round, Point::new(node, cue)));
                }
            }
        }
    }

    /// The states in which a source shows a round's subject, and did not before that round.
    fn add_views(&mut self, run: &LoadedRun, windows: &Windows) {
        for (round, of_round) in self.episode.rounds.iter().enumerate() {
            let Some(subject) = of_round.change.subject() else {
                continue;
            };
            let mut before = BTreeMap::new();
            for (view, members) in readings(&run.views) {
                let is_subject = |it: &&Member| node_of(it, &run.meta.nodes) == Some(subject);
                let entry = members.iter().find(is_subject);
                let node = run.meta.nodes.iter().position(|it| *it.name == *view.node);
                for (state, _) in MemberCondition::ALL {
                    let holds = state.is(entry);
                    let held = before.insert((&view.node, view.source, &view.label, state), holds);
                    if let (Some(node), true, Some(false)) = (node, holds, held)
                        && windows.round_at(view.start_ns) == Some(round)
                    {
                        let cue = Cue::View(view.source, subject, state);
                        self.points.insert((round, Point::new(node, cue)));
                    }
                }
            }
        }
    }
}

/// The current views of the nodes that know a cluster.
fn readings(views: &[View]) -> impl Iterator<Item = (&View, &[Member])> {
    let current = views.iter().filter(|view| !view.is_history());
    current.filter_map(|view| Some((view, view.members().filter(|it| !it.is_empty())?)))
}

fn node_of(member: &Member, nodes: &[NodeMeta]) -> Option<usize> {
    let mut parts = member.address.iter().flat_map(|it| it.split([':', '/']));
    let by_address = parts.find_map(|part| nodes.iter().position(|node| node.address == part));
    by_address.or_else(|| {
        nodes
            .iter()
            .position(|it| Some(&it.name) == member.name.as_ref())
    })
}

/// What the copies of all sources show of one node.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct NodeState<'a> {
    listings: BTreeSet<Listing<'a>>,
    is_stopped: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Listing<'a> {
    source: Source,
    label: Option<&'a str>,
    is_listed: bool,
    role: Option<Role>,
    state: Option<MemberState>,
    online: Option<bool>,
}

/// The distinct states of the sampler's rounds. A state says for each node what the copies of each source show of it,
/// and whether it runs. It does not say which node that is, nor which node has which copy.
pub fn states(views: &[View], nodes: &[NodeMeta]) -> BTreeSet<String> {
    let mut rounds: BTreeMap<u64, Vec<NodeState<'_>>> = BTreeMap::new();
    let empty = || vec![NodeState::default(); nodes.len()];
    for (view, members) in readings(views) {
        let round = rounds.entry(view.sample).or_insert_with(empty);
        for (node, facts) in round.iter_mut().enumerate() {
            let entry = members.iter().find(|it| node_of(it, nodes) == Some(node));
            facts.listings.insert(Listing {
                source: view.source,
                label: view.label.as_deref(),
                is_listed: entry.is_some(),
                role: entry.and_then(|member| member.role),
                state: entry.and_then(|member| member.state),
                online: entry.and_then(|member| member.online),
            });
        }
    }
    for view in views {
        if let Reading::Unread {
            kind: UnreadKind::Stopped,
            ..
        } = view.reading
            && let Some(node) = nodes.iter().position(|it| *it.name == *view.node)
            && let Some(round) = rounds.get_mut(&view.sample)
            && round[node].listings.iter().any(|listing| listing.is_listed)
        {
            round[node].is_stopped = true;
        }
    }
    let state = |mut round: Vec<NodeState<'_>>| {
        round.sort_unstable();
        digest(&serde_json::json!(round).to_string())
    };
    rounds.into_values().map(state).collect()
}

/// The longest word in the name of each file that several nodes wrote. A name on one node only may be random.
fn file_classes(coverage: &Coverage) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    let shared = coverage
        .entered
        .iter()
        .filter(|entered| !seen.insert(&entered.name));
    let classes = shared.filter_map(|entered| {
        let path = entered
            .name
            .strip_prefix(FILE_POINT)?
            .strip_prefix("write:")?;
        let name = path
            .rsplit('/')
            .next()
            .filter(|name| !name.starts_with('.'))?;
        name.split(|letter: char| !letter.is_ascii_lowercase())
            .filter(|word| word.len() > 1 && *word != "tmp")
            .max_by_key(|word| word.len())
    });
    classes.map(str::to_owned).collect()
}

/// The first stretch of whole words that is long enough to wait for.
fn phrase(line: &str) -> Option<&str> {
    let stretches = line.split(|it: char| !it.is_ascii_alphanumeric() && it != ' ');
    let is_digit = |it: char| it.is_ascii_digit();
    // A word with a digit is a name or an id, whose letters may differ in the next run too.
    let whole = stretches.flat_map(|stretch| {
        let last = stretch.matches(is_digit).count();
        stretch.split(is_digit).enumerate().map(move |(at, part)| {
            part.trim_start_matches(|it| at > 0 && it != ' ')
                .trim_end_matches(|it| at < last && it != ' ')
                .trim()
        })
    });
    whole
        .into_iter()
        .find(|it| PHRASE_CHARS.contains(&it.len()) && it.contains(' '))
}

#[cfg(test)]
mod tests {

    use super::*;

    /// Each of `lists` is a node with the members that it shows.
    fn state(lists: &[(usize, &[(usize, Role)])]) -> BTreeSet<String> {
        let nodes = Vec::from_iter((0..4).map(|at| NodeMeta {
            name: format!("n{at}"),
            address: format!("10.0.0.1{}", "1".repeat(at)),
            ..NodeMeta::default()
        }));
        let member = |(node, role): &(usize, Role)| Member {
            address: Some(format!("tcp:{}:9001", nodes[*node].address)),
            role: Some(*role),
            ..Member::default()
        };
        let views = lists.iter().map(|(node, members)| View {
            sample: 1,
            source: Source::Raft,
            label: None,
            node: nodes[*node].name.as_str().into(),
            start_ns: 0,
            end_ns: 0,
            reading: Reading::Members(members.iter().map(member).collect()),
            raft: None,
        });
        states(&Vec::from_iter(views), &nodes)
    }

    #[test]
    fn a_state_does_not_depend_on_which_node_is_which() {
        let (voter, spare) = (Role::Voter, Role::Spare);
        let first = state(&[(0, &[(0, voter), (1, spare)]), (1, &[(0, voter)])]);
        assert_eq!(first.len(), 1);
        let renamed = state(&[(2, &[(3, voter)]), (3, &[(2, spare), (3, voter)]), (0, &[])]);
        assert_eq!(renamed, first);
        let agreed: &[_] = &[(0, voter), (1, spare)];
        assert_ne!(state(&[(0, agreed), (1, agreed)]), first);
        assert_ne!(
            state(&[(0, &[(0, voter), (1, voter)]), (1, &[(0, voter)])]),
            first
        );
    }

    #[test]
    fn classes_of_files_leave_out_random_and_hidden_names() {
        let shared = [
            "write:N/tmp-image-N-N.meta",
            "write:wal/N.log",
            "write:.probe",
            "sync:folder",
        ];
        let entered = [&shared[..], &shared, &["write:tmp-xyzzy"]]
            .concat()
            .into_iter()
            .map(|name| harness_run::coverage::Entered {
                node: String::new(),
                name: format!("io={name}"),
                at_ns: Vec::new(),
                process: None,
            });
        let coverage = Coverage {
            entered: entered.collect(),
            ..Coverage::default()
        };
        assert_eq!(Vec::from_iter(file_classes(&coverage)), ["image", "log"]);
    }

    #[test]
    fn a_phrase_has_no_numbers_and_names() {
        let line = |n| {
            format!(
                "time=\"2026-12-2{n}T10:00:00Z\" level=error msg=\"Failed to reach n{n}\" id=ab{n}f"
            )
        };
        assert_eq!(phrase(&line(1)), Some("Failed to reach"));
        assert_eq!(phrase("3fe was removed by dae41"), Some("was removed by"));
        assert_eq!(phrase("a.*(b|c) $HOME, 12"), None);
    }
}
