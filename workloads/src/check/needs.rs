//! What a check needs of its system and its run.

use std::sync::Arc;

use super::{Catalog, Check, situation::Circumstances};
use crate::{
    api::{Task, writes::need_writes},
    holdings,
};

pub trait CheckNeeds {
    /// Whether it would pass without testing its subject, if the workload `api` may only read.
    fn needs_api_writes(&self) -> bool;

    /// If a system that `has` only some words of `needs` passes over every step, the first word that it lacks.
    fn need_of_all_steps(&self, has: impl Fn(&str) -> bool) -> Option<&String>;

    /// Whether its field `needs` names the holdings. These are an option of the system, which the harness then turns on.
    fn needs_holdings(&self) -> bool;
}

impl CheckNeeds for Check {
    fn needs_api_writes(&self) -> bool {
        let sent = self.written_steps().filter_map(|step| step.send.as_deref());
        need_writes(&sent.filter_map(Task::of_step).collect::<Vec<_>>())
    }

    fn need_of_all_steps(&self, has: impl Fn(&str) -> bool) -> Option<&String> {
        let of_steps = self
            .written_steps()
            .map(|step| step.needs.iter().find(|word| !has(word)));
        of_steps.collect::<Option<Vec<_>>>()?.first().copied()
    }

    fn needs_holdings(&self) -> bool {
        self.needs.iter().any(|word| word == holdings::OPTION.name)
    }
}

/// Gives each situation of a check that needs holdings a setting that has them. A walk keeps its own setting.
pub fn turn_on_needed_holdings(catalog: &mut Catalog) {
    let option = holdings::OPTION.name;
    for check in catalog
        .checks
        .iter_mut()
        .filter(|check| check.needs_holdings())
    {
        let check = Arc::make_mut(check);
        let mut entries = catalog.walks.iter().flat_map(|walk| &walk.entries);
        if check.circumstances.is_empty() && entries.all(|(name, _)| *name != check.name) {
            check.circumstances.push(Circumstances::default());
        }
        for Circumstances { setting, .. } in &mut check.circumstances {
            // A word such as `dense-load` stands for a whole setting, and takes no further option.
            let is_open = setting.contains('=')
                && Circumstances::options_of(setting).all(|(name, _)| name != option);
            if setting.is_empty() {
                *setting = format!("{option}=true");
            } else if is_open {
                *setting = format!("{option}=true+{setting}");
            }
        }
    }
}
