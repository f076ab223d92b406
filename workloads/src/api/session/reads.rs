//! The stage `reads`: each read of a kind, through each member, twice.

use harness_checkers::api::call::{Likeness, Query, Read};
use serde_json::Value;

use super::{Session, calls::Seen, ids::id_of_item, objects::Object};
use crate::api::model::{self, CLUSTER, Role};

impl Session<'_> {
    /// The objects of a kind that the product lists, in the order of their ids.
    pub(super) async fn listed(&mut self, kind: &str) -> Vec<Object> {
        let parent = match model::parent(kind) {
            CLUSTER => Some(Object::default()),
            outer => Box::pin(self.readable(outer)).await,
        };
        let Some(parent) = parent else {
            return Vec::new();
        };
        let (items, parameter) = (self.items_in(kind, &parent).await, self.id_parameter(kind));
        let mut ids: Vec<String> = items
            .iter()
            .filter_map(|item| id_of_item(item, &parameter))
            .collect();
        ids.sort_unstable();
        ids.into_iter().map(|id| parent.child(kind, id)).collect()
    }

    /// The items of the list that has the objects of this kind in `parent`.
    pub(super) async fn items_in(&mut self, kind: &str, parent: &Object) -> Vec<Value> {
        let Some(route) = self.model.reader(model::collection(kind)) else {
            return Vec::new();
        };
        let draft = self.plain_draft(&route, 0);
        let query = self.query(&draft, parent).await;
        let seen = self.look(query.as_slice()).await;
        let lists: Vec<&Value> = match seen.reading.content(0) {
            Some(Value::Object(fields)) => fields.values().collect(),
            other => other.into_iter().collect(),
        };
        let items = lists.into_iter().filter_map(Value::as_array).flatten();
        items.cloned().collect()
    }

    /// The lasting object of the kind, or else any.
    async fn readable(&mut self, kind: &str) -> Option<Object> {
        match self.lasting(kind, false).await {
            None => self.listed(kind).await.into_iter().next(),
            lasting => lasting,
        }
    }

    pub(super) async fn read_kind(&mut self, kind: &str) {
        let (object, parent) = (
            self.readable(kind).await,
            self.readable(model::parent(kind)).await,
        );
        for route in self.model.of_kind(kind, Role::Read) {
            let Some(owner) = (if route.owner() == kind {
                &object
            } else {
                &parent
            }) else {
                continue;
            };
            for variant in [
                route.tries(&self.model.notes),
                route.derived(&self.model.notes),
            ]
            .concat()
            {
                let draft = self.draft(&route, variant, 0);
                if let Some(query) = self.query(&draft, owner).await {
                    self.read_twice(query).await;
                }
            }
        }
    }

    pub(super) async fn read_twice(&mut self, query: Query) -> Seen {
        let queries = vec![query];
        let first = self.look(&queries).await;
        self.read_like(
            Read {
                queries,
                ..Read::default()
            },
            Likeness::Repeated,
            &[&first],
        )
        .await
    }
}
