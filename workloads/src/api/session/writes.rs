//! Sends one create, change, rename or delete, with the reads that show whether it did what its answer says.
//!
//! An acknowledged write sets the [`ExpectedState`] of its object. The session reads the object at once, and again in the
//! audit. A refused write must leave the object as it was.
//!
//! A function that sends one write returns `None` if it sent nothing.

use harness_checkers::api::call::{Control, Likeness, Presence, Query, Read, Write};
use serde_json::{Map, Value, json};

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

/// Ends the label of a request that only removes an object which is no longer needed.
pub(super) const TO_CLEAN_UP: &str = "to clean up";

/// What a read of an object must show after the last acknowledged write to it.
#[derive(Clone)]
pub(super) struct ExpectedState {
    pub presence: Presence,
    /// The call number of that write.
    pub write: u64,
}

/// What a write has done to one object.
pub(super) struct WriteEffect {
    pub object: Object,
    pub presence: Presence,
}

impl WriteEffect {
    /// The object exists, and has at least these fields. `Value::Null` requires no field.
    pub fn exists(object: Object, fields: Value) -> Self {
        Self {
            object,
            presence: Presence::Exists(fields),
        }
    }

    pub fn gone(object: Object) -> Self {
        Self {
            object,
            presence: Presence::Gone,
        }
    }
}

pub(super) struct CreateOutcome {
    pub sent: CompletedWrite,
    /// `None` if the create has not succeeded, or if the id of its object is unknown.
    pub object: Option<Object>,
}

/// Returns the fields of a body whose value is this text, with the mappings that enclose them.
fn fields_with_text(body: &Value, text: &str) -> Option<Value> {
    let Some(fields) = body.as_object() else {
        return (body == text).then(|| body.clone());
    };
    let found: Map<String, Value> = fields
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), fields_with_text(value, text)?)))
        .collect();
    Some(found.into())
}

/// Returns the fields that a read must show after this write. Only the fields with the draft's `$text` count, because a
/// product may store any other field in its own way.
pub(super) fn expected_fields(write: &Write, draft: &Draft) -> Value {
    let body = write.request.body.as_ref();
    body.and_then(|body| fields_with_text(body, &draft.text()))
        .unwrap_or_default()
}

/// Whether the draft is a `PUT` that writes its object back unchanged.
fn is_write_back(draft: &Draft) -> bool {
    draft.route.verb == "PUT" && draft.variant.body.is_none() && draft.route.notes.tries.is_empty()
}

