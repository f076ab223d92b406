//! What runs may consist of: the changes, faults and settings that `harness run` accepts for this system and lab.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use harness_capabilities::Capabilities;
use harness_core::membership::{FailBy, procedure::Procedure};
use harness_nemesis::{
    fault::{AtFunction, Fault, options::PROCESS},
    faults,
    plan::parse_trigger,
};
use harness_report::campaign::{Configuration, exploration::Exploration};
use harness_run::scenario::file::ScenarioFile;
use harness_workloads::{
    systems::{OptionValues, from_file},
    workload::membership,
};
use rand::{Rng, RngCore, seq::IndexedRandom as _};
use serde_json::Value;

use super::episode::{Change, Cue, Episode, Injection, Victim};
use crate::{
    campaign::plan, failure::Failure, options::declared, request::RunRequest, run::PreparedRun,
};

pub const CUT: &str = "partition";
pub const STALL: &str = "stall-io";
/// Only for fixed members, and as the only fault of a run: a member that forgets what it promised may cost data.
pub const WIPE: &str = "wipe";
const OF_PROCESS: &str = "/process=";
/// Those that the system, the lab and the setting allow are used.
const DEFAULT_FAULTS: [&str; 7] = [
    "kill",
    CUT,
    "pause",
    "stop",
    STALL,
    "lose-writes",
    "power-cut",
];
/// Faults of the disk need it, so each of a system's own settings is also tried with it.
const LAYER: OptionValues = &[("data-layer", "true")];
/// Settings of any system.
const COMMON_SETTINGS: [OptionValues; 3] = [LAYER, &[("initial", "1")], &[("initial", "2")]];
const INITIAL: usize = 3;
/// Two members and a joiner besides the canary, or three fixed members.
const FEWEST_NODES: usize = 3;
pub const DURATIONS_MS: [u64; 3] = [1000, 2500, 6000];
pub const MAX_DELAY_MS: u64 = 2000;

/// A configuration of the system. The first of a vocabulary is the plain one, whose label is empty.
#[derive(Clone, Debug)]
pub struct Setting {
    pub label: String,
    pub options: BTreeMap<String, Value>,
    pub initial: usize,
    pub faults: Vec<String>,
}

/// One of the system's own settings. A play combines several.
#[derive(Clone)]
pub struct Variation {
    pub label: String,
    pub options: BTreeMap<String, Value>,
    pub voters: usize,
    /// Not if the system spreads a change more slowly than its sources must agree.
    pub allows_changes: bool,
}

#[derive(Clone)]
pub struct Vocabulary {
    pub all_nodes: Vec<String>,
    pub variations: Vec<Variation>,
    /// The data workloads.
    pub workloads: Vec<&'static str>,
    /// The most that the plain setting has.
    pub voters: usize,
    pub capabilities: Capabilities,
    /// Whether members can join and leave. Otherwise all nodes are members.
    pub has_changes: bool,

    /// Without the canary, which the run needs for its final probes.
    pub nodes: Vec<String>,
    pub settings: Vec<Setting>,
    pub join_failures: Vec<FailBy>,
    pub procedures: Vec<Procedure>,
    /// Whether restoring a saved cluster is faster than forming one.
    pub restores: bool,
    /// With the system and the lab that all episodes have.
    pub plain_run: Arc<PreparedRun>,
}

pub fn with_options(request: &RunRequest, options: &[(&str, &str)]) -> RunRequest {
    let with = |request: RunRequest, (name, value): &(&str, &str)| request.with(name, *value);
    options.iter().fold(request.clone(), with)
}

fn label(options: &[(&str, &str)]) -> String {
    Vec::from_iter(
        options
            .iter()
            .map(|(name, value)| format!("{name} {value}")),
    )
    .join(", ")
}

pub fn fault_of(kind: &str) -> Option<&'static Fault> {
    kind.split('/').next().and_then(faults::named)
}

