//! Makes a request of a variant, by inserting its object, members and new names.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use harness_checkers::api::call::{Control, Query, Request, Write};
use serde_json::{Value, json};

use super::{Session, calls::Seen, objects::Object};
use crate::{
    api::{
        model::{self, CLUSTER, Role, Route},
        notes::Named,
        path::path_with,
        variant::{Variant, merge},
    },
    scenario::substituted,
    systems::certificate::KeyPair,
};

/// The turn of the member that gets the objects. It usually does not lead.
pub(super) const HOME: usize = 1;
const NAME_PREFIX: &str = "hx";
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

/// A request that is not yet about an object.
#[derive(Clone)]
pub(super) struct Draft {
    pub route: Arc<Route>,
    pub variant: Variant,
    /// Drafts with the same number get the same `$name` and `$text`.
    pub number: u64,
    /// The turn of the member that it is sent to.
    pub via: usize,
    pub control: Option<Control>,
}

impl Draft {
    pub fn name(&self) -> String {
        format!("{NAME_PREFIX}{}", self.number)
    }

    /// The number of the draft that has this name.
    pub fn number_of(name: &str) -> Option<u64> {
        name.strip_prefix(NAME_PREFIX)?.parse().ok()
    }

    pub fn text(&self) -> String {
        format!("text{}", self.number)
    }
}

