//! Finds the id of a newly created object, and the ids of the items of a list.
//!
//! A wrong id would send later writes to an object that the run has not created. So an id from an answer is used only if it
//! cannot address anything but a single object.

use harness_checkers::api::call::{Answer, Presence};
use harness_checkers::internal::Receipt;
use harness_config::options::unquoted;
use serde_json::{Value, json};

use super::{Session, calls::CompletedWrite, objects::Object, requests::Draft};
use crate::api::{
    model::{Role, Route},
    notes::field,
    path::last_segment,
    variant::NAME,
};

/// The fields that hold an item's id if no field is named like the path parameter.
const ID_FIELDS: [&str; 2] = ["id", "name"];
const NO_ID: &str = "the answer to a create had no usable id; give that route the note id";

/// Whether the id has a letter or a digit. In a path, an empty id addresses the whole list, `..` addresses what is above the
/// list, and `*` may address all items.
pub(super) fn is_usable_id(id: &str) -> bool {
    id.contains(char::is_alphanumeric)
}

fn usable_id(value: &Value) -> Option<String> {
    let id = (value.is_string() || value.is_number()).then(|| unquoted(value));
    id.filter(|id| is_usable_id(id))
}

/// Returns the name in lower case and without separators, so that `petId` equals `pet_id`.
fn normalized(name: &str) -> String {
    name.replace(['_', '-'], "").to_lowercase()
}

fn is_name_parameter(parameter: &str) -> bool {
    normalized(parameter).contains("name")
}

fn is_id_parameter(parameter: &str) -> bool {
    normalized(parameter).ends_with("id")
}

/// Returns the id in the field that is named like the path parameter. For a parameter such as `petId`, the field `id` is the
/// fallback.
fn id_for_parameter(object: &Value, parameter: &str) -> Option<String> {
    let value_of = |wanted: &str| {
        let mut fields = object.as_object()?.iter();
        usable_id(fields.find(|(name, _)| normalized(name) == wanted)?.1)
    };
    value_of(&normalized(parameter))
        .or_else(|| value_of("id").filter(|_| is_id_parameter(parameter)))
}

/// Returns the id of an item of a list. The item may be a link, an id, or a mapping that contains either.
pub(super) fn id_of_item(item: &Value, parameter: &str) -> Option<String> {
    id_for_parameter(item, parameter).or_else(|| {
        let text = item
            .as_str()
            .or_else(|| ID_FIELDS.iter().find_map(|name| item[name].as_str()));
        text.map_or_else(|| usable_id(item), last_segment)
            .filter(|id| is_usable_id(id))
    })
}

/// Whether one of the mapping's fields has the name or the text of this create.
fn is_created_by(object: &Value, create: &Draft) -> bool {
    let own = [json!(create.name()), json!(create.text())];
    let mut values = object
        .as_object()
        .into_iter()
        .flat_map(|fields| fields.values());
    values.any(|value| own.contains(value))
}

/// Returns the id that the response to a create states: in `Location`, in its content, or in a mapping that wraps the object.
fn answered_id(
    create: &Draft,
    answer: &Answer,
    receipt: &Receipt,
    parameter: &str,
) -> Option<String> {
    let located = receipt.location.as_deref().and_then(last_segment);
    located.filter(|id| is_usable_id(id)).or_else(|| {
        // The id of a job must not be taken for that of its object.
        let content = answer.content().filter(|_| receipt.job.is_none())?;
        let candidates = std::iter::once(content).chain(content.as_object()?.values());
        let own = candidates.filter(|candidate| is_created_by(candidate, create));
        own.chain([content])
            .find_map(|object| id_for_parameter(object, parameter))
    })
}

