//! The roles that the product is set to. A scenario's `shell` step can change them, so a run with such steps keeps
//! reading them from the product. Before the first step, and in other runs, the run's options hold.

use harness_core::{
    membership::{roster::host, shell},
    meta::Meta,
    view::Member,
};
use serde::{Deserialize, Serialize};

/// The field of `workload_options` that holds the readings. Absent if the settings cannot have changed.
const OPTION: &str = "role_settings";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoleSettings {
    pub max_voters: usize,
    pub max_standby: usize,
    /// The addresses of the members that are to be neither voters nor stand-bys.
    pub spares: Vec<String>,
}

/// Equal readings in a row, with the starts of the first and the last.
#[derive(Serialize, Deserialize)]
struct Readings {
    from_ns: u64,
    until_ns: u64,
    settings: RoleSettings,
}

impl RoleSettings {
    pub fn new(max_voters: usize, max_standby: usize, spares: Vec<String>) -> Self {
        Self {
            max_voters,
            max_standby,
            spares,
        }
    }

    pub(crate) fn is_spare(&self, member: &Member) -> bool {
        let own = member.address.as_deref().map(host);
        self.spares.iter().any(|spare| Some(host(spare)) == own)
    }
}

/// Stores a reading that began at `at_ns`; `None` if it failed.
pub fn record(meta: &mut Meta, at_ns: u64, settings: Option<RoleSettings>) {
    let stored = &mut meta.workload_options[OPTION];
    let mut all = Vec::<Readings>::deserialize(&*stored).unwrap_or_default();
    match (all.last_mut(), settings) {
        (Some(last), Some(settings)) if last.settings == settings => last.until_ns = at_ns,
        (_, Some(settings)) => all.push(Readings {
            from_ns: at_ns,
            until_ns: at_ns,
            settings,
        }),
        (_, None) => {}
    }
    *stored = serde_json::json!(all);
}

/// The settings at that time. `None` if the system has none, or if they were not read after the last `shell` step.
pub(crate) fn at(meta: &Meta, at_ns: u64) -> Option<RoleSettings> {
    let options = &meta.workload_options;
    let steps = shell::steps_ns(meta).into_iter();
    let ends = steps.filter_map(|(start_ns, end_ns)| (start_ns <= at_ns).then_some(end_ns));
    let (Some(changed_ns), Some(stored)) = (ends.max(), options.get(OPTION)) else {
        return Some(RoleSettings::new(
            usize::deserialize(&options["max_voters"]).ok()?,
            usize::deserialize(&options["rest"]["max_standby"]).unwrap_or(0),
            Vec::new(),
        ));
    };
    let mut all = Vec::<Readings>::deserialize(stored).ok()?.into_iter();
    let last = all.rfind(|readings| readings.from_ns <= at_ns)?;
    (last.until_ns >= changed_ns).then_some(last.settings)
}
