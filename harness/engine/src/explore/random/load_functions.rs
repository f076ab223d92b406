//! The functions that a server enters under a data workload, at which later runs inject their faults.

use std::collections::BTreeMap;

use harness_core::{sweep::short_name, trigger::FILE_POINT};
use harness_run::{coverage::Coverage, load::LoadedRun};
use rand::{RngCore, seq::IndexedRandom as _};
use serde::{Deserialize, Serialize};

use super::episode::Cue;
use crate::explore::vocabulary::is_writable;

const MAX_FUNCTIONS: usize = 5_000;

/// For each workload, its functions, and how many faults were aimed at each.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LoadFunctions(BTreeMap<String, BTreeMap<String, u32>>);

/// The package of a function of Go, or the prefix of one of C.
fn module_of(function: &str) -> &str {
    short_name(function)
        .split(['.', '_'])
        .next()
        .unwrap_or_default()
}

impl LoadFunctions {
    /// Returns true once for each workload, and with `may_repeat` for as long as it has no function. The caller then starts
    /// a run without faults to learn from.
    pub fn begin_to_learn(&mut self, workload: &str, may_repeat: bool) -> bool {
        let is_first = !self.0.contains_key(workload);
        let known = self.0.entry(workload.to_owned()).or_default();
        is_first || (may_repeat && known.is_empty())
    }

    pub fn learn(&mut self, workload: &str, run: &LoadedRun, server: Option<&str>) {
        let load_end_ns = run.meta.phase("load").and_then(|phase| phase.end_ns);
        let (Ok(Some(coverage)), Some(load_end_ns)) = (Coverage::read(&run.folder), load_end_ns)
        else {
            return;
        };
        let load_ns = 1..load_end_ns.unsigned_abs();
        for entered in &coverage.entered {
            // What a node enters only once is not worth waiting for.
            let repeats = entered
                .at_ns
                .iter()
                .filter(|at_ns| load_ns.contains(at_ns))
                .count()
                > 1;
            if repeats
                && entered.process.as_deref() == server
                && !entered.name.starts_with(FILE_POINT)
            {
                self.add(workload, &entered.name);
            }
        }
    }

    pub(super) fn add(&mut self, workload: &str, name: &str) {
        let functions = self.0.entry(workload.to_owned()).or_default();
        if functions.len() < MAX_FUNCTIONS && is_writable(&Cue::Entry(name.to_owned(), 1)) {
            functions.entry(name.to_owned()).or_default();
        }
    }

    /// A search has time for only some functions. The draw prefers those of small modules, and those that have had no fault.
    pub fn draw(&mut self, workload: &str, rng: &mut dyn RngCore) -> Option<String> {
        let functions = self.0.get_mut(workload)?;
        let mut sizes = BTreeMap::<&str, f64>::new();
        for name in functions.keys() {
            *sizes.entry(module_of(name)).or_default() += 1.0;
        }
        let weight = |name: &&String| {
            1.0 / (sizes[module_of(name)].sqrt() * (1.0 + f64::from(functions[*name])).powi(2))
        };
        let names = Vec::from_iter(functions.keys());
        let name = (*names.choose_weighted(rng, weight).ok()?).clone();
        let tried = functions.get_mut(&name)?;
        *tried = tried.saturating_add(1);
        Some(name)
    }
}