/// The kind without its last option, if that names a process, and the name.
pub fn split_process(kind: &str) -> (&str, Option<&str>) {
    let split = kind
        .split_once(OF_PROCESS)
        .filter(|(_, name)| !name.contains('/'));
    split.map_or((kind, None), |(kind, name)| (kind, Some(name)))
}

pub fn with_process(kind: &str, process: Option<&str>) -> String {
    match process {
        Some(name) if !kind.contains(OF_PROCESS) => format!("{kind}{OF_PROCESS}{name}"),
        _ => kind.to_owned(),
    }
}

impl Setting {
    pub fn has(&self, kind: &str) -> bool {
        self.faults
            .iter()
            .any(|own| own == kind || own == split_process(kind).0)
    }
}

/// Whether the fault can be injected while a process stands at a function.
pub fn acts_at_entries(kind: &str) -> bool {
    fault_of(kind).is_some_and(|fault| !matches!(fault.at_function, AtFunction::Refused(_)))
}

impl Vocabulary {
    /// Fails if a run with these options is refused, or one of the faults that the exploration names.
    pub fn new(
        configuration: &Configuration,
        lab: Option<&Path>,
        exploration: &Exploration,
    ) -> Result<Self, Failure> {
        let faults = &exploration.faults[..];
        let request = plan::request(configuration, 0, lab);
        let prepared = PreparedRun::new(&request)?;
        let mut nodes = prepared.node_names();
        let has_changes = prepared.config.workload.membership().is_some();
        let fewest = FEWEST_NODES + usize::from(has_changes);
        if nodes.len() < fewest {
            return Err(Failure::usage(format!(
                "nodes: an exploration needs at least {fewest}, and the lab has {}; give it more",
                nodes.len()
            )));
        }
        let (request, initial) = if has_changes {
            nodes.pop();
            let initial = INITIAL.min(nodes.len() - 1);
            (request.with("initial", initial), initial)
        } else {
            (request, nodes.len())
        };
        let system = prepared.config.system;
        let rejoins =
            from_file::of(system).is_some_and(|loaded| loaded.definition.file.rejoin.is_some());
        let kinds = match faults {
            [] => Vec::from_iter(
                DEFAULT_FAULTS
                    .into_iter()
                    .chain(rejoins.then_some(WIPE))
                    .map(str::to_owned),
            ),
            given => given.to_vec(),
        };
        let with_fault = |request: &RunRequest, kind: &str| {
            PreparedRun::new(&request.clone().with("nemesis", format!("{kind}:one")))
        };
        let is_fixed = |(name, _): &(&str, &str)| {
            configuration.options.contains_key(*name)
                && exploration.short_timers.iter().all(|timer| timer != name)
        };
        let timing = |run: &PreparedRun| run.config.configured.on(&[]).timing();
        let voters = |run: &PreparedRun| {
            timing(run)
                .and_then(|timing| timing.max_voters)
                .unwrap_or(usize::MAX)
        };
        let (mut variations, mut own_settings) = (Vec::new(), Vec::new());
        for options in system
            .settings
            .iter()
            .filter(|options| !options.iter().any(is_fixed))
        {
            let Ok(run) = PreparedRun::new(&with_options(&request, options)) else {
                continue;
            };
            let allows_changes =
                timing(&run).is_none_or(|timing| timing.heartbeat <= timing.settle);
            own_settings.extend(allows_changes.then_some(*options));
            variations.push(Variation {
                label: label(options),
                options: scenario_options(&with_options(&RunRequest::default(), options))?,
                voters: voters(&run),
                allows_changes,
            });
        }
        let single = COMMON_SETTINGS.iter().chain(&own_settings);
        let layered = own_settings.iter().map(|own| [*own, LAYER].concat());
        let others = single.map(|options| options.to_vec()).chain(layered);
        let mut settings = Vec::new();
        for options in [Vec::new()].into_iter().chain(others) {
            let varied = with_options(&request, &options);
            let own = options.iter().find(|(name, _)| *name == "initial");
            let own = own.and_then(|(_, count)| count.parse().ok());
            if options.iter().any(is_fixed)
                || own >= Some(initial)
                || PreparedRun::new(&varied).is_err()
            {
                continue;
            }
            let offered = kinds
                .iter()
                .filter(|kind| with_fault(&varied, kind).is_ok());
            settings.push(Setting {
                label: label(&options),
                faults: offered.cloned().collect(),
                options: scenario_options(&varied)?,
                initial: own.unwrap_or(initial),
            });
        }
        for kind in faults {
            if settings
                .iter()
                .all(|setting| !setting.faults.contains(kind))
            {
                if has_changes && fault_of(kind).is_some_and(|fault| fault.changes_membership) {
                    return Err(Failure::usage(format!(
                        "nemesis: {kind} changes the membership, as the exploration does itself; leave it out"
                    )));
                }
                if let Some((bare, _)) = kind.split_once([':', '@']) {
                    return Err(Failure::usage(format!(
                        "nemesis: an exploration chooses targets and triggers itself; write {bare} in place of {kind}"
                    )));
                }
                // The refusal quotes the fault, so it is first tried as it was typed.
                PreparedRun::new(&request.clone().with("nemesis", kind.as_str()))?;
                with_fault(&request, kind)?;
            }
        }
        let is_offered = |procedure: &&Procedure| {
            PreparedRun::new(&request.clone().with("changes", procedure.as_str())).is_ok()
        };
        let mut join_failures = system.join_failures.to_vec();
        // Such a join may wait for minutes, which is no hang. A partition tries the same, and is known as a fault.
        join_failures.retain(|by| *by != FailBy::UnreachableMember);
        let workloads = system
            .offered_workloads()
            .into_iter()
            .map(|workload| workload.name);
        Ok(Self {
            has_changes,
            settings,
            variations,
            all_nodes: prepared.node_names(),
            voters: voters(&prepared),
            capabilities: prepared.config.configured.on(&[]).capabilities(),
            workloads: workloads
                .filter(|name| *name != membership::DESCRIPTOR.name)
                // A model rules some out.
                .filter(|name| {
                    PreparedRun::new(&request.clone().with(
                        if has_changes {
                            membership::data::OPTION
                        } else {
                            "workload"
                        },
                        *name,
                    ))
                    .is_ok()
                })
                .collect(),
            join_failures,
            procedures: Procedure::ALL.iter().filter(is_offered).copied().collect(),
            restores: prepared.config.gains_by_restoring(),
            plain_run: Arc::new(prepared),
            nodes,
        })
    }

