//! Workloads. Each is one file with a [`WorkloadDescriptor`] (name, options, checkers) and a [`Workload`] (generator),
//! and one name in the list below. The system's client does its operations, unless the workload brings an [`OwnClient`].

use std::{any::Any, collections::BTreeSet, fmt::Debug, sync::Arc, time::Duration};

use harness_checkers::final_reads::ANSWER_LIMIT;
use harness_checkers::{final_reads, lost_writes};
use harness_config::options::{OptionError, OptionSpec, Values};
use harness_core::{
    generator::{BoxGenerator, Combine, OpSpec, each_thread, repeat},
    meta::{Meta, record::Measurements},
    operation::OperationKind,
    registered::Registered,
    seed::Seed,
};
use serde_json::{Value, json};

use crate::{api, sql::SqlWorkload};

pub mod append;
pub mod bank;
pub mod counter;
pub mod instances;
pub mod lock;
pub mod membership;
mod own_client;
pub mod queue;
pub mod register;
pub mod set;
pub mod stream;
pub mod unique_ids;

pub use own_client::{OwnClient, clients, prepare};

/// The built-in workloads, and those that the program added.
pub static WORKLOADS: Registered<WorkloadDescriptor> =
    Registered::new(|| [WITH_HOLDINGS, OF_FILES].concat());

/// Those that the systems written in Rust offer. The first is the default.
pub static BUILT_IN: &[&WorkloadDescriptor] = &[
    &membership::DESCRIPTOR,
    &register::DESCRIPTOR,
    &set::DESCRIPTOR,
    &bank::DESCRIPTOR,
    &append::DESCRIPTOR,
];

/// Those of a system whose members can hold instances.
pub(crate) static WITH_HOLDINGS: &[&WorkloadDescriptor] = &[
    &membership::DESCRIPTOR,
    &register::DESCRIPTOR,
    &set::DESCRIPTOR,
    &bank::DESCRIPTOR,
    &append::DESCRIPTOR,
    &instances::DESCRIPTOR,
    &api::DESCRIPTOR,
];

/// Those that only the client of a system's file offers. A program's own workload may take one of these names.
pub static OF_FILES: &[&WorkloadDescriptor] = &[
    &queue::DESCRIPTOR,
    &counter::DESCRIPTOR,
    &lock::DESCRIPTOR,
    &unique_ids::DESCRIPTOR,
    &stream::DESCRIPTOR,
];

impl WorkloadDescriptor {
    pub fn is_of_files(&self) -> bool {
        OF_FILES.iter().any(|own| std::ptr::eq(*own, self))
    }

    pub fn needs_holdings(&self) -> bool {
        std::ptr::eq(&instances::DESCRIPTOR, self)
    }

    #[doc(hidden)]
    pub fn is_api(&self) -> bool {
        std::ptr::eq(&api::DESCRIPTOR, self)
    }

    /// Whether a procedure may be named like one of its operations. Programs that are older than it may have such a one.
    pub(crate) fn shares_names_of_operations(&self) -> bool {
        let newer = [
            &api::DESCRIPTOR,
            &instances::DESCRIPTOR,
            &lock::DESCRIPTOR,
            &unique_ids::DESCRIPTOR,
            &stream::DESCRIPTOR,
        ];
        newer.into_iter().any(|own| std::ptr::eq(own, self))
    }

    /// Whether a program's own workload may take its name. Programs that are older than it may have done so.
    pub fn may_be_replaced(&self) -> bool {
        self.is_of_files() || self.needs_holdings() || self.is_api()
    }
}

/// The default `--rate` of data workloads, in operations per second.
pub const DATA_RATE: f64 = 100.0;

/// Names of checkers, each with its options.
pub type Checkers = Vec<(&'static str, Value)>;

type Configure = fn(&mut Values) -> Result<Arc<dyn Workload>, OptionError>;

/// The static description of a workload, independent of its options.
#[derive(Debug)]
pub struct WorkloadDescriptor {
    /// As in `--workload`.
    pub name: &'static str,
    /// A few words for `--help`.
    pub description: &'static str,
    pub options: &'static [OptionSpec],
    /// The operations that a client must offer, and that a fault can wait for.
    pub operations: &'static [&'static str],
    /// Systems that offer it although their descriptors do not list it: a program cannot change the built-in ones.
    pub also_on: &'static [&'static str],
    /// The default of `--rate`.
    pub rate: f64,
    /// Reads its options, whose declared defaults are set.
    pub configure: Configure,
    /// The checkers of a stored run. `stale_reads` is the system's explanation of such reads, if it has one.
    pub checkers: fn(meta: &Meta, stale_reads: Option<&str>) -> Checkers,
}

/// The workload of that name.
pub fn named(name: &str) -> Result<&'static WorkloadDescriptor, OptionError> {
    let found = WORKLOADS
        .all()
        .iter()
        .rfind(|workload| workload.name == name);
    found.copied().ok_or_else(|| {
        OptionError::new(
            "workload",
            format!(
                "there is no workload {name:?}; there are {}",
                names(WORKLOADS.all())
            ),
        )
    })
}

/// A comma list for messages.
pub fn names(workloads: &[&WorkloadDescriptor]) -> String {
    let names: Vec<&str> = workloads.iter().map(|workload| workload.name).collect();
    names.join(", ")
}

/// A workload with its parameters. A system without SQL downcasts it to read them.
pub trait Workload: Any + Debug + Send + Sync {
    fn descriptor(&self) -> &'static WorkloadDescriptor;

