//! The roles that the product is set to. A scenario's `shell` step can change them, so a run with such steps keeps
//! reading them from the product. Before the first step, and in other runs, the run's options hold.

pub use harness_core::meta::record::RoleSettings;
use harness_core::meta::{
    Meta,
    record::{Measurements, MembershipSettings, RoleReadings},
};

/// Stores a reading that began at `at_ns`; `None` if it failed.
pub fn record(meta: &mut Meta, at_ns: u64, settings: Option<RoleSettings>) {
    Measurements::update(meta, |measured| {
        // Even a failed reading shows that the settings can have changed.
        let readings = measured.role_readings.get_or_insert_default();
        let Some(settings) = settings else {
            return;
        };
        match readings.last_mut() {
            Some(last) if last.settings == settings => last.until_ns = at_ns,
            _ => readings.push(RoleReadings::new(at_ns, settings)),
        }
    });
}

/// The settings at that time. `None` if the system has none, or if they were not read after the last `shell` step.
pub(crate) fn at(meta: &Meta, at_ns: u64) -> Option<RoleSettings> {
    let measured = Measurements::of(meta);
    let steps = measured.shell_steps_ns.iter();
    let begun = steps.filter(|(start_ns, _)| *start_ns <= at_ns);
    let changed_ns = begun.map(|(_, end_ns)| *end_ns).max();
    let (Some(changed_ns), Some(readings)) = (changed_ns, measured.role_readings) else {
        return at_start(meta);
    };
    let last = readings.into_iter().rfind(|one| one.from_ns <= at_ns)?;
    (last.until_ns >= changed_ns).then_some(last.settings)
}

/// The settings with which the run formed its cluster.
fn at_start(meta: &Meta) -> Option<RoleSettings> {
    let settings = MembershipSettings::of(meta);
    let max_standby = settings.rest.map_or(0, |rest| rest.max_standby);
    Some(RoleSettings::new(
        settings.max_voters?,
        max_standby,
        Vec::new(),
    ))
}
