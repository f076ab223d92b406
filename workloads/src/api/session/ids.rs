//! Finds the id of an object that was just made, and of the items of a list.
//!
//! A wrong id would send later writes to something that is not the run's own. So an answered id counts only if it can name
//! nothing but one object.

use harness_checkers::api::call::{Answer, Presence};
use harness_checkers::internal::Receipt;
use harness_config::options::unquoted;
use serde_json::{Value, json};

use super::{Session, calls::Sent, objects::Object, requests::Draft};
use crate::api::{
    model::{Role, Route},
    notes::field,
    path::last_segment,
    variant::NAME,
};

/// The fields that have the id of an item, unless one is named like the parameter of its path.
const ID_FIELDS: [&str; 2] = ["id", "name"];
const NO_ID: &str = "the answer to a create had no usable id; give that route the note id";

/// In a path, an empty id names the whole list, `..` names what is above the list, and `*` may name all items.
pub(super) fn is_usable_id(id: &str) -> bool {
    id.contains(char::is_alphanumeric)
}

fn usable_id(value: &Value) -> Option<String> {
    let id = (value.is_string() || value.is_number()).then(|| unquoted(value));
    id.filter(|id| is_usable_id(id))
}

/// In lower case and without separators, so that `petId` and `pet_id` are the same.
fn folded(name: &str) -> String {
    name.replace(['_', '-'], "").to_lowercase()
}

fn takes_name(parameter: &str) -> bool {
    folded(parameter).contains("name")
}

fn takes_id(parameter: &str) -> bool {
    folded(parameter).ends_with("id")
}

/// The id in the field that is named like the parameter of the path. `id` serves for a parameter such as `petId`.
fn id_for_parameter(object: &Value, parameter: &str) -> Option<String> {
    let value_of = |wanted: &str| {
        let mut fields = object.as_object()?.iter();
        usable_id(fields.find(|(name, _)| folded(name) == wanted)?.1)
    };
    value_of(&folded(parameter)).or_else(|| value_of("id").filter(|_| takes_id(parameter)))
}

/// An item of a list is a link, an id, or a mapping that has one of those.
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
fn is_made_by(object: &Value, create: &Draft) -> bool {
    let own = [json!(create.name()), json!(create.text())];
    let mut values = object
        .as_object()
        .into_iter()
        .flat_map(|fields| fields.values());
    values.any(|value| own.contains(value))
}

/// The id that the response to a create states: in `Location`, in its content, or in a mapping that wraps the object.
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
        let own = candidates.filter(|candidate| is_made_by(candidate, create));
        own.chain([content])
            .find_map(|object| id_for_parameter(object, parameter))
    })
}

impl Session<'_> {
    /// The parameter that takes the id in the path of such an object.
    pub(super) fn id_parameter(&self, kind: &str) -> String {
        let mut routes = self.model.routes();
        let on_object = routes.find(|route| route.owner() == kind);
        let parameter = on_object.and_then(|route| route.slots.last());
        parameter.cloned().unwrap_or_default()
    }

    /// Whether the objects of this create get the name in the request as their id. Only those can be made again under the
    /// same id.
    pub(super) fn names_objects(&self, create: &Route) -> bool {
        match &create.notes.id {
            Some(id) => id == NAME,
            None => !self.memory.assigned_kinds.contains(&create.kind),
        }
    }

    /// A `POST` to an object may also do something else, such as move it, or change a name that is not its id.
    pub(super) fn renames(&self, draft: &Draft) -> bool {
        draft.route.role == Role::Rename
            && draft.variant.has_name()
            && self.may_be_found_by_name(&draft.route.kind)
    }

    fn may_be_found_by_name(&self, kind: &str) -> bool {
        takes_name(&self.id_parameter(kind)) || !self.memory.assigned_kinds.contains(kind)
    }

    /// The object that a create is about. `None` if the product chooses its id, and has not said it.
    pub(super) async fn object_of(
        &mut self,
        create: &Draft,
        parent: &Object,
        sent: &Sent,
    ) -> Option<Object> {
        let kind = &create.route.kind;
        let id = match create.route.notes.id.as_deref() {
            Some(template) if template.contains('$') => {
                usable_id(&self.filled(&json!(template), create, parent).await?)
            }
            Some(name) => {
                (sent.answer.content()).and_then(|content| usable_id(field(content, name)))
            }
            None => self.inferred_id(create, parent, sent).await,
        };
        if id.is_none()
            && !matches!(
                sent.answer,
                Answer::NotSent(_) | Answer::Refusal { status: ..500, .. }
            )
        {
            // The unknown object may have got the id of a deleted one.
            self.memory.claims.retain(|object, (presence, _)| {
                object.kind != *kind || *presence != Presence::Gone
            });
        }
        if id.is_none() && sent.answer.is_success() {
            self.explain(&create.route.name, NO_ID).await;
        }
        Some(parent.child(kind, id?))
    }

    /// Finds the id without a note, and learns whether the product assigns the ids of this kind.
    async fn inferred_id(
        &mut self,
        create: &Draft,
        parent: &Object,
        sent: &Sent,
    ) -> Option<String> {
        let kind = &create.route.kind;
        let parameter = self.id_parameter(kind);
        let is_named = create.variant.has_name()
            || create
                .variant
                .parameters
                .values()
                .any(|value| value == NAME);
        let name = (is_named && self.may_be_found_by_name(kind)).then(|| create.name());
        let body = create.variant.body.as_ref().unwrap_or(&Value::Null);
        let is_name_the_id =
            takes_name(&parameter) || id_for_parameter(body, &parameter).as_deref() == Some(NAME);
        if !sent.answer.is_success() || (name.is_some() && is_name_the_id) {
            return name;
        }
        let id = match answered_id(create, &sent.answer, &sent.receipt, &parameter) {
            Some(id) => id,
            None if name.is_some() && !takes_id(&parameter) => create.name(),
            None => self.searched_id(create, parent, name).await?,
        };
        if id != create.name() {
            self.memory.assigned_kinds.insert(kind.clone());
        }
        Some(id)
    }

    /// Looks for the new object in its list, and then under the name that the create has given it.
    async fn searched_id(
        &mut self,
        create: &Draft,
        parent: &Object,
        name: Option<String>,
    ) -> Option<String> {
        let kind = &create.route.kind;
        let items = self.items_in(kind, parent).await;
        if let Some(item) = items.iter().find(|item| is_made_by(item, create)) {
            return id_of_item(item, &self.id_parameter(kind));
        }
        let Some(query) = self.query_of(&parent.child(kind, name.clone()?)).await else {
            return name;
        };
        let seen = self.look(&[query]).await;
        name.filter(|_| seen.reading.content(0).is_some())
    }
}
