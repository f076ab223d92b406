//! The stage `reads`: sends each read of a kind to each member twice. This file also reads the lists of a kind's objects.

use harness_checkers::api::call::{Likeness, Query, Read};
use serde_json::Value;

use super::{Session, calls::CompletedRead, ids::id_of_item, objects::Object};
use crate::api::model::{self, CLUSTER, Role};

impl Session<'_> {
    /// Returns the objects of a kind that the product lists, sorted by id.
    pub(super) async fn list_objects(&mut self, kind: &str) -> Vec<Object> {
        let parent = match model::parent(kind) {
            CLUSTER => Some(Object::default()),
            outer => Box::pin(self.object_to_read(outer)).await,
        };
        let Some(parent) = parent else {
            return Vec::new();
        };
        let (items, parameter) = (
            self.list_items(kind, &parent).await,
            self.id_parameter(kind),
        );
        let mut ids: Vec<String> = items
            .iter()
            .filter_map(|item| id_of_item(item, &parameter))
            .collect();
        ids.sort_unstable();
        ids.into_iter().map(|id| parent.child(kind, id)).collect()
    }

    /// Reads the list of this kind in `parent`. If the answer is a mapping, returns the items of all its arrays.
    pub(super) async fn list_items(&mut self, kind: &str, parent: &Object) -> Vec<Value> {
        let Some(route) = self.model.reader(model::collection(kind)) else {
            return Vec::new();
        };
        let draft = self.plain_draft(&route, 0);
        let query = self.build_query(&draft, parent).await;
        let completed = self.read_cached(query.as_slice()).await;
        let lists: Vec<&Value> = match completed.reading.content(0) {
            Some(Value::Object(fields)) => fields.values().collect(),
            other => other.into_iter().collect(),
        };
        let items = lists.into_iter().filter_map(Value::as_array).flatten();
        items.cloned().collect()
    }

    /// Returns the fixture of the kind, or else the first object that the product lists.
    async fn object_to_read(&mut self, kind: &str) -> Option<Object> {
        match self.fixture(kind, false).await {
            None => self.list_objects(kind).await.into_iter().next(),
            fixture => fixture,
        }
    }

    pub(super) async fn read_kind(&mut self, kind: &str) {
        let object = self.object_to_read(kind).await;
        let parent = self.object_to_read(model::parent(kind)).await;
        for route in self.model.of_kind(kind, Role::Read) {
            // A list belongs to the kind of its items, but its path names their parent.
            let owner = if route.owner() == kind {
                &object
            } else {
                &parent
            };
            let Some(owner) = owner else {
                continue;
            };
            for variant in self.all_variants(&route) {
                let draft = self.draft(&route, variant, 0);
                if let Some(query) = self.build_query(&draft, owner).await {
                    self.read_twice(query).await;
                }
            }
        }
    }

    /// Reads the query twice, and returns the second read, whose answers must equal those of the first.
    pub(super) async fn read_twice(&mut self, query: Query) -> CompletedRead {
        let queries = vec![query];
        let first = self.read_cached(&queries).await;
        let second = Read {
            queries,
            ..Read::default()
        };
        self.read_like(second, Likeness::Repeated, &[&first]).await
    }
}
