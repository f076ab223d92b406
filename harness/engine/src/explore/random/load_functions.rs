//! The functions that a server enters under a data workload, at which later runs of lanes inject their faults.
//!
//! A timer hits the busy functions by itself. So the draw prefers those that are seldom entered, and those that have had no fault yet.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::trigger::FILE_POINT;
use harness_run::{coverage::Coverage, load::LoadedRun};
use rand::{RngCore, seq::IndexedRandom as _};
use serde::{Deserialize, Serialize};

use super::{episode::Cue, play::Play};
use crate::explore::vocabulary::is_writable;

const MAX_FUNCTIONS: usize = 5_000;
/// A function is busy if a node enters it this often within [`BUSY_WITHIN_NS`].
const BUSY_ENTRIES: usize = 12;
const BUSY_WITHIN_NS: u64 = 2_000_000_000;
const WEIGHT_OF_BUSY: f64 = 0.1;
/// What runs under any load is mostly a timer, an accessor, or the answer to the harness's own polls.
const WEIGHT_OF_COMMON: f64 = 0.1;
/// A function belongs to its workloads if no more than these enter it.
const OWN_WORKLOADS_MAX: usize = 2;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LoadFunctions(BTreeMap<String, LoadFunction>);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct LoadFunction {
    /// The workloads under which it was entered.
    workloads: BTreeSet<String>,
    /// The procedures and variations that all those runs had.
    needs: BTreeSet<String>,
    is_busy: bool,
    /// How many lanes were aimed at it.
    tried: u32,
}

fn circumstances(play: &Play) -> BTreeSet<String> {
    play.procedures
        .iter()
        .chain(&play.variations)
        .cloned()
        .collect()
}

impl LoadFunctions {
    /// Only entries before a node's first fault count, because the functions of a start need that fault.
    pub fn learn(&mut self, play: &Play, run: &LoadedRun, server: Option<&str>) {
        let load_end_ns = run.meta.phase("load").and_then(|phase| phase.end_ns);
        let (Ok(Some(coverage)), Some(load_end_ns)) = (Coverage::read(&run.folder), load_end_ns)
        else {
            return;
        };
        for entered in &coverage.entered {
            let faults = run
                .faults
                .iter()
                .filter(|fault| fault.nodes.contains(&entered.node));
            let until_ns = faults
                .filter_map(|fault| fault.asked_ns)
                .fold(load_end_ns.unsigned_abs(), u64::min);
            let is_in_load = entered
                .at_ns
                .iter()
                .any(|at_ns| (1..until_ns).contains(at_ns));
            if is_in_load
                && entered.process.as_deref() == server
                && !entered.name.starts_with(FILE_POINT)
            {
                self.add(play, &entered.name, &entered.at_ns);
            }
        }
        let watched = BTreeSet::from_iter(&coverage.watched);
        self.0
            .retain(|name, _| watched.is_empty() || watched.contains(name));
    }

    pub(super) fn add(&mut self, play: &Play, name: &str, entries_ns: &[u64]) {
        if self.0.len() >= MAX_FUNCTIONS || !is_writable(&Cue::Entry(name.to_owned(), 1)) {
            return;
        }
        let present = circumstances(play);
        let function = self
            .0
            .entry(name.to_owned())
            .or_insert_with(|| LoadFunction {
                needs: present.clone(),
                ..LoadFunction::default()
            });
        function.needs.retain(|it| present.contains(it));
        function.workloads.extend(play.workload.clone());
        let mut spans = entries_ns.windows(BUSY_ENTRIES);
        function.is_busy |=
            spans.any(|span| span[BUSY_ENTRIES - 1].abs_diff(span[0]) < BUSY_WITHIN_NS);
    }

    pub fn knows_workload_of(&self, play: &Play) -> bool {
        let mut workloads = self.0.values().flat_map(|it| &it.workloads);
        workloads.any(|name| play.workload.as_ref() == Some(name))
    }

    /// Draws a workload by the functions that most others do not enter.
    pub fn draw_workload<'a>(
        &self,
        workloads: &[&'a str],
        rng: &mut dyn RngCore,
    ) -> Option<&'a str> {
        let weight = |name: &&str| {
            let entered = self.0.values().filter(|it| it.workloads.contains(*name));
            entered.filter(|it| it.belongs_to_workloads()).count()
        };
        workloads.choose_weighted(rng, weight).ok().copied()
    }

    /// A function that this run should enter.
    pub fn draw(&mut self, play: &Play, rng: &mut dyn RngCore) -> Option<String> {
        let (workload, present) = (play.workload.as_ref()?, circumstances(play));
        let mut fitting = Vec::from_iter(&self.0);
        fitting.retain(|(_, it)| it.workloads.contains(workload) && it.needs.is_subset(&present));
        let name = fitting
            .choose_weighted(rng, |(_, it)| it.weight())
            .ok()?
            .0
            .clone();
        let tried = &mut self.0.get_mut(&name)?.tried;
        *tried = tried.saturating_add(1);
        Some(name)
    }
}

impl LoadFunction {
    fn belongs_to_workloads(&self) -> bool {
        self.workloads.len() <= OWN_WORKLOADS_MAX
    }

    fn weight(&self) -> f64 {
        let is_common = self.needs.is_empty() && !self.belongs_to_workloads();
        let by_rate = if self.is_busy { WEIGHT_OF_BUSY } else { 1.0 };
        let by_cause = if is_common { WEIGHT_OF_COMMON } else { 1.0 };
        by_rate * by_cause / (1.0 + f64::from(self.tried)).powi(2)
    }
}
