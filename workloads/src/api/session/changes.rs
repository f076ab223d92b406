//! The stage `changes`: creates, changes, renames and deletes an object through each member, and then sends each derived
//! variant once.
//!
//! A series of writes to one object is a *lifecycle*. The lifecycle through the first member is the baseline: each write
//! through another member must have the same outcome as in the baseline.

use std::{collections::BTreeMap, sync::Arc};

use harness_checkers::api::call::{Control, Likeness, Read};
use serde_json::Value;

use super::{
    Session,
    calls::{CompletedWrite, read_after},
    objects::Object,
    requests::Draft,
};
use crate::api::{
    model::{Role, Route},
    variant::Variant,
};

/// The writes of a lifecycle through the first member.
#[derive(Default)]
struct Baseline {
    /// The key is the position of the write in the lifecycle.
    sent: BTreeMap<usize, CompletedWrite>,
    /// Whether a write of the current lifecycle has ended differently from the baseline. The later writes then find the object
    /// in another state, so they get no control.
    has_diverged: bool,
}

impl Baseline {
    fn control(&self, position: usize) -> Option<Control> {
        let since = self.sent.values().next()?.number;
        let write = self
            .sent
            .get(&position)
            .filter(|_| !self.has_diverged)?
            .number;
        Some(Control::OtherMember { write, since })
    }

    fn record(&mut self, position: usize, sent: &CompletedWrite) {
        let first = self.sent.entry(position).or_insert_with(|| sent.clone());
        self.has_diverged |= first.answer.is_success() != sent.answer.is_success();
    }
}

/// Ends the label of a create that is sent a second time.
const AGAIN: &str = "again";

/// A write that has no object and no member yet.
#[derive(Clone)]
struct PlannedWrite {
    route: Arc<Route>,
    variant: Variant,
}

impl PlannedWrite {
    fn new(route: &Arc<Route>, variant: Variant) -> Self {
        Self {
            route: Arc::clone(route),
            variant,
        }
    }
}