impl Session<'_> {
    /// Returns the name of the path parameter that takes the id of an object of this kind.
    pub(super) fn id_parameter(&self, kind: &str) -> String {
        let mut routes = self.model.routes();
        let on_object = routes.find(|route| route.owner() == kind);
        let parameter = on_object.and_then(|route| route.slots.last());
        parameter.cloned().unwrap_or_default()
    }

    /// Whether the name in the request becomes the id of the new object. Only such an object can be created again under the
    /// same id.
    pub(super) fn uses_name_as_id(&self, create: &Route) -> bool {
        match &create.notes.id {
            Some(id) => id == NAME,
            None => !self.memory.kinds_with_assigned_ids.contains(&create.kind),
        }
    }

    /// Whether the draft changes the id of its object. A `POST` to an object may also do something else, such as move it, or
    /// change a name that is not its id.
    pub(super) fn renames(&self, draft: &Draft) -> bool {
        draft.route.role == Role::Rename
            && draft.variant.has_name()
            && self.may_have_name_as_id(&draft.route.kind)
    }

    fn may_have_name_as_id(&self, kind: &str) -> bool {
        is_name_parameter(&self.id_parameter(kind))
            || !self.memory.kinds_with_assigned_ids.contains(kind)
    }

    /// Returns the object that a create has created, or would have created. Returns `None` if the product chooses the id and
    /// has not revealed it.
    pub(super) async fn created_object(
        &mut self,
        create: &Draft,
        parent: &Object,
        sent: &CompletedWrite,
    ) -> Option<Object> {
        let kind = &create.route.kind;
        let id = match create.route.notes.id.as_deref() {
            Some(template) if template.contains('$') => {
                usable_id(&self.fill_template(&json!(template), create, parent).await?)
            }
            Some(name) => {
                (sent.answer.content()).and_then(|content| usable_id(field(content, name)))
            }
            None => self.infer_id(create, parent, sent).await,
        };
        if id.is_none()
            && !matches!(
                sent.answer,
                Answer::NotSent(_) | Answer::Refusal { status: ..500, .. }
            )
        {
            // The create may have reused the id of a deleted object, so no object of this kind is known to be gone.
            self.memory.expected_states.retain(|object, expected| {
                object.kind != *kind || expected.presence != Presence::Gone
            });
        }
        if id.is_none() && sent.answer.is_success() {
            self.add_remark(&create.route.name, NO_ID).await;
        }
        Some(parent.child(kind, id?))
    }

    /// Finds the id if the route has no note `id`, and records whether the product assigns the ids of this kind.
    async fn infer_id(
        &mut self,
        create: &Draft,
        parent: &Object,
        sent: &CompletedWrite,
    ) -> Option<String> {
        let kind = &create.route.kind;
        let parameter = self.id_parameter(kind);
        let is_named = create.variant.has_name()
            || create
                .variant
                .parameters
                .values()
                .any(|value| value == NAME);
        let name = (is_named && self.may_have_name_as_id(kind)).then(|| create.name());
        let body = create.variant.body.as_ref().unwrap_or(&Value::Null);
        let is_name_the_id = is_name_parameter(&parameter)
            || id_for_parameter(body, &parameter).as_deref() == Some(NAME);
        if !sent.answer.is_success() || (name.is_some() && is_name_the_id) {
            return name;
        }
        let id = match answered_id(create, &sent.answer, &sent.receipt, &parameter) {
            Some(id) => id,
            None if name.is_some() && !is_id_parameter(&parameter) => create.name(),
            None => self.search_for_id(create, parent, name).await?,
        };
        if id != create.name() {
            self.memory.kinds_with_assigned_ids.insert(kind.clone());
        }
        Some(id)
    }

    /// Searches the list of its kind for the new object. Failing that, tests whether the object can be read under `name`.
    async fn search_for_id(
        &mut self,
        create: &Draft,
        parent: &Object,
        name: Option<String>,
    ) -> Option<String> {
        let kind = &create.route.kind;
        let items = self.list_items(kind, parent).await;
        if let Some(item) = items.iter().find(|item| is_created_by(item, create)) {
            return id_of_item(item, &self.id_parameter(kind));
        }
        let Some(query) = self.object_query(&parent.child(kind, name.clone()?)).await else {
            return name;
        };
        let completed = self.read_cached(&[query]).await;
        name.filter(|_| completed.reading.content(0).is_some())
    }
}
