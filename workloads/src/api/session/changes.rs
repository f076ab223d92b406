//! The stage `changes`: the life of an object through each member, and then each derived variant once.

use std::{collections::BTreeMap, sync::Arc};

use harness_checkers::api::call::{Control, Likeness, Read};
use serde_json::Value;

use super::{
    Session,
    calls::{Sent, after},
    objects::Object,
    requests::Draft,
};
use crate::api::{
    model::{Role, Route},
    variant::Variant,
};

/// The requests of a life through the first member, which the lives through the others are compared with.
#[derive(Default)]
struct FirstLife {
    /// By their position in the life.
    sent: BTreeMap<usize, Sent>,
    /// Once a request has ended otherwise than through the first member, the later ones meet another object.
    has_diverged: bool,
}

impl FirstLife {
    fn control(&self, position: usize) -> Option<Control> {
        let since = self.sent.values().next()?.number;
        let write = self
            .sent
            .get(&position)
            .filter(|_| !self.has_diverged)?
            .number;
        Some(Control::OtherMember { write, since })
    }

    fn record(&mut self, position: usize, sent: &Sent) {
        let first = self.sent.entry(position).or_insert_with(|| sent.clone());
        self.has_diverged |= first.answer.is_success() != sent.answer.is_success();
    }
}

/// Ends the label of a create that is sent a second time.
const AGAIN: &str = "again";

type Writes = Vec<(Arc<Route>, Variant)>;