impl Session<'_> {
    /// Plans the tries of the kind's routes with these roles. A `PUT` without tries in the notes first writes its object back
    /// unchanged.
    fn plan_tries(&self, kind: &str, roles: &[Role]) -> Vec<PlannedWrite> {
        let mut writes = Vec::new();
        for route in roles
            .iter()
            .flat_map(|role| self.model.of_kind(kind, *role))
        {
            let mut tries = route.tries(&self.model.notes);
            if route.verb == "PUT"
                && route.notes.tries.is_empty()
                && self.model.reader(&route.form).is_some()
            {
                let write_back = Variant {
                    body: None,
                    ..tries[0].clone().labelled("as it is")
                };
                tries.insert(0, write_back);
            }
            writes.extend(
                tries
                    .into_iter()
                    .map(|variant| PlannedWrite::new(&route, variant)),
            );
        }
        writes
    }

    fn plan_derived(&self, kind: &str, roles: &[Role]) -> Vec<PlannedWrite> {
        let mut writes = Vec::new();
        for route in roles
            .iter()
            .flat_map(|role| self.model.of_kind(kind, *role))
        {
            let variants = route.derived(&self.model.notes).into_iter();
            writes.extend(variants.map(|variant| PlannedWrite::new(&route, variant)));
        }
        writes
    }

    /// Whether the run has selected a single request, and that request is one of these writes: as planned, repeated, or scoped.
    fn has_selected(&self, writes: &[PlannedWrite]) -> bool {
        writes.iter().any(|PlannedWrite { route, variant }| {
            let scope = self.model.notes.scope.keys();
            let scoped = scope.fold(variant.clone(), |scoped, name| scoped.labelled(name));
            let candidates = [variant.clone(), variant.clone().labelled(AGAIN), scoped];
            candidates
                .iter()
                .any(|candidate| Some(route.label(candidate)) == self.memory.selection.request)
        })
    }

    /// Whether these writes can be skipped to save time, because the run has selected another write of the same kind.
    fn can_skip(&self, writes: &[PlannedWrite]) -> bool {
        const ROLES: [Role; 4] = [Role::Create, Role::Change, Role::Rename, Role::Delete];
        let Some(PlannedWrite { route, .. }) = writes.first() else {
            return true;
        };
        self.memory.selection.request.is_some()
            && !self.has_selected(writes)
            && (self.has_selected(&self.plan_tries(&route.kind, &ROLES))
                || self.has_selected(&self.plan_derived(&route.kind, &ROLES)))
    }

    pub(super) async fn change_kind(&mut self, kind: &str) {
        let Some(mut object) = self.object_to_change(kind).await else {
            return;
        };
        let mut changes = self.plan_tries(kind, &[Role::Change]);
        let creates = self.plan_tries(kind, &[Role::Create]);
        if creates.is_empty() {
            self.run_through_each_member(&changes, &object).await;
            let mut remaining = self.plan_derived(kind, &[Role::Change]);
            remaining.extend(self.plan_tries(kind, &[Role::Delete]));
            return self.apply_round_robin(remaining, &mut object).await;
        }
        // The fixture gets these changes too, because unlike a new object it may have existed before a member joined.
        changes.retain(|change| change.route.is_on_object());
        self.run_through_each_member(&changes, &object).await;

        let parent = object.parent();
        self.run_whole_lifecycles(kind, &creates[0], &parent).await;
        for create in &creates[1..] {
            self.run_through_each_member(std::slice::from_ref(create), &parent)
                .await;
        }
        let all_creates = [creates, self.plan_derived(kind, &[Role::Create])].concat();
        for (via, create) in all_creates.into_iter().enumerate() {
            let draft = self.draft(&create.route, create.variant, via);
            self.create_twice(draft, &parent).await;
        }
        self.try_derived(kind).await;
    }

    /// Creates, changes, renames and deletes an object through each member. If the kind has a scope, the lifecycle runs once
    /// more in that scope, through the last member.
    async fn run_whole_lifecycles(&mut self, kind: &str, create: &PlannedWrite, parent: &Object) {
        let mut lifecycle = vec![create.clone()];
        lifecycle.extend(self.plan_tries(kind, &[Role::Change, Role::Rename, Role::Delete]));
        self.run_through_each_member(&lifecycle, parent).await;
        if self.has_scope(kind)
            && let Some(scoped_parent) = self.parent_for(kind, true).await
        {
            let last = (self.members)().len().saturating_sub(1);
            self.run_lifecycle(&lifecycle, &scoped_parent, last, &mut Baseline::default())
                .await;
        }
    }

    /// Sends the derived changes and renames to one new object, and each derived delete to a new object of its own.
    async fn try_derived(&mut self, kind: &str) {
        let changes = self.plan_derived(kind, &[Role::Change, Role::Rename]);
        if !self.can_skip(&changes)
            && let Some(mut object) = self.create_plain(kind, false).await
        {
            self.apply_round_robin(changes, &mut object).await;
            self.clean_up(object).await;
        }
        for delete in self.plan_derived(kind, &[Role::Delete]) {
            if let Some(mut object) = self.create_plain(kind, false).await {
                self.apply_round_robin(vec![delete], &mut object).await;
            }
        }
    }

    async fn run_through_each_member(&mut self, writes: &[PlannedWrite], start: &Object) {
        let mut baseline = Baseline::default();
        for via in 0..(self.members)().len() {
            baseline.has_diverged = false;
            self.run_lifecycle(writes, start, via, &mut baseline).await;
        }
    }

    /// Sends the writes through one member. `start` is their object, or its parent if they begin with a create. If a write
    /// gets no answer, the lifecycle ends and leaves the object for the audit.
    async fn run_lifecycle(
        &mut self,
        writes: &[PlannedWrite],
        start: &Object,
        via: usize,
        baseline: &mut Baseline,
    ) -> Option<()> {
        if self.can_skip(writes) {
            return None;
        }
        let mut object = start.clone();
        for (position, PlannedWrite { route, variant }) in writes.iter().enumerate() {
            let draft = Draft {
                control: baseline.control(position),
                ..self.draft(route, variant.clone(), via)
            };
            if route.role == Role::Create {
                let created = self.create(&draft, start).await?;
                baseline.record(position, &created.sent);
                object = created.object?;
            } else if let Some(sent) = self.apply_undoably(&draft, &mut object).await {
                baseline.record(position, &sent);
                if sent.answer.is_missing()
                    || (route.role == Role::Delete && sent.answer.is_success())
                {
                    return None;
                }
            }
        }
        if object != *start {
            self.clean_up(object).await;
        }
        Some(())
    }

    /// Sends each write once, each through the next member.
    async fn apply_round_robin(&mut self, writes: Vec<PlannedWrite>, object: &mut Object) {
        for (via, write) in writes.into_iter().enumerate() {
            let draft = self.draft(&write.route, write.variant, via);
            self.apply_undoably(&draft, object).await;
        }
    }

    /// Creates an object, repeats the create if the request determines the id, and deletes the object.
    async fn create_twice(&mut self, draft: Draft, parent: &Object) -> Option<()> {
        if self.can_skip(&[PlannedWrite::new(&draft.route, draft.variant.clone())]) {
            return None;
        }
        let object = self.create(&draft, parent).await?.object?;
        let request_determines_id = match &draft.route.notes.id {
            Some(template) => template.contains('$'),
            None => self.uses_name_as_id(&draft.route),
        };
        if request_determines_id {
            self.create_duplicate(draft, parent, &object).await?;
        }
        self.clean_up(object).await.then_some(())
    }

    /// Repeats the create of `object` with the same name, through the next member. The request no longer says which member
    /// has the object, so the receiving member must find the object by itself.
    async fn create_duplicate(
        &mut self,
        mut draft: Draft,
        parent: &Object,
        object: &Object,
    ) -> Option<()> {
        let queries: Vec<_> = self.object_query(object).await.into_iter().collect();
        let before = self.read_cached(&queries).await;
        draft.via += 1;
        draft.variant = draft.variant.labelled(AGAIN);
        if let Some(name) = draft.route.placing_parameter(&self.model.notes)
            && !draft.route.notes.keeps(name)
        {
            draft.variant = draft.variant.with_parameter(name, Value::Null);
        }
        let write = self.build_write(&draft, parent, Some(&before)).await?;
        let sent = self.send(write).await;
        let read = Read {
            before: Some(before.number),
            ..read_after(sent.number, queries)
        };
        if sent.answer.is_refusal() {
            self.read_like(read, Likeness::Refused, &[&before]).await;
        } else {
            self.read(read).await;
        }
        Some(())
    }

    /// Sends one write of the named route through the first member, to the fixture of its kind.
    pub(super) async fn write_once(&mut self, name: &str) {
        let Some(route) = self.model.named(name).filter(|_| self.memory.may_write) else {
            return;
        };
        self.set_origin(name, &route.kind);
        let draft = self.plain_draft(&route, 0);
        // A refusal must count as an interruption, so that the audit tries the request on another object.
        self.memory.known_good_labels.insert(draft.label());
        let Some(mut object) = self.object_to_change(route.owner()).await else {
            return;
        };
        if route.role == Role::Create {
            self.create(&draft, &object).await;
        } else {
            self.apply_undoably(&draft, &mut object).await;
        }
    }
}
