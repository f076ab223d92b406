//! After the heal: what was acknowledged must be there, and what was interrupted can be repeated or undone.
//!
//! A request may fail for reasons that have nothing to do with its interruption. So the same request first goes to a new
//! object, and only if it succeeds there must it succeed on the harmed one.

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use harness_checkers::api::call::{Answer, Control, Presence, Write};
use serde_json::Value;

use super::{Session, Stage, calls::Sent, objects::Object, requests::Draft};
use crate::api::model::{CLUSTER, Role};

/// Of the deleted objects, the audit reads the newest.
const MAX_DELETED: usize = 50;
const MAX_REPAIRS: usize = 20;
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// A write that has not succeeded, and may have done a part of its work.
pub(super) struct Doubt {
    pub object: Object,
    draft: Draft,
    sent: Sent,
}

impl Draft {
    pub(super) fn label(&self) -> String {
        self.route.label(&self.variant)
    }
}

impl Session<'_> {
    pub(super) fn doubt(&mut self, draft: &Draft, object: &Object, sent: &Sent) {
        let is_own = object.kind != CLUSTER && !self.is_foreign(&object.kind);
        let has_begun = !matches!(sent.answer, Answer::NotSent(_));
        if has_begun
            && (self.renames(draft) || matches!(draft.route.role, Role::Create | Role::Delete))
        {
            self.memory.claims.remove(object);
        }
        // After an interrupted rename, later requests may have gone to a name that is gone.
        let is_first = self
            .memory
            .doubts
            .iter()
            .all(|doubt| doubt.object != *object || !self.was_interrupted(doubt));
        if is_own
            && has_begun
            && is_first
            && !sent.answer.is_not_found()
            && (draft.route.role == Role::Create || draft.route.is_on_object())
        {
            self.memory.doubts.push(Doubt {
                object: object.clone(),
                draft: draft.clone(),
                sent: sent.clone(),
            });
        }
    }

    /// Whether a request without an answer may still take effect on the object.
    pub(super) fn may_change_later(&self, object: &Object) -> bool {
        self.memory
            .doubts
            .iter()
            .any(|doubt| doubt.object == *object && doubt.sent.answer.is_missing())
    }

    /// Otherwise the product may refuse the request whenever it gets it.
    fn was_interrupted(&self, doubt: &Doubt) -> bool {
        doubt.sent.answer.is_missing() || self.memory.proven.contains(&doubt.draft.label())
    }

    /// Notes the request that undoes the draft, if its route has one. Only what the harness has not made needs that.
    pub(super) async fn remember_undo(&mut self, draft: &Draft, object: &Object) -> Option<()> {
        let variant = draft
            .route
            .tries(&self.model.notes)
            .into_iter()
            .find(|it| it.undoes)?;
        if object.kind == CLUSTER || (self.is_foreign(&object.kind) && draft.route.notes.existing) {
            let request = self
                .request(
                    &Draft {
                        variant,
                        ..draft.clone()
                    },
                    object,
                )
                .await?;
            self.memory.undo.insert(request.path.clone(), request);
        }
        Some(())
    }

    pub(super) async fn apply_undoably(
        &mut self,
        draft: &Draft,
        object: &mut Object,
    ) -> Option<Sent> {
        if !draft.variant.undoes {
            self.remember_undo(draft, object).await;
        }
        let sent = self.apply(draft, object).await?;
        if draft.variant.undoes && sent.answer.is_success() {
            let request = self.request(draft, object).await?;
            self.memory.undo.remove(&request.path);
        }
        Some(sent)
    }

    /// The members may take the settle time to see each other again, and refuse until then.
    pub(super) async fn undo(&mut self) {
        let mut waited = Duration::ZERO;
        for mut request in std::mem::take(&mut self.memory.undo).into_values() {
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
                self.pause(RETRY_PAUSE).await;
                waited += RETRY_PAUSE;
            }
        }
    }

    pub(super) async fn audit(&mut self) {
        self.wait_for_members().await;
        let mut claims = Vec::from_iter(self.memory.claims.clone());
        claims.retain(|(object, _)| !self.model.is_fleeting(&object.kind));
        claims.sort_by_key(|(_, (_, write))| Reverse(*write));
        let (deleted, existing): (Vec<_>, Vec<_>) = claims
            .into_iter()
            .partition(|(_, (presence, _))| *presence == Presence::Gone);
        // A run that has made nothing is judged by its reads.
        if existing.is_empty() && deleted.is_empty() && !self.memory.has_presets {
            self.stage_of_all(Stage::Reads).await;
        }
        let mut doubts = std::mem::take(&mut self.memory.doubts);
        for (object, (presence, write)) in existing
            .into_iter()
            .chain(deleted.into_iter().take(MAX_DELETED))
        {
            self.set_origin(Stage::Changes.as_str(), &object.kind);
            self.claim(vec![(object, presence)], write).await;
        }
        let mut routes = BTreeSet::new();
        doubts.sort_by_key(|doubt| !doubt.sent.answer.is_missing());
        doubts.retain(|doubt| {
            self.was_interrupted(doubt) && routes.insert(doubt.draft.route.name.clone())
        });
        for doubt in doubts.into_iter().take(MAX_REPAIRS) {
            self.set_origin(&doubt.draft.route.name, &doubt.object.kind);
            self.repair(doubt).await;
        }
    }

    /// After a fault, the members take a round of heartbeats to see each other again.
    async fn wait_for_members(&mut self) {
        if self
            .memory
            .doubts
            .iter()
            .any(|doubt| self.was_interrupted(doubt))
        {
            self.wait_for_heartbeat().await;
        }
    }

    /// `None` if no member has said.
    async fn exists(&mut self, object: &Object) -> Option<bool> {
        let query = self.query_of(object).await?;
        let reading = self.look(&[query]).await.reading;
        let exists = reading.content(0).is_some();
        (exists
            || reading
                .groups(0)
                .iter()
                .any(|(_, answer)| answer.is_not_found()))
        .then_some(exists)
    }

    async fn repair(
        &mut self,
        Doubt {
            mut object,
            mut draft,
            sent,
        }: Doubt,
    ) -> Option<()> {
        let (parent, interrupted) = (object.parent(), sent.number);
        let control = |sent: &Sent| {
            Some(Control::Unharmed {
                write: sent.number,
                interrupted,
            })
        };
        draft.variant = draft.variant.labelled("after the heal");
        draft.control = None;
        let mut create = match draft.route.role {
            Role::Create => Draft {
                number: self.next_number(),
                ..draft.clone()
            },
            _ => self.plain_draft(&self.model.first(&object.kind, Role::Create)?, draft.via),
        };
        let (created, unharmed) = self.create(&create, &parent).await?;
        let mut unharmed = unharmed?;
        if draft.route.role == Role::Create && self.memory.assigned_kinds.contains(&object.kind) {
            // The product has chosen the id of whatever the interrupted create has left.
            return self.discard(unharmed).await.then_some(());
        }

        let renamed = object.renamed(draft.name());
        if self.renames(&draft) && self.exists(&renamed).await? {
            self.claim(
                vec![(std::mem::replace(&mut object, renamed), Presence::Gone)],
                interrupted,
            )
            .await;
        } else if matches!(draft.route.role, Role::Change | Role::Rename) {
            self.claim(
                vec![(object.clone(), Presence::Exists(Value::Null))],
                interrupted,
            )
            .await;
            // Any other request may be one that cannot be made twice, such as a move to where the object now is.
            if self.exists(&object).await?
                && (self.renames(&draft) || draft.route.role == Role::Change)
            {
                let twin = Draft {
                    number: self.next_number(),
                    ..draft.clone()
                };
                draft.control = control(&self.apply(&twin, &mut unharmed).await?);
                self.apply(&draft, &mut object).await;
            }
        }
        // Other objects may need a lasting one.
        let is_needed = self
            .memory
            .lasting
            .values()
            .flatten()
            .any(|it| *it == object)
            && draft.route.role != Role::Delete;
        let mut delete =
            self.plain_draft(&self.model.first(&object.kind, Role::Delete)?, draft.via);
        delete.control = control(&self.apply(&delete, &mut unharmed).await?);
        if is_needed {
            return None;
        }
        if self.exists(&object).await? && !self.discard(object.clone()).await {
            return self.apply(&delete, &mut object).await.map(drop);
        }
        // Nothing that is left of the object may keep its name from being used again.
        create.number = Draft::number_of(object.ids.last()?)?;
        create.control = control(&created);
        let again = self.create(&create, &parent).await?.1?;
        self.discard(again).await.then_some(())
    }
}