    /// The kinds that some setting offers.
    pub fn faults(&self) -> Vec<String> {
        let all = self
            .settings
            .iter()
            .flat_map(|setting| setting.faults.clone());
        BTreeSet::from_iter(all).into_iter().collect()
    }

    pub fn setting(&self, episode: &Episode) -> Option<&Setting> {
        self.settings.iter().find(|it| it.label == episode.setting)
    }

    /// Whether the target is one that the system can name, and runs the process that the fault is for.
    pub fn fits(&self, kind: &str, target: Victim) -> bool {
        let name = split_process(kind).1;
        match (
            self.capabilities.process(name).filter(|_| name.is_some()),
            target,
        ) {
            (None, _) if name.is_some() => false,
            (_, Victim::Leader) if self.capabilities.leader.is_none() => false,
            (Some(process), Victim::Node(node)) => process.runs_on(node),
            (Some(process), Victim::Leader) => {
                self.capabilities.process(None).is_some_and(|server| {
                    (0..self.all_nodes.len())
                        .all(|node| process.runs_on(node) || !server.runs_on(node))
                })
            }
            _ => true,
        }
    }

    /// Limits two of three faults to one of the system's named processes.
    pub fn draw_process(&self, kind: &str, target: Victim, rng: &mut dyn RngCore) -> String {
        let processes = self.capabilities.processes();
        let is_limited = processes.len() > 1
            && fault_of(kind).is_some_and(|fault| fault.options.contains(&PROCESS))
            && rng.random_ratio(2, 3);
        let each = processes
            .iter()
            .filter(|_| is_limited)
            .map(|process| with_process(kind, Some(process.name())));
        let fitting = Vec::from_iter(each.filter(|kind| self.fits(kind, target)));
        fitting.choose(rng).map_or(kind, String::as_str).to_owned()
    }

