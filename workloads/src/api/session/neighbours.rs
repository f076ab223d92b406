//! The second part of the stage `overlaps`: two writes to two objects of one kind, through two members, at once.
//!
//! Such writes do not depend on each other, so each must have the effect that it has alone. A product that keeps all objects
//! of a kind in one record, or that draws their ids from a counter without a lock, loses one of the two.

use std::sync::Arc;

use harness_checkers::api::call::{Presence, Write};
use serde_json::Value;

use super::{
    Session,
    calls::Sent,
    objects::{Object, written},
    overlaps::VIAS,
    requests::Draft,
};
use crate::api::model::{Role, Route};

/// In this order, the objects that one pair leaves serve the next.
const PAIRS: [[Role; 2]; 5] = [
    [Role::Create, Role::Create],
    [Role::Change, Role::Change],
    [Role::Rename, Role::Rename],
    [Role::Delete, Role::Create],
    [Role::Delete, Role::Delete],
];

/// One of the two writes.
struct Side {
    draft: Draft,
    /// For a create, this is the parent of the new object.
    object: Object,
    write: Write,
}

/// What is known after two writes.
#[derive(Default)]
struct Effects {
    claims: Vec<(Object, Presence)>,
    /// The objects that further writes can go to.
    usable: Vec<Object>,
}

impl Effects {
    fn add_existing(&mut self, object: Object, shown: Value) {
        // A product may give a new object the id that the other write has just freed.
        self.claims
            .retain(|(other, presence)| *other != object || *presence != Presence::Gone);
        self.claims.push((object.clone(), Presence::Exists(shown)));
        self.usable.push(object);
    }
}

impl Session<'_> {
    pub(super) async fn overlap_neighbours(&mut self, kind: &str) {
        if self.model.first(kind, Role::Create).is_none() {
            return;
        }
        let mut objects = Vec::new();
        for roles in PAIRS {
            if let [Some(one), Some(other)] = roles.map(|role| self.plain_route(kind, role))
                && self
                    .write_beside([one, other], &mut objects)
                    .await
                    .is_none()
            {
                break;
            }
        }
        for object in objects {
            self.discard(object).await;
        }
    }

    /// Takes the objects of the writes from `objects`, and puts back those that are left. `None` if nothing was sent.
    async fn write_beside(
        &mut self,
        [one, other]: [Arc<Route>; 2],
        objects: &mut Vec<Object>,
    ) -> Option<()> {
        let needed = [&one, &other].map(|route| usize::from(route.role != Role::Create));
        while objects.len() < needed[0] + needed[1] {
            objects.push(self.fresh(&one.kind, false).await?);
        }
        let sides = [
            self.side(&one, VIAS[0], objects.first()).await?,
            self.side(&other, VIAS[1], objects.get(needed[0])).await?,
        ];
        for object in objects.drain(..needed[0] + needed[1]) {
            self.memory.claims.remove(&object);
        }
        let writes = sides.each_ref().map(|side| side.write.clone());
        let ends = self.send_both(writes, 0).await?;
        let mut effects = Effects::default();
        for (side, sent) in sides.into_iter().zip(&ends) {
            self.add_effect(side, sent, &mut effects).await;
        }
        objects.extend(effects.usable);
        self.claim(effects.claims, ends[0].number).await;
        Some(())
    }

    /// A create does not use `object`.
    async fn side(
        &mut self,
        route: &Arc<Route>,
        via: usize,
        object: Option<&Object>,
    ) -> Option<Side> {
        let draft = self.plain_draft(route, via);
        let (object, before) = if route.role == Role::Create {
            let parent = self.parent_for(&route.kind, false).await?;
            if self.prepare_each_member(&draft, &parent).await.is_some() {
                return None;
            }
            (parent, None)
        } else {
            let queries = self.watched(&draft, object?).await;
            (object?.clone(), Some(self.look(&queries).await))
        };
        let write = self.write(&draft, &object, before.as_ref()).await?;
        Some(Side {
            draft,
            object,
            write,
        })
    }

    async fn add_effect(&mut self, side: Side, sent: &Sent, effects: &mut Effects) -> Option<()> {
        let (draft, role) = (&side.draft, side.draft.route.role);
        let object = match role {
            Role::Create => self.object_of(draft, &side.object, sent).await?,
            _ => side.object,
        };
        if !sent.answer.is_success() {
            // A product may refuse a write while another one is running.
            self.doubt(draft, &object, sent);
            if role != Role::Create && !sent.answer.is_missing() {
                effects.usable.push(object);
            }
        } else if role == Role::Delete {
            effects.claims.push((object, Presence::Gone));
        } else if self.renames(draft) {
            effects.add_existing(object.renamed(draft.name()), Value::Null);
            effects.claims.push((object, Presence::Gone));
        } else {
            effects.add_existing(object, written(&side.write, draft));
        }
        Some(())
    }
}
