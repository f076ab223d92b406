//! One create, change, rename or delete, with the reads that show whether it did what its answer says.

use futures_util::future::BoxFuture;
use harness_checkers::api::call::{Control, Likeness, Presence, Query, Read, Write};
use serde_json::{Map, Value, json};

use super::{
    Session,
    calls::{Sent, after},
    requests::{Draft, HOME},
};
use crate::api::{
    model::{self, CLUSTER, Role},
    variant::Variant,
};

/// Ends the label of a request that only removes what has served.
pub(super) const TO_CLEAN_UP: &str = "to clean up";

/// The default is the cluster itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Object {
    pub kind: String,
    /// The ids of the objects that it is in, and then its own.
    pub ids: Vec<String>,
    /// Whether its requests have the parameters of the notes' `scope`.
    pub is_scoped: bool,
}

impl Object {
    pub fn child(&self, kind: &str, id: String) -> Self {
        let ids = [&self.ids[..], &[id]].concat();
        Self {
            kind: kind.to_owned(),
            ids,
            is_scoped: self.is_scoped,
        }
    }

    pub fn parent(&self) -> Self {
        let ids = self.ids[..self.ids.len().saturating_sub(1)].to_vec();
        Self {
            kind: model::parent(&self.kind).to_owned(),
            ids,
            is_scoped: self.is_scoped,
        }
    }

    pub fn renamed(&self, id: String) -> Self {
        self.parent().child(&self.kind, id)
    }
}

/// The fields of a body that have this text. A product may store any other field in its own way.
fn fields_with(body: &Value, text: &str) -> Option<Value> {
    let Some(fields) = body.as_object() else {
        return (body == text).then(|| body.clone());
    };
    let found = fields
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), fields_with(value, text)?)));
    Some(Map::from_iter(found).into())
}

/// The fields that a read must show after this write.
pub(super) fn written(write: &Write, draft: &Draft) -> Value {
    let body = write.request.body.as_ref();
    body.and_then(|body| fields_with(body, &draft.text()))
        .unwrap_or_default()
}

