//! What the runs of an exploration may consist of: the changes, faults and settings that `harness run` accepts for
//! this system and lab.
//!
//! `discovery` finds those parts, `offers` decides whether an episode consists only of them, and `first_episodes`
//! try each part once. `kinds` reads and writes the text of a kind of fault, and `themes` has the options that only a
//! share of the runs get. `given` has what the user has narrowed the search to, and `data` what lanes vary.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use harness_core::membership::FailBy;
use harness_nemesis::fault::options::PROCESS;
use harness_workloads::{check::Catalog, systems::offer::SystemOffer};
use rand::{Rng, RngCore, seq::IndexedRandom as _};
use serde_json::Value;

mod data;
mod discovery;
mod first_episodes;
pub mod given;
mod kinds;
mod offers;
pub mod procedure;
pub mod survey_settings;
mod themes;

pub use self::{
    discovery::with_options,
    kinds::{
        BROKEN_DISK, FULL_DISK, KILL, PARTITION, PAUSE, STALL, STOP, WIPE, acts_on_thread,
        damages_files, effects_of, fault_of, is_power_cut, is_write_error, split_process,
        storage_option, with_process,
    },
    offers::is_writable,
    survey_settings::{SurveySettings, setting_of_label},
    themes::{Theme, ThemedOptions},
};
use self::{
    given::{GivenChange, GivenFaults, GivenLoad},
    kinds::DEFAULT_FAULTS,
    procedure::NamedProcedure,
};
use super::random::episode::{Episode, PLAIN_SETTING, Victim};
use crate::{explore::random::request::Request, run::PreparedRun};

/// The members that a cluster starts with, if the lab has enough nodes. Three is the fewest that tolerate a fault.
const USUAL_INITIAL_MEMBERS: usize = 3;
/// The longest ordinary fault of an episode. It is meant to outlast the short timers that an exploration sets.
const LONGEST_FAULT_MS: u64 = 6000;
/// The durations that a fault of an episode can have.
pub const DURATIONS_MS: [u64; 3] = [1000, 2500, LONGEST_FAULT_MS];
/// The longest time between the invocation of a change and a fault that is meant to come during that change.
pub const MAX_DELAY_MS: u64 = 2000;
/// If a node runs several processes, two in three faults target only one of them. The processes of a node then
/// disagree, which a fault of the whole node does not cause.
const RATIO_OF_SINGLE_PROCESS: (u32, u32) = (2, 3);

/// A configuration of the system for an episode.
#[derive(Clone, Debug)]
pub struct EpisodeSetting {
    /// The options in which it differs from the plain setting, as text.
    pub label: String,
    /// All options of the episode's scenario.
    pub options: BTreeMap<String, Value>,
    /// The number of members that the cluster starts with.
    pub initial: usize,
    /// The kinds of faults that a run with these options accepts.
    pub faults: Vec<String>,
}

impl EpisodeSetting {
    pub fn is_plain(&self) -> bool {
        self.label == PLAIN_SETTING
    }

    /// Whether the setting has this kind of fault. A fault that it has may also be limited to one process.
    pub fn has(&self, kind: &str) -> bool {
        let (without_process, _) = split_process(kind);
        let mut faults = self.faults.iter();
        faults.any(|offered| offered == kind || offered == without_process)
    }
}

/// One of the settings that the system itself declares. A play combines several of them.
#[derive(Clone)]
pub struct Variation {
    pub label: String,
    /// Only the options that the variation sets.
    pub options: BTreeMap<String, Value>,
    /// The most stand-bys. Any further member is a spare.
    pub stand_bys: usize,
    /// False if the system then spreads a change more slowly than the checkers expect its sources to agree.
    pub allows_changes: bool,
    /// Whether each change waits for a longer heartbeat than in the plain setting.
    pub has_slow_changes: bool,
    pub offer: Arc<SystemOffer>,
}

