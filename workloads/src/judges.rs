//! Selects a run's checkers from `meta.json` alone, so that a stored run is judged the same way.

use harness_checkers::{
    digests, growth, holdings, linear, membership, raft,
    registry::{RegistryError, checker},
    replicas, requests, revisions, service,
};
use harness_core::{
    internal::{Effect, Effects},
    membership::{procedure, wrong::WRONG_REQUEST},
    meta::{
        Meta, RecordedChecker,
        record::{Measurements, MembershipSettings, RunSettings},
    },
    operation::ClusterChange,
    verdict::{COMPLETENESS, Checker},
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    promise::Promise,
    systems::{self, Symptom, SystemDescriptor},
    workload::{self, Checkers, membership::SingleChange},
};

/// The faults that cut the power, or simulate that, as they were released. The harness itself asks for a fault's effects.
pub const POWER_CUTS: [&str; 2] = ["lose-writes", "power-cut"];

/// The released name of [`POWER_CUTS`].
pub use self::POWER_CUTS as CUTS;
/// These judge the final probes, which a run with a single change does not have.
const OF_PROBES: [&str; 2] = ["membership-progress", "removed-is-out"];

/// The checkers of a run, in the order in which a report shows them.
/// Fails if a checker rejects the stored options.
pub fn checkers(meta: &Meta) -> Result<Vec<Box<dyn Checker>>, RegistryError> {
    let selected = checker_options(meta);
    selected
        .iter()
        .map(|(name, options)| checker(name, options))
        .collect()
}

/// What a run stores in [`Meta::checkers`].
pub fn recorded(meta: &Meta) -> Vec<RecordedChecker> {
    let record = |(name, options): (&str, Value)| RecordedChecker {
        name: name.to_owned(),
        options,
    };
    checker_options(meta).into_iter().map(record).collect()
}

/// The checkers of a stored run: those that it recorded, with their options, and any that were added since.
pub fn of_stored_run(meta: &Meta) -> Vec<RecordedChecker> {
    let mut all = meta.checkers.clone();
    for (position, today) in recorded(meta).into_iter().enumerate() {
        if all.iter().all(|known| known.name != today.name) {
            all.insert(position.min(all.len()), today);
        }
    }
    all
}

/// The names of a run's checkers with the options that each gets, in the same order.
pub fn checker_options(meta: &Meta) -> Checkers {
    let system = systems::stored(&meta.system, &meta.config);
    let explain = |symptom| (system?.explain)(meta, symptom);
    let explained =
        |key: &str, symptom| explain(symptom).map_or(Value::Null, |why| json!({ key: why }));
    // Gaps in the record come first: they qualify every other verdict.
    let mut all = vec![(COMPLETENESS, Value::Null)];
    if procedure::planned_names(meta).next().is_some() {
        all.push((membership::procedures::NAME, Value::Null));
    }
    if procedure::planned_names(meta).any(|name| name == WRONG_REQUEST) {
        all.push((membership::wrong::NAME, Value::Null));
    }
    let has_holdings = Measurements::of(meta).first_holdings.is_some();
    if has_holdings {
        all.push((holdings::NAME, Value::Null));
    }
    let is_raft_observed = Measurements::of(meta).is_raft_observed;
    let raft = is_raft_observed.then_some((raft::NAME, Value::Null));
    if SingleChange::is_of(meta) {
        let invariants = membership::INVARIANTS.iter().map(|it| it.name);
        let names = invariants.filter(|name| !OF_PROBES.contains(name));
        all.extend(names.chain(["faults"]).map(|name| (name, Value::Null)));
        if SingleChange::is_form_of(meta) {
            all.push(("availability", Value::Null));
        }
        // A system that cannot start on what a power cut left exits by itself.
        if meta
            .nemesis
            .iter()
            .any(|kind| Effects::of(kind).has(Effect::LosesUnsyncedWrites))
        {
            all.push(("crashes", Value::Null));
        }
        all.extend(raft);
        return all;
    }
    if let Ok(workload) = workload::named(&meta.workload) {
        all.extend((workload.checkers)(meta, explain(Symptom::StaleRead)));
    }
    if has_holdings {
        let kinds = crate::holdings::operation_kinds();
        ignore_operations(&mut all, kinds.iter().map(|kind| &*kind.f));
    }
    ignore_operations(&mut all, procedure::planned_names(meta));
    all.extend([
        ("stats", Value::Null),
        ("faults", Value::Null),
        (
            "availability",
            explained("explanation", Symptom::NoRecovery),
        ),
    ]);
    // A simulation has no processes and writes no logs.
    if !meta.simulated {
        all.extend([
            (
                "crashes",
                explained("explanation_for_sigsegv", Symptom::Segfault),
            ),
            ("logs", log_options(system)),
        ]);
    }
    if RunSettings::of(meta).checks_sql_errors {
        let options = crate::sql::impossible::checker_options(meta);
        all.push((harness_checkers::sql_errors::NAME, options));
    }
    if let Some(bounds) = RunSettings::of(meta).service_bounds {
        all.extend([(service::NAME, json!(bounds)), (growth::NAME, Value::Null)]);
    }
    if let Some(rules) = RunSettings::of(meta).request_rules {
        all.push((requests::NAME, json!(rules)));
    }
    let settings = MembershipSettings::of(meta);
    if settings.failure_domains.is_some() && settings.sources.is_some() {
        all.push((membership::spread::NAME, Value::Null));
    }
    all.extend(raft);
    let measured = Measurements::of(meta);
    if !measured.digests.is_empty() {
        all.push((digests::NAME, Value::Null));
    }
    // The survivor of a recovery may lack the newest revisions.
    if measured.has_revisions
        && !procedure::planned_changes(meta).contains(&ClusterChange::DropsOthers)
    {
        all.push((revisions::NAME, Value::Null));
    }
    if !meta.replicas.is_empty() {
        all.push((replicas::NAME, Value::Null));
    }
    all.extend(
        system
            .into_iter()
            .flat_map(|system| (system.checkers)(meta)),
    );
    // A run with a contradiction was refused before it began.
    let _ = Promise::of(meta).apply(&mut all);
    all
}