impl Session<'_> {
    /// The object of this kind that stays, which is made if it is not there yet. It is boxed, because making an object may
    /// need another.
    pub(super) fn lasting<'s>(
        &'s mut self,
        kind: &'s str,
        is_scoped: bool,
    ) -> BoxFuture<'s, Option<Object>> {
        Box::pin(async move {
            if kind == CLUSTER {
                return Some(Object {
                    is_scoped,
                    ..Object::default()
                });
            }
            if let Some(own) = self.of_sequence.iter().rfind(|it| it.kind == kind) {
                return Some(own.clone());
            }
            let key = (kind.to_owned(), is_scoped && self.has_scope(kind));
            if let Some(known) = self.memory.lasting.get(&key) {
                return known.clone();
            }
            // This also ends a cycle among the notes' values.
            self.memory.lasting.insert(key.clone(), None);
            let made = self.fresh(kind, key.1).await;
            self.memory.lasting.insert(key, made.clone());
            made
        })
    }

    pub(super) fn has_scope(&self, kind: &str) -> bool {
        let create = self.model.first(kind, Role::Create);
        create.is_some_and(|create| {
            self.model
                .notes
                .scope
                .keys()
                .any(|name| create.takes(name) && !create.notes.keeps(name))
        })
    }

    /// The object in which those of this kind are made.
    pub(super) async fn parent_for(&mut self, kind: &str, is_scoped: bool) -> Option<Object> {
        Some(Object {
            is_scoped,
            ..self.lasting(model::parent(kind), is_scoped).await?
        })
    }

    pub(super) async fn fresh(&mut self, kind: &str, is_scoped: bool) -> Option<Object> {
        let route = self
            .model
            .first(kind, Role::Create)
            .filter(|_| self.memory.may_write)?;
        let (parent, draft) = (
            self.parent_for(kind, is_scoped).await?,
            self.plain_draft(&route, 0),
        );
        self.create(&draft, &parent).await?.1
    }

    /// The object that changes go to if they need no new one: the lasting one, or else one that was there.
    pub(super) async fn subject(&mut self, kind: &str) -> Option<Object> {
        if !self.is_foreign(kind) {
            return self.lasting(kind, false).await;
        }
        let listed = self.listed(kind).await;
        listed.get(HOME).or(listed.first()).cloned()
    }

    /// Whether the harness cannot make objects of this kind.
    pub(super) fn is_foreign(&self, kind: &str) -> bool {
        kind != CLUSTER && self.model.first(kind, Role::Create).is_none()
    }

    /// Returns the object too, if it was made. Here and below, `None` means that nothing was sent.
    pub(super) async fn create(
        &mut self,
        draft: &Draft,
        parent: &Object,
    ) -> Option<(Sent, Option<Object>)> {
        let write = self.write(draft, parent, None).await?;
        let shown = written(&write, draft);
        let sent = match self.prepare_each_member(draft, parent).await {
            Some(failed) => failed,
            None => self.send(write).await,
        };
        let Some(object) = self.object_of(draft, parent, &sent).await else {
            return Some((sent, None));
        };
        if !sent.answer.is_success() {
            self.doubt(draft, &object, &sent);
            return Some((sent, None));
        }
        self.claim(vec![(object.clone(), Presence::Exists(shown))], sent.number)
            .await;
        Some((sent, Some(object)))
    }

    /// Sends the notes' `first-on-each`. Returns the request that has failed.
    pub(super) async fn prepare_each_member(
        &mut self,
        draft: &Draft,
        parent: &Object,
    ) -> Option<Sent> {
        let body = draft.route.notes.first_on_each.as_ref()?;
        let parameter = self.model.notes.member_parameter.clone()?;
        for member in (self.members)() {
            let variant = Variant {
                body: Some(body.clone()),
                ..Variant::default()
            };
            let variant = variant
                .labelled(&parameter)
                .with_parameter(&parameter, json!(member));
            let control = draft
                .control
                .filter(|it| matches!(it, Control::Unharmed { .. }));
            let write = self
                .write(
                    &Draft {
                        variant,
                        control,
                        ..draft.clone()
                    },
                    parent,
                    None,
                )
                .await?;
            let sent = self.send(write).await;
            if !sent.answer.is_success() {
                return Some(sent);
            }
        }
        None
    }

    /// Notes what an acknowledged write has made of these objects, and reads them.
    pub(super) async fn claim(&mut self, claims: Vec<(Object, Presence)>, write: u64) {
        let mut queries = Vec::new();
        for (object, presence) in claims {
            if presence == Presence::Gone {
                self.forget(&object);
            }
            self.memory
                .claims
                .insert(object.clone(), (presence.clone(), write));
            let query = self.query_of(&object).await;
            queries.extend(query.map(|query| Query {
                presence: Some(presence),
                ..query
            }));
        }
        self.read(after(write, queries)).await;
    }

    /// Claims nothing more about the object and what is in it.
    pub(super) fn forget(&mut self, object: &Object) {
        let is_within = |other: &Object| {
            other.kind.starts_with(&object.kind) && other.ids.starts_with(&object.ids)
        };
        self.of_sequence.retain(|other| !is_within(other));
        self.memory.claims.retain(|other, _| !is_within(other));
        self.memory
            .lasting
            .retain(|_, other| !other.as_ref().is_some_and(is_within));
        self.memory.doubts.retain(|doubt| !is_within(&doubt.object));
    }

    /// Any write to an object that exists. A rename updates `object`.
    pub(super) async fn apply(&mut self, draft: &Draft, object: &mut Object) -> Option<Sent> {
        self.apply_showing(draft, object, None).await
    }

    /// `shown` has the fields that the object must have after a success, in place of those with `$text`.
    pub(super) async fn apply_showing(
        &mut self,
        draft: &Draft,
        object: &mut Object,
        shown: Option<Value>,
    ) -> Option<Sent> {
        let route = &draft.route;
        if self.is_foreign(&object.kind) && !route.notes.existing {
            return None;
        }
        let queries = self.watched(draft, object).await;
        let before = self.look(&queries).await;
        let write = self.write(draft, object, Some(&before)).await?;
        let shown = match self.may_change_later(object) {
            true => Value::Null,
            false => shown.unwrap_or_else(|| written(&write, draft)),
        };
        let sent = self.send(write).await;
        let mut read = Read {
            before: Some(before.number),
            ..after(sent.number, queries)
        };
        if let Some((Presence::Exists(fields), _)) = self.memory.claims.get_mut(object) {
            *fields = Value::Null;
        }
        if !sent.answer.is_success() {
            self.doubt(draft, object, &sent);
            if sent.answer.is_refusal() {
                self.read_like(read, Likeness::Refused, &[&before]).await;
            }
        } else if route.role == Role::Delete {
            self.claim(vec![(object.clone(), Presence::Gone)], sent.number)
                .await;
        } else if self.renames(draft) {
            let old = std::mem::replace(object, object.renamed(draft.name()));
            let claims = vec![
                (old, Presence::Gone),
                (object.clone(), Presence::Exists(Value::Null)),
            ];
            self.claim(claims, sent.number).await;
        } else if route.verb == "PUT"
            && draft.variant.body.is_none()
            && route.notes.tries.is_empty()
        {
            self.read_like(read, Likeness::WrittenBack, &[&before])
                .await;
        } else {
            let is_read_back = ["PUT", "PATCH"].contains(&&*route.verb)
                && self.model.reader(&route.form).is_some();
            if let Some(query) = read
                .queries
                .first_mut()
                .filter(|_| is_read_back || route.is_on_object())
            {
                query.presence = Some(Presence::Exists(shown.clone()));
            }
            if let Some(claim) = self
                .memory
                .claims
                .get_mut(object)
                .filter(|_| route.is_on_object())
            {
                *claim = (Presence::Exists(shown), sent.number);
            }
            self.read(read).await;
        }
        Some(sent)
    }

    /// Deletes an object that has served, in any way that works. Returns whether it is gone.
    pub(super) async fn discard(&mut self, mut object: Object) -> bool {
        let Some(route) = self.model.first(&object.kind, Role::Delete) else {
            return false;
        };
        for variant in [
            route.tries(&self.model.notes),
            route.derived(&self.model.notes),
        ]
        .concat()
        {
            let draft = self.draft(&route, variant.labelled(TO_CLEAN_UP), 0);
            match self
                .apply(&draft, &mut object)
                .await
                .map(|sent| sent.answer)
            {
                Some(answer) if answer.is_success() || answer.is_not_found() => return true,
                Some(answer) if answer.is_refusal() => {}
                _ => break,
            }
        }
        false
    }
}