impl Session<'_> {
    /// The tries of these roles. A `PUT` that needs no notes first writes its object back as it is.
    fn tries(&self, kind: &str, roles: &[Role]) -> Writes {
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
                tries.insert(
                    0,
                    Variant {
                        body: None,
                        ..tries[0].clone().labelled("as it is")
                    },
                );
            }
            writes.extend(
                tries
                    .into_iter()
                    .map(|variant| (Arc::clone(&route), variant)),
            );
        }
        writes
    }

    fn derived(&self, kind: &str, roles: &[Role]) -> Writes {
        let mut writes = Vec::new();
        for route in roles
            .iter()
            .flat_map(|role| self.model.of_kind(kind, *role))
        {
            let variants = route.derived(&self.model.notes).into_iter();
            writes.extend(variants.map(|variant| (Arc::clone(&route), variant)));
        }
        writes
    }

    /// Whether one of the writes is the request that the run is about.
    fn has_selected(&self, writes: &[(Arc<Route>, Variant)]) -> bool {
        writes.iter().any(|(route, variant)| {
            let scope = self.model.notes.scope.keys();
            let scoped = scope.fold(variant.clone(), |it, name| it.labelled(name));
            let forms = [variant.clone(), variant.clone().labelled(AGAIN), scoped];
            forms
                .iter()
                .any(|it| Some(route.label(it)) == self.memory.selection.request)
        })
    }

    /// Whether the run is about another write of the same kind. It then saves the time of these.
    fn can_skip(&self, writes: &[(Arc<Route>, Variant)]) -> bool {
        const ROLES: [Role; 4] = [Role::Create, Role::Change, Role::Rename, Role::Delete];
        let Some((route, _)) = writes.first() else {
            return true;
        };
        self.memory.selection.request.is_some()
            && !self.has_selected(writes)
            && (self.has_selected(&self.tries(&route.kind, &ROLES))
                || self.has_selected(&self.derived(&route.kind, &ROLES)))
    }

    pub(super) async fn change_kind(&mut self, kind: &str) {
        let Some(mut subject) = self.subject(kind).await else {
            return;
        };
        let mut changes = self.tries(kind, &[Role::Change]);
        let creates = self.tries(kind, &[Role::Create]);
        let Some(create) = creates.first() else {
            self.through_each(&changes, &subject).await;
            let rest = [
                self.derived(kind, &[Role::Change]),
                self.tries(kind, &[Role::Delete]),
            ]
            .concat();
            return self.in_turn(rest, &mut subject).await;
        };
        // The lasting object may be older than a member.
        changes.retain(|(route, _)| route.is_on_object());
        self.through_each(&changes, &subject).await;

        let life = [
            vec![create.clone()],
            self.tries(kind, &[Role::Change, Role::Rename, Role::Delete]),
        ]
        .concat();
        self.through_each(&life, &subject.parent()).await;
        if self.has_scope(kind)
            && let Some(parent) = self.parent_for(kind, true).await
        {
            let last = (self.members)().len().saturating_sub(1);
            self.live(&life, &parent, last, &mut FirstLife::default())
                .await;
        }
        for other in &creates[1..] {
            self.through_each(std::slice::from_ref(other), &subject.parent())
                .await;
        }
        for (turn, (route, variant)) in [creates, self.derived(kind, &[Role::Create])]
            .concat()
            .into_iter()
            .enumerate()
        {
            let draft = self.draft(&route, variant, turn);
            self.create_twice(draft, &subject.parent()).await;
        }
        self.try_derived(kind).await;
    }

    async fn try_derived(&mut self, kind: &str) {
        let changes = self.derived(kind, &[Role::Change, Role::Rename]);
        if !self.can_skip(&changes)
            && let Some(mut object) = self.fresh(kind, false).await
        {
            self.in_turn(changes, &mut object).await;
            self.discard(object).await;
        }
        for delete in self.derived(kind, &[Role::Delete]) {
            if let Some(mut object) = self.fresh(kind, false).await {
                self.in_turn(vec![delete], &mut object).await;
            }
        }
    }

    async fn through_each(&mut self, writes: &[(Arc<Route>, Variant)], start: &Object) {
        let mut first = FirstLife::default();
        for via in 0..(self.members)().len() {
            first.has_diverged = false;
            self.live(writes, start, via, &mut first).await;
        }
    }

    /// Sends the writes through one member. If they begin with a create, `start` is the parent of their object. An object
    /// whose request gets no answer is left as it is, for the audit.
    async fn live(
        &mut self,
        writes: &[(Arc<Route>, Variant)],
        start: &Object,
        via: usize,
        first: &mut FirstLife,
    ) -> Option<()> {
        if self.can_skip(writes) {
            return None;
        }
        let mut object = start.clone();
        for (position, (route, variant)) in writes.iter().enumerate() {
            let draft = Draft {
                control: first.control(position),
                ..self.draft(route, variant.clone(), via)
            };
            if route.role == Role::Create {
                let (sent, made) = self.create(&draft, start).await?;
                first.record(position, &sent);
                object = made?;
            } else if let Some(sent) = self.apply_undoably(&draft, &mut object).await {
                first.record(position, &sent);
                if sent.answer.is_missing()
                    || (route.role == Role::Delete && sent.answer.is_success())
                {
                    return None;
                }
            }
        }
        if object != *start {
            self.discard(object).await;
        }
        Some(())
    }

    /// Sends each write through the next member.
    async fn in_turn(&mut self, writes: Writes, object: &mut Object) {
        for (turn, (route, variant)) in writes.into_iter().enumerate() {
            let draft = self.draft(&route, variant, turn);
            self.apply_undoably(&draft, object).await;
        }
    }

    /// The second create has the same name and goes to another member, which must find the object by itself.
    async fn create_twice(&mut self, mut draft: Draft, parent: &Object) -> Option<()> {
        if self.can_skip(&[(Arc::clone(&draft.route), draft.variant.clone())]) {
            return None;
        }
        let object = self.create(&draft, parent).await?.1?;
        let id = draft.route.notes.id.as_ref();
        if id.map_or_else(|| self.names_objects(&draft.route), |id| id.contains('$')) {
            let queries = Vec::from_iter(self.query_of(&object).await);
            let before = self.look(&queries).await;
            draft.via += 1;
            draft.variant = draft.variant.labelled(AGAIN);
            if let Some(name) = draft
                .route
                .placing_parameter(&self.model.notes)
                .filter(|it| !draft.route.notes.keeps(it))
            {
                draft.variant = draft.variant.with_parameter(name, Value::Null);
            }
            let write = self.write(&draft, parent, Some(&before)).await?;
            let sent = self.send(write).await;
            let read = Read {
                before: Some(before.number),
                ..after(sent.number, queries)
            };
            match sent.answer.is_refusal() {
                true => self.read_like(read, Likeness::Refused, &[&before]).await,
                false => self.read(read).await,
            };
        }
        self.discard(object).await.then_some(())
    }

    /// One write of a route, through the first member, to the lasting object of its kind.
    pub(super) async fn write_once(&mut self, name: &str) {
        let Some(route) = self.model.named(name).filter(|_| self.memory.may_write) else {
            return;
        };
        self.set_origin(name, &route.kind);
        let draft = self.plain_draft(&route, 0);
        // The audit tries it on another object, if it fails here.
        self.memory.proven.insert(draft.label());
        match self.subject(route.owner()).await {
            Some(parent) if route.role == Role::Create => drop(self.create(&draft, &parent).await),
            Some(mut object) => drop(self.apply_undoably(&draft, &mut object).await),
            None => {}
        }
    }
}
