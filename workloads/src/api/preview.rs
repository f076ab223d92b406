//! What a run would send, for a dry run. It errs on the side of listing a request, since answers decide some of them.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{
    ApiWorkload,
    model::{self, CLUSTER, Model, Role, Route},
    selection::Selection,
};

const READS_ONLY: &str = "the harness has not made these machines; add --api-writes";
const NO_OBJECT: &str = "the harness cannot create its object";

/// Each list has the names of routes.
#[derive(Debug, Default, Serialize)]
pub struct Preview {
    /// The path at which the product serves its description, if the routes are known only from that.
    pub served_at: Option<String>,
    /// The paths whose links are followed, if there is no description.
    pub links: Vec<String>,
    pub may_write: bool,
    /// Writes without an object, which may change anything.
    pub cluster_writes: Vec<String>,
    /// Writes to objects that the harness has not made.
    pub existing_writes: Vec<String>,
    /// Writes to the objects that the harness makes.
    pub own_writes: Vec<String>,
    pub reads: Vec<String>,
    /// The reason, by route.
    pub not_sent: BTreeMap<String, String>,
    /// The kinds of objects that the harness cannot create, each as the path of such an object.
    pub not_created: Vec<String>,
}

impl Preview {
    /// What a run of this workload would send.
    pub fn of(workload: &ApiWorkload, is_own_lab: bool) -> Self {
        let selection = Selection::new(&workload.model, &workload.patterns, &[]);
        Self::new(
            &workload.model,
            &selection,
            is_own_lab || workload.writes_anywhere,
        )
    }

    pub fn new(model: &Model, selection: &Selection, may_write: bool) -> Self {
        let mut preview = Self {
            may_write,
            ..Self::default()
        };
        if model.all_routes.is_empty() {
            match model.notes.served_description() {
                Some(path) => preview.served_at = Some(path.to_owned()),
                None => preview.links.clone_from(&model.notes.links),
            }
        }
        for route in &model.all_routes {
            if let Some(why) = &route.notes.leave_out {
                preview.not_sent.insert(route.name.clone(), why.clone());
            } else if is_selected(route, model, selection) {
                preview.add(route, model);
            }
        }
        let kinds = selection.kinds.iter().map(|(kind, _)| kind);
        preview.not_created = kinds
            .filter(|kind| !can_have(kind, model))
            .cloned()
            .collect();
        preview
    }

    fn add(&mut self, route: &Route, model: &Model) {
        let name = route.name.clone();
        let has_create = model.first(&route.kind, Role::Create).is_some();
        if route.role == Role::Read {
            self.reads.push(name);
        } else if !self.may_write {
            self.not_sent.insert(name, READS_ONLY.to_owned());
        } else if route.kind == CLUSTER {
            self.cluster_writes.push(name);
        } else if can_have(&route.kind, model) {
            self.own_writes.push(name);
        } else if route.notes.existing && !has_create {
            self.existing_writes.push(name);
        } else {
            self.not_sent.insert(name, NO_OBJECT.to_owned());
        }
    }
}

/// Whether the harness can create an object of this kind, and the objects that it is in. The cluster is always there.
fn can_have(kind: &str, model: &Model) -> bool {
    kind == CLUSTER
        || (model.first(kind, Role::Create).is_some() && can_have(model::parent(kind), model))
}

/// Any request may need an object of another kind, and the stage `preset` ignores the selection.
fn is_selected(route: &Route, model: &Model, selection: &Selection) -> bool {
    let sequences = selection.sequences.iter();
    let mut steps = sequences
        .filter_map(|name| model.notes.sequences.get(name))
        .flatten();
    route.role == Role::Create
        || !route.notes.presets.is_empty()
        || selection.kinds.iter().any(|(kind, _)| *kind == route.kind)
        // A sequence also deletes its objects, and writes others back.
        || steps.any(|step| model.named(&step.send).is_some_and(|sent| sent.kind == route.kind))
}