impl Session<'_> {
    /// Sends a create, and reads the new object if the create has succeeded.
    pub(super) async fn create(&mut self, draft: &Draft, parent: &Object) -> Option<CreateOutcome> {
        let write = self.build_write(draft, parent, None).await?;
        let fields = expected_fields(&write, draft);
        let sent = match self.prepare_each_member(draft, parent).await {
            Some(failed) => failed,
            None => self.send(write).await,
        };
        let Some(object) = self.created_object(draft, parent, &sent).await else {
            return Some(CreateOutcome { sent, object: None });
        };
        if !sent.answer.is_success() {
            self.record_unsuccessful(draft, &object, &sent);
            return Some(CreateOutcome { sent, object: None });
        }
        let effect = WriteEffect::exists(object.clone(), fields);
        self.expect_and_read(vec![effect], sent.number).await;
        Some(CreateOutcome {
            sent,
            object: Some(object),
        })
    }

    /// Sends the body in the route's note `first-on-each` once for each member, as some creates require. Stops at the first
    /// write that does not succeed, and returns that write. `None` means that no write has failed.
    pub(super) async fn prepare_each_member(
        &mut self,
        draft: &Draft,
        parent: &Object,
    ) -> Option<CompletedWrite> {
        let body = draft.route.notes.first_on_each.as_ref()?;
        let parameter = self.model.notes.member_parameter.clone()?;
        let control = draft
            .control
            .filter(|control| matches!(control, Control::Unharmed { .. }));
        for member in (self.members)() {
            let variant = Variant {
                body: Some(body.clone()),
                ..Variant::default()
            };
            let variant = variant
                .labelled(&parameter)
                .with_parameter(&parameter, json!(member));
            let preparation = Draft {
                variant,
                control,
                ..draft.clone()
            };
            let write = self.build_write(&preparation, parent, None).await?;
            let sent = self.send(write).await;
            if !sent.answer.is_success() {
                return Some(sent);
            }
        }
        None
    }

    /// Records the effects of the call number `write` as expected states, and reads the objects to verify them.
    pub(super) async fn expect_and_read(&mut self, effects: Vec<WriteEffect>, write: u64) {
        let mut queries = Vec::new();
        for WriteEffect { object, presence } in effects {
            if presence == Presence::Gone {
                self.forget(&object);
            }
            let expected = ExpectedState {
                presence: presence.clone(),
                write,
            };
            self.memory.expected_states.insert(object.clone(), expected);
            let query = self.object_query(&object).await;
            queries.extend(query.map(|query| Query {
                presence: Some(presence),
                ..query
            }));
        }
        self.read(read_after(write, queries)).await;
    }

    /// Sends a change, rename or delete to an existing object, with a read before and after it. A successful rename updates
    /// `object`.
    pub(super) async fn apply(
        &mut self,
        draft: &Draft,
        object: &mut Object,
    ) -> Option<CompletedWrite> {
        self.apply_expecting(draft, object, None).await
    }

    /// Like [`Self::apply`]. If `fields` is given, the object must show them after a success, in place of the
    /// [`expected_fields`].
    pub(super) async fn apply_expecting(
        &mut self,
        draft: &Draft,
        object: &mut Object,
        fields: Option<Value>,
    ) -> Option<CompletedWrite> {
        let route = &draft.route;
        if self.cannot_create(&object.kind) && !route.notes.existing {
            return None;
        }
        let queries = self.effect_queries(draft, object).await;
        let before = self.read_cached(&queries).await;
        let write = self.build_write(draft, object, Some(&before)).await?;
        let fields = if self.has_indeterminate_write(object) {
            Value::Null
        } else {
            fields.unwrap_or_else(|| expected_fields(&write, draft))
        };
        let sent = self.send(write).await;
        let read = Read {
            before: Some(before.number),
            ..read_after(sent.number, queries)
        };
        self.clear_expected_fields(object);
        if !sent.answer.is_success() {
            self.record_unsuccessful(draft, object, &sent);
            if sent.answer.is_refusal() {
                self.read_like(read, Likeness::Refused, &[&before]).await;
            }
        } else if route.role == Role::Delete {
            self.expect_and_read(vec![WriteEffect::gone(object.clone())], sent.number)
                .await;
        } else if self.renames(draft) {
            let old = std::mem::replace(object, object.renamed(draft.name()));
            let effects = vec![
                WriteEffect::gone(old),
                WriteEffect::exists(object.clone(), Value::Null),
            ];
            self.expect_and_read(effects, sent.number).await;
        } else if is_write_back(draft) {
            self.read_like(read, Likeness::WrittenBack, &[&before])
                .await;
        } else {
            let expected = ExpectedState {
                presence: Presence::Exists(fields),
                write: sent.number,
            };
            self.verify_change(route, object, expected, read).await;
        }
        Some(sent)
    }

    /// Stops expecting particular fields of the object, since a later write may have replaced them. It must still exist.
    fn clear_expected_fields(&mut self, object: &Object) {
        if let Some(expected) = self.memory.expected_states.get_mut(object)
            && let Presence::Exists(fields) = &mut expected.presence
        {
            *fields = Value::Null;
        }
    }

    /// Performs the read after an acknowledged change. The read must show `expected` if its first query covers what was
    /// written. The audit reads only whole objects, so `expected` is kept only after a change of the whole object.
    async fn verify_change(
        &mut self,
        route: &Route,
        object: &Object,
        expected: ExpectedState,
        mut read: Read,
    ) {
        let can_read_back =
            ["PUT", "PATCH"].contains(&&*route.verb) && self.model.reader(&route.form).is_some();
        if (can_read_back || route.is_on_object())
            && let Some(query) = read.queries.first_mut()
        {
            query.presence = Some(expected.presence.clone());
        }
        if route.is_on_object()
            && let Some(recorded) = self.memory.expected_states.get_mut(object)
        {
            *recorded = expected;
        }
        self.read(read).await;
    }

    /// Deletes an object that is no longer needed. After a refusal, it tries the next variant of the delete. Returns whether
    /// the object is gone.
    pub(super) async fn clean_up(&mut self, mut object: Object) -> bool {
        let Some(route) = self.model.first(&object.kind, Role::Delete) else {
            return false;
        };
        for variant in self.all_variants(&route) {
            let draft = self.draft(&route, variant.labelled(TO_CLEAN_UP), 0);
            let sent = self.apply(&draft, &mut object).await;
            match sent.map(|sent| sent.answer) {
                Some(answer) if answer.is_success() || answer.is_not_found() => return true,
                Some(answer) if answer.is_refusal() => {}
                _ => break,
            }
        }
        false
    }
}
