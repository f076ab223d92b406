//! The audit after the heal: acknowledged writes must still show, and interrupted writes must be repeatable or undoable.
//!
//! A request may fail for reasons that have nothing to do with its interruption. So the audit first sends the same request
//! to a new, unharmed object, as a control. Only if it succeeds there must it succeed on the object of the interrupted write.
//!
//! This file also keeps the requests that undo the changes of an interrupted task.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use harness_checkers::api::call::{Answer, Control, Presence, Write};
use serde_json::Value;

use super::{
    Session, Stage,
    calls::CompletedWrite,
    objects::Object,
    requests::Draft,
    writes::{ExpectedState, WriteEffect},
};
use crate::api::model::{CLUSTER, Role};

/// The audit reads at most this many deleted objects, the most recently deleted first.
const MAX_DELETED: usize = 50;
/// The audit retries at most this many interrupted writes.
const MAX_RETRIED_WRITES: usize = 20;
const UNDO_RETRY_PAUSE: Duration = Duration::from_secs(2);

/// A write that was refused or got no answer. It may have done a part of its work.
pub(super) struct UnsuccessfulWrite {
    pub object: Object,
    draft: Draft,
    sent: CompletedWrite,
}

/// Requires a write to end like `on_unharmed`, the same request to an object that has not had the call `interrupted`.
fn unharmed_control(on_unharmed: &CompletedWrite, interrupted: u64) -> Control {
    Control::Unharmed {
        write: on_unharmed.number,
        interrupted,
    }
}