impl Session<'_> {
    pub(super) fn draft(&mut self, route: &Arc<Route>, variant: Variant, via: usize) -> Draft {
        Draft {
            route: Arc::clone(route),
            variant,
            number: self.next_number(),
            via,
            control: None,
        }
    }

    /// The route's first try.
    pub(super) fn plain_draft(&mut self, route: &Arc<Route>, via: usize) -> Draft {
        self.draft(route, route.tries(&self.model.notes).swap_remove(0), via)
    }

    /// `None` if it names an object that could not be made.
    pub(super) async fn filled(
        &mut self,
        template: &Value,
        draft: &Draft,
        object: &Object,
    ) -> Option<Value> {
        let names = RefCell::new(BTreeSet::new());
        substituted(template, &|name| {
            names.borrow_mut().insert(name.to_owned());
            None
        });
        let mut values = BTreeMap::new();
        for name in names.into_inner() {
            let value = match name.as_str() {
                "name" => draft.name(),
                "text" => draft.text(),
                "number" => draft.number.to_string(),
                "self" => object.ids.last()?.clone(),
                "member" => self.member(HOME),
                "other_member" => self.member(0),
                "last_member" => (self.members)().pop()?,
                "certificate" => self.certificate(draft.number)?.certificate.clone(),
                "certificate_base64" => {
                    let lines = self.certificate(draft.number)?.certificate.lines();
                    lines.filter(|line| !line.starts_with('-')).collect()
                }
                "fingerprint" => self.certificate(draft.number)?.fingerprint.clone(),
                word => match self.model.kind_called(word) {
                    Some(kind) => self.lasting(&kind, object.is_scoped).await?.ids.pop()?,
                    None => continue,
                },
            };
            values.insert(name, value);
        }
        Some(substituted(template, &|name| values.get(name).cloned()))
    }

    fn certificate(&mut self, number: u64) -> Option<&KeyPair> {
        let known = self.memory.certificates.remove(&number);
        let pair = known.or_else(|| KeyPair::new(CERTIFICATE_LIFETIME).ok())?;
        Some(self.memory.certificates.entry(number).or_insert(pair))
    }

    pub(super) async fn request(&mut self, draft: &Draft, object: &Object) -> Option<Request> {
        let (route, mut variant) = (&draft.route, draft.variant.clone());
        let ids = object
            .ids
            .get(..route.slots.len())?
            .iter()
            .map(|id| json!(id));
        let mut parameters = Named::from_iter(route.slots.iter().cloned().zip(ids));
        for (name, value) in self
            .model
            .notes
            .scope
            .iter()
            .filter(|(name, _)| object.is_scoped && route.takes(name))
        {
            parameters.insert(name.clone(), value.clone());
            variant = variant.labelled(name);
        }
        parameters.extend(variant.parameters);
        let filled = self
            .filled(&json!([parameters, variant.body]), draft, object)
            .await?;
        Some(Request {
            route: route.name.clone(),
            variant: variant.label,
            method: route.described.method.clone(),
            path: path_with(&route.described.path, &filled[0]),
            body: Some(filled[1].clone()).filter(|body| !body.is_null()),
        })
    }

    /// A `PUT` replaces all fields, so it gets the others from what its member has answered `before`. Without such an
    /// answer it is not sent, since it would erase them. So does a create whose object exists, which may replace it.
    pub(super) async fn write(
        &mut self,
        draft: &Draft,
        object: &Object,
        before: Option<&Seen>,
    ) -> Option<Write> {
        let (mut request, via) = (self.request(draft, object).await?, self.member(draft.via));
        let may_replace = match draft.route.role {
            Role::Create => before.is_some_and(|seen| !seen.queries.is_empty()),
            _ => draft.route.verb == "PUT" && self.model.reader(&draft.route.form).is_some(),
        };
        if may_replace {
            let mut body = before?.reading.answer(0, &via)?.content()?.clone();
            let described = draft.route.body_fields();
            if let Some(fields) = body.as_object_mut().filter(|_| !described.is_empty()) {
                fields.retain(|name, _| described.iter().any(|field| field.name == *name));
            }
            request.body.inspect(|patch| merge(&mut body, patch));
            request.body = Some(body);
        }
        Some(Write {
            request,
            via,
            control: draft.control,
        })
    }

    pub(super) async fn query(&mut self, draft: &Draft, object: &Object) -> Option<Query> {
        let notes = &draft.route.notes;
        let names_member = self.member_named_by(&draft.variant).is_some();
        Some(Query {
            request: self.request(draft, object).await?,
            local: if names_member {
                Vec::new()
            } else {
                notes.local.clone()
            },
            varies: notes.varies.clone(),
            presence: None,
            is_placed: self.is_placed(&object.kind),
        })
    }

    /// The parameter with its value, if the variant names a member.
    pub(super) fn member_named_by<'v>(
        &self,
        variant: &'v Variant,
    ) -> Option<(&'v String, &'v Value)> {
        let found = variant
            .parameters
            .get_key_value(self.model.notes.member_parameter.as_ref()?);
        found.filter(|(_, value)| !value.is_null())
    }

    /// What the harness has not made may be anywhere.
    fn is_placed(&self, kind: &str) -> bool {
        let create = self.model.first(kind, Role::Create);
        kind != CLUSTER
            && (create.is_none_or(|it| it.placing_parameter(&self.model.notes).is_some())
                || self.is_placed(model::parent(kind)))
    }

    /// The read of the object as a whole.
    pub(super) async fn query_of(&mut self, object: &Object) -> Option<Query> {
        let draft = self.plain_draft(&self.model.reader(&object.kind)?, 0);
        self.query(&draft, object).await
    }

    /// What shows the effect of a change: the read of its own path, or else of its object, and what the notes add.
    pub(super) async fn watched(&mut self, change: &Draft, object: &Object) -> Vec<Query> {
        let (model, route) = (Arc::clone(&self.model), &change.route);
        let of_object = || {
            model
                .reader(&object.kind)
                .filter(|_| object.kind != CLUSTER)
        };
        let shows_something =
            |reader: &Arc<Route>| route.verb != "POST" || reader.notes.varies != ["*"];
        let own = model
            .reader(&route.form)
            .filter(shows_something)
            .or_else(of_object);
        let further = route
            .notes
            .watch
            .iter()
            .filter_map(|name| model.named(name));
        let mut queries = Vec::new();
        for reader in Vec::from_iter(own.into_iter().chain(further)) {
            let mut draft = self.plain_draft(&reader, 0);
            if let Some((name, value)) = self.member_named_by(&change.variant)
                && reader.takes(name)
                && route.role == Role::Change
            {
                draft.variant = draft
                    .variant
                    .labelled(name)
                    .with_parameter(name, value.clone());
            }
            queries.extend(self.query(&draft, object).await);
        }
        queries
    }
}
