//! Builds requests, writes and queries from a variant, by inserting the ids of objects, the names of members, and new names.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use harness_checkers::api::call::{Control, Query, Request, Write};
use serde_json::{Value, json};

use super::{Session, calls::CompletedRead, objects::Object};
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

/// The index of the member on which objects are placed. This member is usually not the leader.
pub(super) const HOME_MEMBER: usize = 1;
const NAME_PREFIX: &str = "hx";
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);

/// A request whose route, variant and member are chosen, but which is not yet bound to an object.
#[derive(Clone)]
pub(super) struct Draft {
    pub route: Arc<Route>,
    pub variant: Variant,
    /// Drafts with the same number get the same `$name` and `$text`.
    pub number: u64,
    /// The index of the member that the request is sent to.
    pub via: usize,
    pub control: Option<Control>,
}

impl Draft {
    /// The label that the request has in the history.
    pub fn label(&self) -> String {
        self.route.label(&self.variant)
    }

    /// The value of `$name`.
    pub fn name(&self) -> String {
        format!("{NAME_PREFIX}{}", self.number)
    }

    /// The inverse of [`Self::name`].
    pub fn number_of(name: &str) -> Option<u64> {
        name.strip_prefix(NAME_PREFIX)?.parse().ok()
    }

    /// The value of `$text`.
    pub fn text(&self) -> String {
        format!("text{}", self.number)
    }
}

