//! The static description of a system, available without nodes.

use std::{sync::Arc, time::Duration};

use harness_config::options::{OptionError, OptionSpec, Values};
use harness_core::{
    membership::{FailBy, known::KnownBehaviour},
    meta::Meta,
    seed::Seed,
};
use harness_lab::{Node, image::Software};
use serde_json::Value;

use super::{System, sampling};
use crate::workload::{self, Checkers, WorkloadDescriptor};

/// A system under test. Everything that depends on options or nodes is in [`System`]: capabilities, timing,
/// the crash-point filter, and the requirements that `doctor` checks.
pub struct SystemDescriptor {
    /// As in `--system`, and the name of its folder.
    pub name: &'static str,
    /// A few words for `--help`.
    pub description: &'static str,
    /// A simulation needs no lab and takes no faults, and every output says that it is one.
    pub simulated: bool,
    pub options: &'static [OptionSpec],
    /// The installable software: one entry for each version, the default first.
    pub software: &'static [Software],
    /// The workloads that it offers; the first is the default.
    pub workloads: &'static [&'static WorkloadDescriptor],
    /// The values of `--fail-by` that it offers; the first is the default.
    pub join_failures: &'static [FailBy],
    /// The share of each node in the default `--sample-interval`; zero if its sources are cheap to read.
    pub sample_interval_per_node: Duration,
    /// Reads and checks its options, whose declared defaults are set. In a run, the common options are there
    /// too.
    pub configure: fn(&mut Values) -> Result<Configured, OptionError>,
    /// The inverse of [`Configured::stored`], for `lab heal`. It must read what released versions stored.
    pub restore: fn(&Value) -> Option<Configured>,
    /// Stored in `meta.json` for the membership checkers.
    pub known_behaviour: fn() -> KnownBehaviour,
    /// A known cause of a symptom in this run, shown beside the witness.
    pub explain: fn(&Meta, Symptom) -> Option<&'static str>,
    /// Lines of its logs that only a broken program prints, each a kind and a regular expression. The checker `logs`
    /// knows those of the C library, Go, Rust, Erlang, Java, Python and dqlite.
    pub log_errors: &'static [(&'static str, &'static str)],
    /// Further checkers of its runs.
    pub checkers: fn(&Meta) -> Checkers,
    /// For bug reports: what a user of the product types for what the harness does.
    pub by_hand: &'static [ByHand],
    /// For `harness explore`: options that make defects show sooner, above all by short timers.
    pub short_timers: OptionValues,
    /// For `harness explore`: other configurations, each of which changes what the system does.
    pub settings: &'static [OptionValues],
}

/// Options of a system with their values. A version of the system that refuses them goes without.
pub type OptionValues = &'static [(&'static str, &'static str)];

/// An action (`join`, `remove`, `force-remove` or a kind of fault), where it is typed, and the command. `{node}` and
/// `{address}` stand for the node that it is about.
pub type ByHand = [&'static str; 3];

/// A finding of a checker that a system may be able to explain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    StaleRead,
    /// A node accepts no write after healing.
    NoRecovery,
    Segfault,
}

type Make = dyn Fn(&[Node], Seed) -> Arc<dyn System> + Send + Sync;

/// A system with valid options.
#[derive(Clone)]
pub struct Configured {
    /// The software that the image needs for these options.
    pub software: Option<&'static Software>,
    /// An object whose keys are added to `config` in `meta.json` and in the ledger. Use the system's name as
    /// the key.
    pub stored: Value,
    /// Makes the system on these nodes without touching them. There may be no nodes.
    pub make: Arc<Make>,
}

impl Configured {
    /// A system that needs no software beyond the lab's image, and stores nothing.
    pub fn new<S: System + 'static>(make: impl Fn(&[Node]) -> S + Send + Sync + 'static) -> Self {
        Self {
            software: None,
            stored: Value::Null,
            make: Arc::new(move |nodes, _| Arc::new(make(nodes))),
        }
    }

    /// The system on these nodes, outside a seeded run.
    pub fn on(&self, nodes: &[Node]) -> Arc<dyn System> {
        (self.make)(nodes, Seed(0))
    }
}

impl SystemDescriptor {
    /// The defaults, for use as `SystemDescriptor { workloads, ..SystemDescriptor::new(…) }`.
    pub const fn new(
        name: &'static str,
        description: &'static str,
        configure: fn(&mut Values) -> Result<Configured, OptionError>,
    ) -> Self {
        Self {
            name,
            description,
            simulated: false,
            options: &[],
            software: &[],
            workloads: &[],
            join_failures: &[],
            sample_interval_per_node: Duration::ZERO,
            configure,
            restore: |_| None,
            known_behaviour: KnownBehaviour::default,
            explain: |_, _| None,
            log_errors: &[],
            checkers: |_| Vec::new(),
            by_hand: &[],
            short_timers: &[],
            settings: &[],
        }
    }

    /// Its own workloads, then those that name it.
    pub fn offered_workloads(&self) -> Vec<&'static WorkloadDescriptor> {
        let others = workload::WORKLOADS.all().iter();
        let others = others.filter(|workload| workload.also_on.contains(&self.name));
        self.workloads.iter().chain(others).copied().collect()
    }

    /// The values of `--system` that mean it: its name, then `NAME@VERSION` for each version.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        let versions = self.software.iter().map(|software| software.name);
        std::iter::once(self.name).chain(versions.filter(|name| *name != self.name))
    }

    /// The version that `--system` names, else the default one.
    pub fn software_for(&self, values: &Values) -> Option<&'static Software> {
        let named = values.text("system").and_then(|name| self.version(name));
        named.or(self.software.first())
    }

    /// The software of exactly this name: one of its own, or that with a published version of its Go library.
    pub fn version(&self, name: &str) -> Option<&'static Software> {
        let own = self.software.iter().find(|software| software.name == name);
        own.or_else(|| {
            name.strip_prefix(self.name)?.strip_prefix('@')?;
            Software::named(name, super::catalog()).ok()
        })
    }

    /// The way to fail a join that `--fail-by` names, else the default one.
    pub fn join_failure(&self, given: Option<&str>) -> Result<FailBy, OptionError> {
        let offered = || self.join_failures.iter().copied();
        let found = offered().find(|by| given.is_none_or(|given| given == by.as_str()));
        found.ok_or_else(|| {
            let names: Vec<&str> = offered().map(FailBy::as_str).collect();
            let remedy = match names.is_empty() {
                true => "leave it out".to_owned(),
                false => format!("there are {}", names.join(", ")),
            };
            let (system, given) = (self.name, given.unwrap_or_default());
            OptionError::new(
                "fail-by",
                format!("{given:?} is not offered by {system}; {remedy}"),
            )
        })
    }

    /// Sets the defaults of its options and reads them.
    pub fn with_options(&self, values: &mut Values) -> Result<Configured, OptionError> {
        values.set_default("system", self.name);
        values.set_defaults(self.options);
        let mut configured = (self.configure)(values)?;
        let unlisted = values
            .text("system")
            .filter(|name| self.names().all(|own| own != *name));
        configured.software = unlisted
            .and_then(|name| self.version(name))
            .or(configured.software);
        Ok(configured)
    }

    /// The default interval between sampling rounds for this number of nodes.
    pub fn sample_interval(&self, nodes: usize) -> Duration {
        let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
        self.sample_interval_per_node
            .saturating_mul(nodes)
            .max(sampling::INTERVAL)
    }
}
