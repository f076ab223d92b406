//! `--data-workload`: joins and removes beside another data workload than `set`.

use std::{any::Any, collections::BTreeSet, sync::Arc};

use harness_core::{
    generator::{BoxGenerator, OpSpec},
    membership::{DATA_WRITE, JOIN, LIST, REMOVE},
    meta::{Meta, record::MembershipSettings},
    operation::OperationKind,
};
use serde_json::Value;

use super::{DESCRIPTOR, MembershipParameters};
use crate::workload::{Load, Workload, WorkloadDescriptor, set};

pub const OPTION: &str = "data-workload";

#[derive(Debug)]
pub(super) struct WithData {
    pub changes: MembershipParameters,
    pub data: Arc<dyn Workload>,
}

/// The workload that the option names, if it was given.
pub fn chosen(workload: &dyn Workload) -> Option<&Arc<dyn Workload>> {
    let any: &dyn Any = workload;
    any.downcast_ref::<WithData>().map(|both| &both.data)
}

/// The workload for which a system makes tables and clients: this one, unless it changes the membership.
pub fn of(workload: &Arc<dyn Workload>) -> Arc<dyn Workload> {
    match (chosen(&**workload), workload.membership()) {
        (Some(data), _) => Arc::clone(data),
        (None, Some(_)) => set::workload(),
        (None, None) => Arc::clone(workload),
    }
}

/// The kinds of operations in the load of any workload.
pub fn operations(workload: &dyn Workload) -> Vec<&'static str> {
    match chosen(workload) {
        Some(data) => [&[JOIN, REMOVE, LIST], data.descriptor().operations].concat(),
        None => workload.descriptor().operations.to_vec(),
    }
}

/// Whether its `add` takes an element of a set, through the system's client, as a scenario's `send` needs.
pub fn has_elements(workload: &dyn Workload) -> bool {
    let data = chosen(workload).map_or(workload, |data| &**data);
    let descriptor = data.descriptor();
    descriptor.operations.contains(&DATA_WRITE)
        && !descriptor.is_of_files()
        && data.own_client().is_none()
}

impl WithData {
    fn merged(&self, part: fn(&dyn Workload) -> Value) -> Value {
        let mut all = part(&self.changes);
        for (name, value) in part(&*self.data).as_object().into_iter().flatten() {
            all[name] = value.clone();
        }
        all
    }
}

impl Workload for WithData {
    fn descriptor(&self) -> &'static WorkloadDescriptor {
        &DESCRIPTOR
    }

    fn parameters(&self) -> Value {
        let mut all = self.merged(|part| part.parameters());
        all["data_workload"] = self.data.name().into();
        all
    }

    fn options(&self) -> Value {
        let mut meta = Meta::with_options(self.merged(|part| part.options()));
        MembershipSettings::update(&mut meta, |settings| {
            settings.data_workload = Some(self.data.name().to_owned());
        });
        meta.into_options()
    }

    fn needs_drain(&self) -> bool {
        self.data.needs_drain()
    }

    fn operation_kinds(&self) -> Vec<OperationKind> {
        self.data.operation_kinds()
    }

    fn load(&self, load: &Load) -> BoxGenerator {
        self.changes.changes_beside(&*self.data, load)
    }

    fn without_receipts(&self, load: BoxGenerator) -> BoxGenerator {
        self.data.without_receipts(load)
    }

    fn add_keys(&self, value: &Value, keys: &mut BTreeSet<i64>) {
        self.data.add_keys(value, keys);
    }

    fn reads_of_all(&self, keys: &[i64]) -> Vec<OpSpec> {
        self.data.reads_of_all(keys)
    }

    fn final_reads(&self, load: &Load) -> Option<BoxGenerator> {
        self.data.final_reads(load)
    }

    fn membership(&self) -> Option<&MembershipParameters> {
        Some(&self.changes)
    }
}