impl Session<'_> {
    /// Records a write that has not succeeded, so that the audit can retry it. After a create, rename or delete, it is no
    /// longer known whether the object exists.
    pub(super) fn record_unsuccessful(
        &mut self,
        draft: &Draft,
        object: &Object,
        sent: &CompletedWrite,
    ) {
        if matches!(sent.answer, Answer::NotSent(_)) {
            return;
        }
        if self.renames(draft) || matches!(draft.route.role, Role::Create | Role::Delete) {
            self.memory.expected_states.remove(object);
        }
        let is_own = object.kind != CLUSTER && !self.cannot_create(&object.kind);
        // Only an object's first interrupted write counts: after an interrupted rename, later requests may have gone to a
        // name that is gone.
        let is_first = self
            .memory
            .unsuccessful_writes
            .iter()
            .all(|earlier| earlier.object != *object || !self.was_interrupted(earlier));
        if is_own
            && is_first
            && !sent.answer.is_not_found()
            && (draft.route.role == Role::Create || draft.route.is_on_object())
        {
            self.memory.unsuccessful_writes.push(UnsuccessfulWrite {
                object: object.clone(),
                draft: draft.clone(),
                sent: sent.clone(),
            });
        }
    }

    /// Whether a write to the object got no answer, and so may still take effect.
    pub(super) fn has_indeterminate_write(&self, object: &Object) -> bool {
        let mut writes = self.memory.unsuccessful_writes.iter();
        writes.any(|write| write.object == *object && write.sent.answer.is_missing())
    }

    /// Whether the write got no answer, or was refused although its request is known to work. Any other refusal may be the
    /// product's usual answer to that request.
    fn was_interrupted(&self, write: &UnsuccessfulWrite) -> bool {
        write.sent.answer.is_missing()
            || self.memory.known_good_labels.contains(&write.draft.label())
    }

    /// Records the request that undoes the draft, if its route has a try with `undoes`. Only the cluster and objects that the
    /// harness has not created need this.
    pub(super) async fn record_undo(&mut self, draft: &Draft, object: &Object) -> Option<()> {
        let tries = draft.route.tries(&self.model.notes);
        let variant = tries.into_iter().find(|variant| variant.undoes)?;
        if object.kind == CLUSTER
            || (self.cannot_create(&object.kind) && draft.route.notes.existing)
        {
            let undo = Draft {
                variant,
                ..draft.clone()
            };
            let request = self.build_request(&undo, object).await?;
            self.memory
                .undo_requests
                .insert(request.path.clone(), request);
        }
        Some(())
    }

    /// Like [`Self::apply`], but first records how to undo the write. If the write is itself the undo, its success removes
    /// that record.
    pub(super) async fn apply_undoably(
        &mut self,
        draft: &Draft,
        object: &mut Object,
    ) -> Option<CompletedWrite> {
        if !draft.variant.undoes {
            self.record_undo(draft, object).await;
        }
        let sent = self.apply(draft, object).await?;
        if draft.variant.undoes && sent.answer.is_success() {
            let request = self.build_request(draft, object).await?;
            self.memory.undo_requests.remove(&request.path);
        }
        Some(sent)
    }

    /// Sends the recorded undo requests. It retries them for up to the settle time in all, because members may refuse
    /// requests until they see each other again.
    pub(super) async fn undo(&mut self) {
        let mut waited = Duration::ZERO;
        for mut request in std::mem::take(&mut self.memory.undo_requests).into_values() {
            request.variant = "to undo".to_owned();
            loop {
                let write = Write {
                    request: request.clone(),
                    via: self.member(0),
                    control: None,
                };
                let is_final = matches!(
                    self.send(write).await.answer,
                    Answer::Success(_) | Answer::Refusal { status: ..500, .. }
                );
                if is_final || waited >= self.memory.settle {
                    break;
                }
                self.pause(UNDO_RETRY_PAUSE).await;
                waited += UNDO_RETRY_PAUSE;
            }
        }
    }

    pub(super) async fn audit(&mut self) {
        self.wait_for_members().await;
        let states = self.states_to_audit();
        // A run that has created nothing is judged by its reads.
        if states.is_empty() && !self.memory.has_presets {
            self.run_stage(Stage::Reads).await;
        }
        // The writes are taken out first, because reading a deleted object forgets the writes to it.
        let mut writes = std::mem::take(&mut self.memory.unsuccessful_writes);
        for (object, ExpectedState { presence, write }) in states {
            self.set_origin(Stage::Changes.as_str(), &object.kind);
            self.expect_and_read(vec![WriteEffect { object, presence }], write)
                .await;
        }
        // One write of each route is retried, preferably a write that got no answer.
        let mut routes = BTreeSet::new();
        writes.sort_by_key(|write| !write.sent.answer.is_missing());
        writes.retain(|write| {
            self.was_interrupted(write) && routes.insert(write.draft.route.name.clone())
        });
        for write in writes.into_iter().take(MAX_RETRIED_WRITES) {
            self.set_origin(&write.draft.route.name, &write.object.kind);
            self.retry_interrupted(write).await;
        }
    }

    /// Returns the existing objects and then the deleted objects, each with the most recently written first.
    fn states_to_audit(&self) -> Vec<(Object, ExpectedState)> {
        let mut states: Vec<_> = self.memory.expected_states.clone().into_iter().collect();
        states.retain(|(object, _)| !self.model.is_fleeting(&object.kind));
        states.sort_by_key(|(_, expected)| Reverse(expected.write));
        let (deleted, existing): (Vec<_>, Vec<_>) = states
            .into_iter()
            .partition(|(_, expected)| expected.presence == Presence::Gone);
        existing
            .into_iter()
            .chain(deleted.into_iter().take(MAX_DELETED))
            .collect()
    }

    /// Waits if a write was interrupted, because after a fault the members need a round of heartbeats to see each other again.
    async fn wait_for_members(&mut self) {
        let writes = &self.memory.unsuccessful_writes;
        if writes.iter().any(|write| self.was_interrupted(write)) {
            self.wait_for_heartbeat().await;
        }
    }

    /// Reads whether the object exists. Returns `None` if no member answers with the object or with "not found".
    async fn exists(&mut self, object: &Object) -> Option<bool> {
        let query = self.object_query(object).await?;
        let reading = self.read_cached(&[query]).await.reading;
        let is_found = reading.content(0).is_some();
        let is_not_found = reading
            .groups(0)
            .iter()
            .any(|(_, answer)| answer.is_not_found());
        (is_found || is_not_found).then_some(is_found)
    }

    /// Tests that an interrupted write has not left its object stuck. It repeats a change or rename, deletes the object, and
    /// creates it again under the same name. Each of these requests goes to an unharmed object first.
    async fn retry_interrupted(&mut self, write: UnsuccessfulWrite) -> Option<()> {
        let UnsuccessfulWrite {
            mut object,
            mut draft,
            sent,
        } = write;
        let (parent, interrupted) = (object.parent(), sent.number);
        draft.variant = draft.variant.labelled("after the heal");
        draft.control = None;
        let mut create = match draft.route.role {
            Role::Create => self.renumbered(&draft),
            _ => self.plain_draft(&self.model.first(&object.kind, Role::Create)?, draft.via),
        };
        let created = self.create(&create, &parent).await?;
        let mut unharmed = created.object?;
        if draft.route.role == Role::Create
            && self.memory.kinds_with_assigned_ids.contains(&object.kind)
        {
            // The product chooses the ids, so an object that the interrupted create has left cannot be addressed.
            return self.clean_up(unharmed).await.then_some(());
        }

        self.retry_change(&mut draft, &mut object, &mut unharmed, interrupted)
            .await?;

        // A fixture is kept, because other objects may depend on it.
        let must_keep = self.is_fixture(&object) && draft.route.role != Role::Delete;
        let mut delete =
            self.plain_draft(&self.model.first(&object.kind, Role::Delete)?, draft.via);
        let deleted = self.apply(&delete, &mut unharmed).await?;
        delete.control = Some(unharmed_control(&deleted, interrupted));
        if must_keep {
            return None;
        }
        if self.exists(&object).await? && !self.clean_up(object.clone()).await {
            // No variant has deleted the object. The delete with the control shows that to the checker.
            return self.apply(&delete, &mut object).await.map(drop);
        }

        // No remnant of the object may keep its name from being used again.
        create.number = Draft::number_of(object.ids.last()?)?;
        create.control = Some(unharmed_control(&created.sent, interrupted));
        let recreated = self.create(&create, &parent).await?.object?;
        self.clean_up(recreated).await.then_some(())
    }

    /// Repeats an interrupted change, or a rename that has not taken effect. A rename updates the object that it has renamed.
    /// Does nothing for a create or a delete. Returns `None` if the retry cannot go on.
    async fn retry_change(
        &mut self,
        draft: &mut Draft,
        object: &mut Object,
        unharmed: &mut Object,
        interrupted: u64,
    ) -> Option<()> {
        let renamed = object.renamed(draft.name());
        if self.renames(draft) && self.exists(&renamed).await? {
            let old = std::mem::replace(object, renamed);
            self.expect_and_read(vec![WriteEffect::gone(old)], interrupted)
                .await;
        } else if matches!(draft.route.role, Role::Change | Role::Rename) {
            let effect = WriteEffect::exists(object.clone(), Value::Null);
            self.expect_and_read(vec![effect], interrupted).await;
            // Any other `POST` to the object may not be repeatable, such as a move to the member that now has the object.
            if self.exists(object).await?
                && (self.renames(draft) || draft.route.role == Role::Change)
            {
                let control_draft = self.renumbered(draft);
                let on_unharmed = self.apply(&control_draft, unharmed).await?;
                draft.control = Some(unharmed_control(&on_unharmed, interrupted));
                self.apply(draft, object).await;
            }
        }
        Some(())
    }
}
