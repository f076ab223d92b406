//! Decides whether an episode can run on this system and lab.
//!
//! An episode may come from the file of another exploration, and its cues hold text from nodes. An episode that is not
//! offered must never be written as a scenario.

use harness_core::{
    campaign::lines::SourceLine,
    trigger::{FILE_POINT, LINE_POINT},
};
use harness_nemesis::plan::parse_trigger;
use serde_json::Value;

use super::{
    DURATIONS_MS, EpisodeSetting, MAX_DELAY_MS, Vocabulary, given,
    kinds::{PARTITION, WIPE, acts_at_entries, split_process},
};
use crate::explore::random::{
    episode::{Cue, Episode, EpisodeFault, Round, Victim},
    request::Request,
};

/// Characters that have a meaning in `--nemesis` or in a scenario, and so must not be in a function's name.
const SYNTAX: [char; 5] = [',', '$', '#', '@', '"'];

impl Vocabulary {
    pub fn offers(&self, episode: &Episode) -> bool {
        let Some(setting) = self.setting(episode) else {
            return false;
        };
        let mut rounds = episode.rounds.iter();
        episode.is_permitted(setting.initial, self.nodes.len())
            && !combines_wipe(episode)
            && episode.faults().filter(|(_, it)| it.is_long()).count() <= 1
            && rounds.all(|round| self.offers_round(setting, round))
    }

    fn offers_round(&self, setting: &EpisodeSetting, round: &Round) -> bool {
        let is_offered = |fault: &EpisodeFault| {
            self.offers_fault(setting, fault) && self.is_as_given(fault, &round.change)
        };
        self.offers_change(setting, &round.change) && round.faults.iter().all(is_offered)
    }

    fn offers_change(&self, setting: &EpisodeSetting, change: &Request) -> bool {
        match change.subject() {
            // Any other change would test only the base.
            subject if setting.forms_on_base() => {
                self.given_change.is_none()
                    && subject.and_then(Self::upgrade_of).as_ref() == Some(change)
            }
            Some(node) => self.changes_of(node).any(|offered| offered == *change),
            None => *change == Request::Idle,
        }
    }

    fn offers_fault(&self, setting: &EpisodeSetting, fault: &EpisodeFault) -> bool {
        let has_duration = DURATIONS_MS.contains(&fault.duration_ms)
            || Some(fault.duration_ms) == self.long_fault_ms;
        let has_kind = setting.has(&fault.kind) && has_duration;
        let has_nodes = fault.nodes().all(|node| node < self.nodes.len());
        let has_target = kind_takes_target(fault) && self.fits(&fault.kind, fault.target);
        has_kind && has_nodes && has_target && can_wait_for_cue(setting, fault)
    }

    /// Whether a round with this change may have the fault, under the user's `--nemesis` and `--only`.
    fn is_as_given(&self, fault: &EpisodeFault, change: &Request) -> bool {
        let misses_given_change = self.given_change.is_some() && *change == Request::Idle;
        !misses_given_change && self.given_faults.allows(&fault.kind, fault.target, change)
    }

    /// Whether the system can find the target, and the target runs the process that the kind may name.
    pub fn fits(&self, kind: &str, target: Victim) -> bool {
        if target == Victim::Leader && !self.reports_leader() {
            return false;
        }
        let (_, Some(name)) = split_process(kind) else {
            return true;
        };
        let Some(process) = self.offer.capabilities.process(Some(name)) else {
            return false;
        };
        match target {
            Victim::Node(node) => process.runs_on(node),
            // Any node that runs the system's first process can lead, so all such nodes must run the named process.
            Victim::Leader => self.offer.capabilities.process(None).is_some_and(|first| {
                let mut may_lead = (0..self.all_nodes.len()).filter(|node| first.runs_on(*node));
                may_lead.all(|node| process.runs_on(node))
            }),
            _ => true,
        }
    }
}

/// Whether the episode has a wipe beside another fault.
fn combines_wipe(episode: &Episode) -> bool {
    episode.faults().count() > 1 && episode.faults().any(|(_, fault)| fault.kind == WIPE)
}

fn kind_takes_target(fault: &EpisodeFault) -> bool {
    match fault.target {
        Victim::Mute(_) | Victim::Deaf(_) => fault.kind == PARTITION,
        // Wiping a majority loses data in any system.
        Victim::All | Victim::Majority if fault.kind == WIPE => false,
        // A partition needs nodes on its other side.
        Victim::All => fault.kind != PARTITION,
        _ => true,
    }
}

fn can_wait_for_cue(setting: &EpisodeSetting, fault: &EpisodeFault) -> bool {
    if let Cue::Entry(name, _) = &fault.cue {
        // Only the data layer sees file operations.
        let has_data_layer = setting.options.get("data-layer") == Some(&Value::Bool(true));
        let is_watched = has_data_layer || !name.starts_with(FILE_POINT);
        let can_act = given::can_have_crash_point(fault.target) && acts_at_entries(&fault.kind);
        if !is_watched || !can_act {
            return false;
        }
    }
    is_writable(&fault.cue)
}

/// Whether the cue can be written as a trigger. Its text comes from a node, and must not become syntax there.
pub fn is_writable(cue: &Cue) -> bool {
    match cue {
        Cue::During(delay_ms) => *delay_ms <= MAX_DELAY_MS,
        Cue::Entry(name, nth) if name.starts_with(LINE_POINT) => {
            *nth > 0 && SourceLine::of_trigger(name).is_some_and(|line| line.trigger() == *name)
        }
        Cue::Entry(name, nth) => {
            !name.contains(SYNTAX) && parse_trigger(&format!("fn={name}#{nth}")).is_ok()
        }
        Cue::Log(_, words) => {
            let is_plain = |letter: char| letter.is_ascii_alphabetic() || letter == ' ';
            words.chars().all(is_plain) && parse_trigger(&format!("log={words}")).is_ok()
        }
        Cue::Before | Cue::After | Cue::View(..) => true,
    }
}