    pub fn can_leave(&self) -> bool {
        self.capabilities
            .membership
            .iter()
            .any(|membership| membership.can_leave())
    }

    /// Every change of this node, whatever its standing.
    pub fn changes_of(&self, node: usize) -> impl Iterator<Item = Change> {
        let failed = self
            .join_failures
            .iter()
            .map(move |by| Change::Join(node, Some(*by)));
        let procedures = self
            .procedures
            .iter()
            .map(move |it| Change::Procedure(node, *it));
        let plain = [Change::Remove, Change::Leave, Change::ForceRemove].map(|it| it(node));
        [Change::Join(node, None)]
            .into_iter()
            .chain(plain)
            .chain(failed)
            .chain(procedures)
            .filter(|change| {
                self.has_changes && (self.can_leave() || !matches!(change, Change::Leave(_)))
            })
    }

    /// Each change once, the repairs after a failed join and a dead member, and each setting with a join, a failed
    /// join and a removal. They show which triggers there are.
    pub fn survey(&self) -> Vec<Episode> {
        let initial = self.settings.first().map_or(INITIAL, |plain| plain.initial);
        let (last, plain) = (initial - 1, |change| Episode::of("", change));
        let mut forced = plain(Change::Remove(last)).then(Change::ForceRemove(last));
        forced.rounds[0].faults.push(Injection {
            kind: "kill".to_owned(),
            target: Victim::Node(last),
            cue: Cue::Before,
            duration_ms: DURATIONS_MS[2],
        });
        let failed = |node| {
            self.join_failures
                .iter()
                .map(move |by| Change::Join(node, Some(*by)))
        };
        // The first node leads a new cluster.
        let mut all = vec![
            plain(Change::Idle),
            plain(Change::Remove(0)),
            forced.clone(),
            plain(Change::Remove(last)).then(Change::Join(last, None)),
        ];
        all.extend(
            self.changes_of(initial)
                .chain(self.changes_of(last))
                .map(plain),
        );
        all.push(forced.then(Change::Join(last, None)));
        all.extend(failed(initial).take(1).map(|join| {
            plain(join)
                .then(Change::ForceRemove(initial))
                .then(Change::Join(initial, None))
        }));
        for turn in 0..self.join_failures.len() + 2 {
            for setting in self.settings.iter().skip(1) {
                let mut changes = [Change::Join(setting.initial, None)]
                    .into_iter()
                    .chain(failed(setting.initial))
                    .chain([Change::Remove(0)]);
                // The layer does not change what the system does.
                let change = changes
                    .nth(turn)
                    .filter(|_| turn == 0 || setting.faults == self.settings[0].faults);
                all.extend(change.map(|change| Episode::of(&setting.label, change)));
            }
        }
        if !self.has_changes {
            all.extend(self.recoveries());
        }
        // Families and settings take turns, so that a short search has seen some of each.
        let (mut turns, mut ordered) = (BTreeMap::new(), BTreeMap::new());
        for episode in all.into_iter().filter(|episode| self.offers(episode)) {
            let change = episode.rounds[0].change;
            let turn = turns
                .entry(episode.setting.is_empty().then(|| change.family()))
                .or_insert(0);
            // Procedures are slow, and rare in use.
            *turn += if matches!(change, Change::Procedure(..)) {
                4
            } else {
                1
            };
            ordered.insert((*turn, ordered.len()), episode);
        }
        ordered.into_values().collect()
    }