/// Returns the names of the placeholders in a template, without their `$`.
fn placeholders(template: &Value) -> BTreeSet<String> {
    let names = RefCell::new(BTreeSet::new());
    substituted(template, &|name| {
        names.borrow_mut().insert(name.to_owned());
        None
    });
    names.into_inner()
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

    /// Drafts the route's first try.
    pub(super) fn plain_draft(&mut self, route: &Arc<Route>, via: usize) -> Draft {
        self.draft(route, route.tries(&self.model.notes).swap_remove(0), via)
    }

    /// Copies the draft with a new `$name` and `$text`.
    pub(super) fn renumbered(&mut self, draft: &Draft) -> Draft {
        Draft {
            number: self.next_number(),
            ..draft.clone()
        }
    }

    /// Returns the route's tries, and then its derived variants.
    pub(super) fn all_variants(&self, route: &Route) -> Vec<Variant> {
        let notes = &self.model.notes;
        [route.tries(notes), route.derived(notes)].concat()
    }

    /// Replaces the placeholders in a template, such as `$name`. A placeholder that names a kind stands for the id of its
    /// fixture, which is created if necessary. Returns `None` if a value is unavailable, such as a fixture that cannot be created.
    pub(super) async fn fill_template(
        &mut self,
        template: &Value,
        draft: &Draft,
        object: &Object,
    ) -> Option<Value> {
        let mut values = BTreeMap::new();
        for name in placeholders(template) {
            let value = match name.as_str() {
                "name" => draft.name(),
                "text" => draft.text(),
                "number" => draft.number.to_string(),
                "self" => object.ids.last()?.clone(),
                "member" => self.member(HOME_MEMBER),
                "other_member" => self.member(0),
                "last_member" => (self.members)().pop()?,
                "certificate" => self.certificate(draft.number)?.certificate.clone(),
                "certificate_base64" => {
                    let lines = self.certificate(draft.number)?.certificate.lines();
                    lines.filter(|line| !line.starts_with('-')).collect()
                }
                "fingerprint" => self.certificate(draft.number)?.fingerprint.clone(),
                word => match self.model.kind_called(word) {
                    Some(kind) => self.fixture(&kind, object.is_scoped).await?.ids.pop()?,
                    None => continue,
                },
            };
            values.insert(name, value);
        }
        Some(substituted(template, &|name| values.get(name).cloned()))
    }

    /// Returns the certificate of the draft with this number, and generates it on first use.
    fn certificate(&mut self, number: u64) -> Option<&KeyPair> {
        let known = self.memory.certificates.remove(&number);
        let pair = known.or_else(|| KeyPair::new(CERTIFICATE_LIFETIME).ok())?;
        Some(self.memory.certificates.entry(number).or_insert(pair))
    }

    pub(super) async fn build_request(
        &mut self,
        draft: &Draft,
        object: &Object,
    ) -> Option<Request> {
        let (route, mut variant) = (&draft.route, draft.variant.clone());
        let ids = object
            .ids
            .get(..route.slots.len())?
            .iter()
            .map(|id| json!(id));
        let mut parameters: Named = route.slots.iter().cloned().zip(ids).collect();
        for (name, value) in &self.model.notes.scope {
            if object.is_scoped && route.takes(name) {
                parameters.insert(name.clone(), value.clone());
                variant = variant.labelled(name);
            }
        }
        parameters.extend(variant.parameters);
        let filled = self
            .fill_template(&json!([parameters, variant.body]), draft, object)
            .await?;
        Some(Request {
            route: route.name.clone(),
            variant: variant.label,
            method: route.described.method.clone(),
            path: path_with(&route.described.path, &filled[0]),
            body: Some(filled[1].clone()).filter(|body| !body.is_null()),
        })
    }

    /// Builds the write of a draft to an object.
    ///
    /// A `PUT` replaces all fields, and so may a create whose object exists. Such a write takes the fields that the draft does not
    /// set from its member's answer in the read `before`. Without that answer the write would erase them, so this returns `None`.
    pub(super) async fn build_write(
        &mut self,
        draft: &Draft,
        object: &Object,
        before: Option<&CompletedRead>,
    ) -> Option<Write> {
        let (mut request, via) = (
            self.build_request(draft, object).await?,
            self.member(draft.via),
        );
        let may_replace = match draft.route.role {
            Role::Create => before.is_some_and(|completed| !completed.queries.is_empty()),
            _ => draft.route.verb == "PUT" && self.model.reader(&draft.route.form).is_some(),
        };
        if may_replace {
            let mut body = before?.reading.answer(0, &via)?.content()?.clone();
            let described = draft.route.body_fields();
            if let Some(fields) = body.as_object_mut().filter(|_| !described.is_empty()) {
                fields.retain(|name, _| described.iter().any(|field| field.name == *name));
            }
            if let Some(patch) = &request.body {
                merge(&mut body, patch);
            }
            request.body = Some(body);
        }
        Some(Write {
            request,
            via,
            control: draft.control,
        })
    }

    /// Builds the query of a draft. If it names a member, all members must answer alike even in the route's `local` fields.
    pub(super) async fn build_query(&mut self, draft: &Draft, object: &Object) -> Option<Query> {
        let notes = &draft.route.notes;
        let names_member = self.member_named_by(&draft.variant).is_some();
        Some(Query {
            request: self.build_request(draft, object).await?,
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

    /// Returns the name and value of the parameter by which the variant names a member, if it does.
    pub(super) fn member_named_by<'v>(
        &self,
        variant: &'v Variant,
    ) -> Option<(&'v String, &'v Value)> {
        let found = variant
            .parameters
            .get_key_value(self.model.notes.member_parameter.as_ref()?);
        found.filter(|(_, value)| !value.is_null())
    }

    /// Whether an object of this kind may be stored on a single member. That is assumed if the harness cannot create the kind.
    fn is_placed(&self, kind: &str) -> bool {
        let create = self.model.first(kind, Role::Create);
        kind != CLUSTER
            && (create.is_none_or(|route| route.placing_parameter(&self.model.notes).is_some())
                || self.is_placed(model::parent(kind)))
    }

    /// Builds the query that reads the object as a whole.
    pub(super) async fn object_query(&mut self, object: &Object) -> Option<Query> {
        let draft = self.plain_draft(&self.model.reader(&object.kind)?, 0);
        self.build_query(&draft, object).await
    }

    /// Builds the queries that show the effect of a change. The first reads the change's own path, or else its object. The others
    /// are the routes in the note `watch`.
    pub(super) async fn effect_queries(&mut self, change: &Draft, object: &Object) -> Vec<Query> {
        let (model, route) = (Arc::clone(&self.model), &change.route);
        let of_object = || {
            model
                .reader(&object.kind)
                .filter(|_| object.kind != CLUSTER)
        };
        let shows_something =
            |reader: &Arc<Route>| route.verb != "POST" || reader.notes.varies != ["*"];
        let primary = model
            .reader(&route.form)
            .filter(shows_something)
            .or_else(of_object);
        let watched = route
            .notes
            .watch
            .iter()
            .filter_map(|name| model.named(name));
        let mut queries = Vec::new();
        let readers: Vec<_> = primary.into_iter().chain(watched).collect();
        for reader in readers {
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
            queries.extend(self.build_query(&draft, object).await);
        }
        queries
    }
}
