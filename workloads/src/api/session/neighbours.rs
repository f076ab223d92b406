//! The second part of the stage `overlaps`: concurrent writes to two objects of one kind, through two members.
//!
//! Such writes do not depend on each other, so each must have the effect that it has alone. A product that keeps all objects
//! of a kind in one record, or that draws their ids from a counter without a lock, loses one of the two.

use std::sync::Arc;

use harness_checkers::api::call::{Presence, Write};
use serde_json::Value;

use super::{
    Session,
    calls::CompletedWrite,
    objects::Object,
    overlaps::OVERLAP_MEMBERS,
    requests::Draft,
    writes::{WriteEffect, expected_fields},
};
use crate::api::model::{Role, Route};

/// The roles of the concurrent writes. In this order, each pair can use the objects that the pair before it has left.
const ROLE_PAIRS: [[Role; 2]; 5] = [
    [Role::Create, Role::Create],
    [Role::Change, Role::Change],
    [Role::Rename, Role::Rename],
    [Role::Delete, Role::Create],
    [Role::Delete, Role::Delete],
];

/// One of the two concurrent writes, ready to be sent.
struct PreparedWrite {
    draft: Draft,
    /// For a create, this is the parent of the new object.
    object: Object,
    write: Write,
}

/// What is known after the two writes.
#[derive(Default)]
struct PairOutcome {
    effects: Vec<WriteEffect>,
    /// The objects that further writes can go to.
    usable: Vec<Object>,
}

impl PairOutcome {
    fn add_existing(&mut self, object: Object, fields: Value) {
        // A product may give a new object the id that the other write has just freed.
        self.effects
            .retain(|effect| effect.object != object || effect.presence != Presence::Gone);
        self.effects
            .push(WriteEffect::exists(object.clone(), fields));
        self.usable.push(object);
    }
}

impl Session<'_> {
    pub(super) async fn overlap_on_two_objects(&mut self, kind: &str) {
        if self.model.first(kind, Role::Create).is_none() {
            return;
        }
        let mut objects = Vec::new();
        for roles in ROLE_PAIRS {
            if let [Some(one), Some(other)] = roles.map(|role| self.whole_object_route(kind, role))
                && self
                    .write_concurrently([one, other], &mut objects)
                    .await
                    .is_none()
            {
                break;
            }
        }
        for object in objects {
            self.clean_up(object).await;
        }
    }

    /// Sends a write of each route at once. The writes take their objects out of `objects`, and the objects that are usable
    /// afterwards are put back. Returns `None` if the writes could not be sent, or the call has no answers.
    async fn write_concurrently(
        &mut self,
        [one, other]: [Arc<Route>; 2],
        objects: &mut Vec<Object>,
    ) -> Option<()> {
        let needed = [&one, &other].map(|route| usize::from(route.role != Role::Create));
        while objects.len() < needed[0] + needed[1] {
            objects.push(self.create_plain(&one.kind, false).await?);
        }
        let pair = [
            self.prepare_write(&one, OVERLAP_MEMBERS[0], objects.first())
                .await?,
            self.prepare_write(&other, OVERLAP_MEMBERS[1], objects.get(needed[0]))
                .await?,
        ];
        for object in objects.drain(..needed[0] + needed[1]) {
            self.memory.expected_states.remove(&object);
        }
        let writes = pair.each_ref().map(|prepared| prepared.write.clone());
        let completed = self.send_both(writes, 0).await?;
        let mut outcome = PairOutcome::default();
        for (prepared, sent) in pair.into_iter().zip(&completed) {
            self.add_effect(prepared, sent, &mut outcome).await;
        }
        objects.extend(outcome.usable);
        self.expect_and_read(outcome.effects, completed[0].number)
            .await;
        Some(())
    }

    /// Builds a write to `object`. A create ignores `object`.
    async fn prepare_write(
        &mut self,
        route: &Arc<Route>,
        via: usize,
        object: Option<&Object>,
    ) -> Option<PreparedWrite> {
        let draft = self.plain_draft(route, via);
        let (object, before) = if route.role == Role::Create {
            let parent = self.parent_for(&route.kind, false).await?;
            if self.prepare_each_member(&draft, &parent).await.is_some() {
                return None;
            }
            (parent, None)
        } else {
            let queries = self.effect_queries(&draft, object?).await;
            (object?.clone(), Some(self.read_cached(&queries).await))
        };
        let write = self.build_write(&draft, &object, before.as_ref()).await?;
        Some(PreparedWrite {
            draft,
            object,
            write,
        })
    }

    async fn add_effect(
        &mut self,
        prepared: PreparedWrite,
        sent: &CompletedWrite,
        outcome: &mut PairOutcome,
    ) -> Option<()> {
        let (draft, role) = (&prepared.draft, prepared.draft.route.role);
        let object = match role {
            Role::Create => self.created_object(draft, &prepared.object, sent).await?,
            _ => prepared.object,
        };
        if !sent.answer.is_success() {
            // A product may refuse a write while another one is running.
            self.record_unsuccessful(draft, &object, sent);
            if role != Role::Create && !sent.answer.is_missing() {
                outcome.usable.push(object);
            }
        } else if role == Role::Delete {
            outcome.effects.push(WriteEffect::gone(object));
        } else if self.renames(draft) {
            outcome.add_existing(object.renamed(draft.name()), Value::Null);
            outcome.effects.push(WriteEffect::gone(object));
        } else {
            outcome.add_existing(object, expected_fields(&prepared.write, draft));
        }
        Some(())
    }
}