    /// Each fault once on the first node, which leads a new cluster. With fixed members, only a recovery has new triggers.
    fn recoveries(&self) -> impl Iterator<Item = Episode> {
        self.faults().into_iter().filter_map(|kind| {
            let setting = self.settings.iter().find(|setting| setting.has(&kind))?;
            let mut episode = Episode::of(&setting.label, Change::Idle);
            episode.rounds[0].faults.push(Injection {
                kind,
                target: Victim::Node(0),
                cue: Cue::Before,
                duration_ms: DURATIONS_MS[2],
            });
            Some(episode)
        })
    }

    /// Whether the episode can run here. One that is not offered, as from another's file, must not be used.
    pub fn offers(&self, episode: &Episode) -> bool {
        let Some(setting) = self.setting(episode) else {
            return false;
        };
        let has_change = |change: Change| {
            let subject = change.subject();
            subject.is_none_or(|node| self.changes_of(node).any(|it| it == change))
        };
        episode.is_permitted(setting.initial, self.nodes.len())
            && episode.rounds.iter().all(|round| has_change(round.change))
            && episode.faults().all(|(_, fault)| {
                self.offers_fault(setting, fault)
                    && (fault.kind != WIPE || episode.faults().count() == 1)
            })
    }

    fn offers_fault(&self, setting: &Setting, fault: &Injection) -> bool {
        let fits_target = match fault.target {
            Victim::Mute(_) | Victim::Deaf(_) => fault.kind == CUT,
            Victim::All | Victim::Majority if fault.kind == WIPE => false,
            Victim::All => fault.kind != CUT,
            _ => true,
        };
        let fits_cue = match &fault.cue {
            Cue::Entry(name, _) => {
                let has_layer = setting.options.get("data-layer") == Some(&true.into());
                matches!(fault.target, Victim::Node(_))
                    && acts_at_entries(&fault.kind)
                    && (has_layer || !name.starts_with(harness_core::trigger::FILE_POINT))
            }
            _ => true,
        };
        setting.has(&fault.kind)
            && self.fits(&fault.kind, fault.target)
            && fits_target
            && fits_cue
            && is_writable(&fault.cue)
            && DURATIONS_MS.contains(&fault.duration_ms)
            && fault.nodes().all(|node| node < self.nodes.len())
    }

    /// The scenario of an offered episode, without conditions.
    pub fn scenario(&self, episode: &Episode) -> Option<ScenarioFile> {
        let setting = self.setting(episode).filter(|_| self.offers(episode))?;
        Some(ScenarioFile {
            title: episode.describe(&self.nodes),
            options: setting.options.clone(),
            steps: episode.steps(setting.initial, &self.nodes),
            ..ScenarioFile::default()
        })
    }
}

/// Whether the cue's text, which comes from a node, stays text in a trigger.
pub fn is_writable(cue: &Cue) -> bool {
    match cue {
        Cue::During(ms) => *ms <= MAX_DELAY_MS,
        Cue::Entry(name, nth) => {
            !name.contains([',', '$', '#', '@', '"'])
                && parse_trigger(&format!("fn={name}#{nth}")).is_ok()
        }
        Cue::Log(_, words) => {
            let is_plain = words
                .chars()
                .all(|it| it.is_ascii_alphabetic() || it == ' ');
            is_plain && parse_trigger(&format!("log={words}")).is_ok()
        }
        _ => true,
    }
}

/// The request's options with their declared types, except those that a scenario does not name.
fn scenario_options(request: &RunRequest) -> Result<BTreeMap<String, Value>, Failure> {
    let mut options = BTreeMap::new();
    for option in declared::all().filter(|option| !["lab", "seed"].contains(&option.name)) {
        if let Some(given) = request.options.get(option.name) {
            options.insert(option.name.to_owned(), option.typed(given)?);
        }
    }
    Ok(options)
}
