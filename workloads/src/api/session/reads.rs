//! The stage `reads`: each read of a kind, through each member, twice.

use harness_checkers::api::call::{Likeness, Query, Read};
use serde_json::Value;

use super::{Session, calls::Seen, objects::Object};
use crate::api::model::{self, CLUSTER, Role};

/// An item of a list is a link, an id, or a mapping with one of these fields.
const ID_FIELDS: [&str; 2] = ["id", "name"];

fn id_of(item: &Value) -> Option<String> {
    let text = item
        .as_str()
        .or_else(|| ID_FIELDS.iter().find_map(|name| item[name].as_str()))?;
    Some(text.split('?').next()?.rsplit('/').next()?.to_owned())
}

impl Session<'_> {
    /// The objects of a kind that the product lists, in the order of their ids.
    pub(super) async fn listed(&mut self, kind: &str) -> Vec<Object> {
        let parent = match model::parent(kind) {
            CLUSTER => Some(Object::default()),
            outer => Box::pin(self.readable(outer)).await,
        };
        let Some((parent, route)) = parent.zip(self.model.reader(model::collection(kind))) else {
            return Vec::new();
        };
        let draft = self.plain_draft(&route, 0);
        let query = self.query(&draft, &parent).await;
        let seen = self.look(query.as_slice()).await;
        let lists = match seen.reading.content(0) {
            Some(Value::Object(fields)) => fields.values().collect(),
            other => Vec::from_iter(other),
        };
        let mut ids = Vec::from_iter(
            lists
                .into_iter()
                .filter_map(Value::as_array)
                .flatten()
                .filter_map(id_of),
        );
        ids.sort_unstable();
        ids.into_iter().map(|id| parent.child(kind, id)).collect()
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