/// The checker of linearizability refuses operations that its model lacks, such as those of the phase `audit`.
fn ignore_operations<'a>(checkers: &mut Checkers, names: impl Iterator<Item = &'a str>) {
    let names = Vec::from_iter(names.map(str::to_owned));
    let own = checkers
        .iter_mut()
        .filter(|(name, _)| *name == "linearizable" && !names.is_empty());
    for (_, options) in own {
        let given = Vec::<String>::deserialize(&options["ignore"]);
        let mut ignored = given.unwrap_or_else(|_| linear::Options::default().ignore);
        let new = names.iter().filter(|name| !ignored.contains(name));
        ignored.extend(Vec::from_iter(new.cloned()));
        options["ignore"] = json!(ignored);
    }
}

fn log_options(system: Option<&SystemDescriptor>) -> Value {
    match system.map_or(&[][..], |system| system.log_errors) {
        [] => Value::Null,
        errors => json!({ "errors": errors.iter().copied().collect::<Value>() }),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use harness_config::options::Values;

    #[test]
    fn every_workload_has_a_checker_of_its_own() {
        for descriptor in workload::BUILT_IN {
            let name = descriptor.name;
            let kind = (descriptor.configure)(&mut Values::default()).unwrap();
            let meta = Meta {
                workload: name.to_owned(),
                system: "dqlite".to_owned(),
                workload_options: kind.options(),
                ..Meta::default()
            };
            let names: Vec<String> = checkers(&meta)
                .unwrap()
                .iter()
                .map(|checker| checker.name().to_owned())
                .collect();
            let own = match name {
                // Its rows are checked as in the set workload.
                "membership" => membership::INVARIANTS.len() + 1,
                _ => 1,
            };
            assert_eq!(names.len(), own + 6, "{name}: {names:?}");
        }
    }

    #[test]
    fn a_queue_is_drained_alone_and_beside_changes_of_membership() {
        let needs_drain = |name: &str, data: Option<&str>| {
            let (descriptor, mut values) = (workload::named(name).unwrap(), Values::default());
            values.set_defaults(descriptor.options);
            if let Some(data) = data {
                values.set(workload::membership::data::OPTION, data);
            }
            (descriptor.configure)(&mut values).unwrap().needs_drain()
        };
        assert!(needs_drain("queue", None));
        assert!(needs_drain("membership", Some("queue")));
        assert!(!needs_drain("set", None));
        assert!(!needs_drain("membership", Some("bank")));
    }

    #[test]
    fn segfault_is_explained_only_for_io_errors_on_raft_0_15() {
        let explained = |version: &str, fault: &str| {
            let node = harness_core::meta::NodeMeta {
                versions: [("libraft2".to_owned(), version.to_owned())].into(),
                ..Default::default()
            };
            let meta = Meta {
                system: "dqlite".to_owned(),
                workload: "bank".to_owned(),
                nemesis: vec![fault.to_owned()],
                nodes: vec![node],
                ..Meta::default()
            };
            let crashes = checker_options(&meta)
                .into_iter()
                .find(|(name, _)| *name == "crashes");
            crashes.unwrap().1 != Value::Null
        };
        assert!(explained("0.15.0-1", "io-error"));
        assert!(!explained("0.15.0-1", "kill"));
        assert!(!explained("0.18.1-1", "io-error"));
    }

    #[test]
    fn membership_is_judged_by_every_invariant_and_its_data_too() {
        let judged = |workload: &str| -> BTreeSet<String> {
            let meta = Meta {
                workload: workload.to_owned(),
                simulated: true,
                ..Meta::default()
            };
            let all = checkers(&meta).unwrap();
            all.iter()
                .map(|checker| checker.name().to_owned())
                .collect()
        };
        let names = judged("membership");
        for invariant in membership::INVARIANTS {
            assert!(names.contains(invariant.name), "{}", invariant.name);
        }
        for name in ["set-full", "stats", "faults", "availability"] {
            assert!(names.contains(name), "{name}");
        }
        assert!(!judged("set").contains("no-ghost"));
    }
}