    fn name(&self) -> &'static str {
        self.descriptor().name
    }

    /// Stored as `config.workload` in `meta.json`.
    fn parameters(&self) -> Value {
        json!({})
    }

    /// What its checkers need, as a JSON object with which the run's [record](harness_core::meta::record) begins.
    fn options(&self) -> Value {
        json!({})
    }

    /// What its operations are. A run stores this for the checkers that judge any workload, such as `service`. An
    /// operation that is left out has the built-in description of its name, or counts as neither a read nor a write.
    fn operation_kinds(&self) -> Vec<OperationKind> {
        Vec::new()
    }

    /// The time that each of its operations gets even if `--op-timeout` is shorter.
    fn least_deadline(&self) -> Duration {
        Duration::ZERO
    }

    /// The operations while faults are injected.
    fn load(&self, load: &Load) -> BoxGenerator;

    /// Adapts the load to clients that keep no receipts, if later writes would hide a lost one.
    fn without_receipts(&self, load: BoxGenerator) -> BoxGenerator {
        load
    }

    /// Adds the keys that an invocation with this value uses, if the final reads need them.
    fn add_keys(&self, _value: &Value, _keys: &mut BTreeSet<i64>) {}

    /// Reads that together return all data. Once the faults are healed, a run does them through every running member,
    /// until the members agree or the settle time is over.
    fn reads_of_all(&self, _keys: &[i64]) -> Vec<OpSpec> {
        Vec::new()
    }

    /// The operations once all faults are healed. A run uses them if [`Self::reads_of_all`] has none.
    fn final_reads(&self, load: &Load) -> Option<BoxGenerator> {
        let read = self.reads_of_all(&[]).pop()?;
        Some(read_on_every_thread(read, load))
    }

    /// Whether its data is a queue, which the run empties by dequeues in place of final reads.
    ///
    /// The default serves workloads that were written before this method, and state a drain in their options.
    fn needs_drain(&self) -> bool {
        let recorded = Measurements::of(&Meta::with_options(self.options()));
        recorded.drain.is_some()
    }

    /// Its parameters, if it changes the membership.
    fn membership(&self) -> Option<&membership::MembershipParameters> {
        None
    }

    /// Its own way to do its operations, which then replaces the system's client.
    fn own_client(&self) -> Option<&dyn OwnClient> {
        None
    }

    /// Its operations as SQL, for the systems that embed dqlite.
    fn sql(&self) -> Option<&dyn SqlWorkload> {
        None
    }
}

/// A workload's own checker, and those of the final reads that the run calls for.
fn with_final_reads(meta: &Meta, checker: &'static str, options: Value) -> Checkers {
    let mut all = vec![(checker, options)];
    let readers = Measurements::of(meta).final_readers;
    all.extend(readers.map(|_| (final_reads::NAME, Value::Null)));
    all.extend(lost_writes::is_called_for(meta).then_some((lost_writes::NAME, Value::Null)));
    all
}

/// The parameters of every generator.
#[derive(Clone, Debug)]
pub struct Load {
    pub seed: Seed,
    /// The number of worker threads.
    pub concurrency: usize,
    /// Names of the nodes: threads work on node `thread % nodes`.
    pub names: Arc<[Arc<str>]>,
    /// Operations per second over all workers; `None` for unlimited.
    pub rate: Option<f64>,
    /// How long the generator's phase lasts. For final reads, it is how long they may go on failing or lagging.
    pub time_limit: Duration,
}

/// Time for every thread to complete one final read. Only failures that outlast [`ANSWER_LIMIT`] prove that data is gone.
fn final_reads_limit(load: &Load) -> Duration {
    load.time_limit.max(ANSWER_LIMIT.saturating_mul(2))
}

/// Applies the load's rate and time limit.
pub fn paced(generator: BoxGenerator, load: &Load) -> BoxGenerator {
    let stream = load.seed.stream("workload/stagger");
    match load.rate {
        Some(rate) => generator
            .stagger(Duration::from_secs_f64(1.0 / rate), stream)
            .time_limit(load.time_limit)
            .boxed(),
        None => generator.time_limit(load.time_limit).boxed(),
    }
}

/// The same read on every thread, until each has succeeded once.
pub fn read_on_every_thread(read: OpSpec, load: &Load) -> BoxGenerator {
    let streams = load.seed;
    each_thread(move |thread| {
        repeat(read.clone())
            .stagger(
                Duration::from_millis(20),
                streams.stream(&format!("final/{thread}")),
            )
            .until_ok()
            .boxed()
    })
    .time_limit(final_reads_limit(load))
    .boxed()
}

#[cfg(test)]
mod tests {
    use harness_core::operation::OperationKinds;

    use super::*;
    use crate::procedures;

    /// A run must get the same verdict whether it has stored its descriptions or falls back on the built-in ones.
    #[test]
    fn built_in_workloads_and_procedures_describe_their_operations_as_older_runs_are_judged() {
        let fallback = OperationKinds::default();
        let mut described = Vec::from_iter(
            procedures::all()
                .filter(|it| !it.needs_holdings() && !it.is_own())
                .map(|it| it.kind()),
        );
        for descriptor in [BUILT_IN, OF_FILES].concat() {
            let workload = (descriptor.configure)(&mut Values::default()).unwrap();
            let own = workload.operation_kinds();
            let mut on_data = descriptor.operations.to_vec();
            on_data.retain(|f| fallback.effect(f).is_none_or(|effect| effect.is_on_data()));
            let names = Vec::from_iter(own.iter().map(|kind| kind.f.as_str()));
            assert_eq!(names, on_data, "{}", descriptor.name);
            // All runs of these have stored their descriptions.
            if !descriptor.shares_names_of_operations() {
                described.extend(own);
            }
        }
        for kind in &described {
            assert_eq!(Some(kind), fallback.get(&kind.f));
        }
    }
}
