//! Identifies the product's objects, and provides the object that a request goes to.
//!
//! Most requests go to a fixture: the one object of its kind that is created on first use and then kept. If the harness
//! cannot create a kind, it uses an object that the product lists.

use futures_util::future::BoxFuture;

use super::{Session, requests::HOME_MEMBER};
use crate::api::model::{self, CLUSTER, Role};

/// Identifies a REST resource. The default value stands for the cluster itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Object {
    pub kind: String,
    /// The ids of its ancestors, the outermost first, and then its own id.
    pub ids: Vec<String>,
    /// Whether its requests have the parameters of the notes' `scope`, such as another tenant.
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

/// A kind can have two fixtures: one in the notes' `scope`, and one outside it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FixtureKey {
    pub kind: String,
    pub is_scoped: bool,
}

impl Session<'_> {
    /// Returns the fixture of this kind, and creates it on first use. Within a sequence, the newest object of the kind that
    /// the sequence has created takes precedence.
    ///
    /// The future is boxed because it is recursive: creating a fixture may need the fixture of another kind.
    pub(super) fn fixture<'s>(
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
            if let Some(newest) = self
                .sequence_objects
                .iter()
                .rfind(|object| object.kind == kind)
            {
                return Some(newest.clone());
            }
            let key = FixtureKey {
                kind: kind.to_owned(),
                is_scoped: is_scoped && self.has_scope(kind),
            };
            if let Some(known) = self.memory.fixtures.get(&key) {
                return known.clone();
            }
            // The placeholder also ends the recursion if the notes' values make two kinds depend on each other.
            self.memory.fixtures.insert(key.clone(), None);
            let created = self.create_plain(kind, key.is_scoped).await;
            self.memory.fixtures.insert(key, created.clone());
            created
        })
    }

    pub(super) fn is_fixture(&self, object: &Object) -> bool {
        let mut fixtures = self.memory.fixtures.values().flatten();
        fixtures.any(|fixture| fixture == object)
    }

    /// Whether the create of this kind takes a parameter of the notes' `scope` that the harness may vary.
    pub(super) fn has_scope(&self, kind: &str) -> bool {
        let Some(create) = self.model.first(kind, Role::Create) else {
            return false;
        };
        let mut parameters = self.model.notes.scope.keys();
        parameters.any(|name| create.takes(name) && !create.notes.keeps(name))
    }

    /// Returns the parent for new objects of this kind: the fixture of the enclosing kind, or the cluster.
    pub(super) async fn parent_for(&mut self, kind: &str, is_scoped: bool) -> Option<Object> {
        Some(Object {
            is_scoped,
            ..self.fixture(model::parent(kind), is_scoped).await?
        })
    }

    /// Creates a new object with the first try of the kind's create, through the first member.
    pub(super) async fn create_plain(&mut self, kind: &str, is_scoped: bool) -> Option<Object> {
        if !self.memory.may_write {
            return None;
        }
        let route = self.model.first(kind, Role::Create)?;
        let parent = self.parent_for(kind, is_scoped).await?;
        let draft = self.plain_draft(&route, 0);
        self.create(&draft, &parent).await?.object
    }

    /// Returns the fixture of this kind, or an existing object if the harness cannot create one.
    pub(super) async fn object_to_change(&mut self, kind: &str) -> Option<Object> {
        if !self.cannot_create(kind) {
            return self.fixture(kind, false).await;
        }
        let listed = self.list_objects(kind).await;
        listed.get(HOME_MEMBER).or(listed.first()).cloned()
    }

    /// Whether no route creates objects of this kind. It is false for the cluster, which always exists.
    pub(super) fn cannot_create(&self, kind: &str) -> bool {
        kind != CLUSTER && self.model.first(kind, Role::Create).is_none()
    }

    /// Removes all records of the object and of its descendants.
    pub(super) fn forget(&mut self, object: &Object) {
        let is_within = |other: &Object| {
            other.kind.starts_with(&object.kind) && other.ids.starts_with(&object.ids)
        };
        self.sequence_objects.retain(|other| !is_within(other));
        let memory = &mut *self.memory;
        memory.expected_states.retain(|other, _| !is_within(other));
        memory
            .fixtures
            .retain(|_, other| !other.as_ref().is_some_and(is_within));
        memory
            .unsuccessful_writes
            .retain(|write| !is_within(&write.object));
    }
}