#[derive(Clone)]
pub struct Vocabulary {
    /// The names of all nodes of the lab.
    pub all_nodes: Vec<String>,
    /// The nodes that an episode may use. If members can change, the last node is left out: it is the canary, which
    /// the run joins at its end.
    pub nodes: Vec<String>,
    /// The settings of episodes. The first is the plain setting.
    pub settings: Vec<EpisodeSetting>,
    pub variations: Vec<Variation>,
    /// The data workloads.
    pub workloads: Vec<&'static str>,
    /// What the system offers in the plain setting. If its clusters hold instances, the search is about those.
    pub offer: Arc<SystemOffer>,
    /// Whether members can join and leave. Otherwise all nodes are members.
    pub has_changes: bool,
    /// The system's checks, and one for each procedure that has none.
    pub catalog: Arc<Catalog>,
    pub survey_settings: SurveySettings,
    /// The checks and situations to which `--only` limits a survey or a search. Empty for all.
    pub only_situations: Vec<String>,
    /// Whether the user has left the size of the lab to the harness.
    pub can_add_nodes: bool,
    /// The ways in which a join can be made to fail.
    pub join_failures: Vec<FailBy>,
    pub procedures: Vec<NamedProcedure>,
    /// Whether runs take `--sql`, `--ballast` and the steps that send special SQL.
    pub has_sql: bool,
    /// Whether the workload `api` has a description to take its requests from.
    pub has_description: bool,
    /// The themes that this system offers.
    pub themes: Vec<ThemedOptions>,
    /// The duration of a fault that outlasts the product's longest timeout, if the system states one.
    pub long_fault_ms: Option<u64>,
    pub data: data::DataSearch,
    pub given_faults: GivenFaults,
    pub given_load: GivenLoad,
    /// Set if `--only` limits the search to one change.
    pub given_change: Option<GivenChange>,
    /// A run of the plain setting. It has the system and the lab that all runs share.
    pub plain_run: Arc<PreparedRun>,
}

impl Vocabulary {
    /// The kinds of faults that at least one setting has, in alphabetical order.
    pub fn faults(&self) -> Vec<String> {
        let all = self.settings.iter().flat_map(|setting| &setting.faults);
        let distinct: BTreeSet<&String> = all.collect();
        distinct.into_iter().cloned().collect()
    }

    /// The kinds of faults that plays and lanes may use.
    pub fn faults_of_plays(&self) -> Vec<String> {
        let mut kinds = self.faults();
        kinds.retain(|kind| self.given_faults.fits_plays(kind));
        kinds
    }

    pub fn setting(&self, episode: &Episode) -> Option<&EpisodeSetting> {
        let of_themes = self.themes.iter().map(|themed| &themed.setting);
        let mut settings = self.settings.iter().chain(of_themes);
        settings.find(|setting| setting.label == episode.setting)
    }

    /// The number of members that a cluster of the plain setting starts with.
    pub fn initial_members(&self) -> usize {
        let plain = self.settings.first();
        plain.map_or(USUAL_INITIAL_MEMBERS, |plain| plain.initial)
    }

    /// Whether the system can say which node leads.
    pub fn reports_leader(&self) -> bool {
        self.offer.has("leader")
    }

    /// Whether the harness can assign roles and remove members by requests to raft itself, as on dqlite.
    pub fn exposes_raft(&self) -> bool {
        self.offer.has("raft")
    }

    /// Whether a check may inject this kind of fault. The validation of the check refuses one that no run has.
    pub fn permits_in_check(&self, kind: &str) -> bool {
        let is_chosen_by_search =
            !self.given_faults.kinds.is_empty() || DEFAULT_FAULTS.contains(&kind);
        !is_chosen_by_search || self.settings.iter().any(|setting| setting.has(kind))
    }

    /// Every change that the search may request for this node, whether or not the node is a member.
    pub fn changes_of(&self, node: usize) -> impl Iterator<Item = Request> {
        let mut changes = Vec::new();
        if self.has_changes {
            changes.extend([Request::Join(node, None), Request::Remove(node)]);
            if self.offer.can_leave() {
                changes.push(Request::Leave(node));
            }
            changes.push(Request::ForceRemove(node));
            changes.extend(self.failed_joins_of(node));
        }
        let is_drawn = |it: &&NamedProcedure| !it.is_for_survey() || self.given_change.is_some();
        let procedures = self.procedures.iter().filter(is_drawn);
        changes.extend(procedures.map(|procedure| Request::Procedure(node, *procedure)));
        if let Some(given) = self.given_change {
            changes.retain(|change| given.allows(change));
        }
        changes.into_iter()
    }

    fn failed_joins_of(&self, node: usize) -> impl Iterator<Item = Request> {
        let ways = self.join_failures.iter();
        ways.map(move |fail_by| Request::Join(node, Some(*fail_by)))
    }

    /// Draws whether a fault of this kind targets a single process, and which. Returns the kind with that option.
    pub fn draw_process(&self, kind: &str, target: Victim, rng: &mut dyn RngCore) -> String {
        let processes = self.offer.capabilities.processes();
        let takes_process = fault_of(kind).is_some_and(|fault| fault.options.contains(&PROCESS));
        let (numerator, denominator) = RATIO_OF_SINGLE_PROCESS;
        let targets_single_process =
            processes.len() > 1 && takes_process && rng.random_ratio(numerator, denominator);
        if !targets_single_process {
            return kind.to_owned();
        }
        let fitting: Vec<String> = processes
            .iter()
            .map(|process| with_process(kind, Some(process.name())))
            .filter(|narrowed| self.fits(narrowed, target))
            .collect();
        fitting.choose(rng).map_or(kind, String::as_str).to_owned()
    }
}
