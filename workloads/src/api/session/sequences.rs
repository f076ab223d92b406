//! The stage `sequences`: runs the series of requests in the notes, which make several objects interact.
//!
//! A sequence has no expected answers, and goes on after a refusal. It leaves the cluster as it has found it.

use harness_config::options::unquoted;
use serde_json::json;

use super::{Session, objects::Object, requests::Draft, writes::TO_CLEAN_UP};
use crate::api::{
    model::Role,
    notes::SequenceStep,
    variant::{Variant, merge},
};

/// The index of the member that gets the requests. It neither leads nor has the objects, so it must forward the most.
const SEQUENCE_MEMBER: usize = 2;

impl Session<'_> {
    pub(super) async fn run_sequence(&mut self, name: &str) {
        for (number, step) in (1..).zip(self.model.notes.sequences[name].clone()) {
            if step.later {
                self.wait_for_heartbeat().await;
            }
            let label = format!("{name} {number}");
            if self.run_step(&step, label).await.is_none() {
                break;
            }
        }
        self.undo().await;
        self.clean_up_sequence().await;
        self.sequence_objects.clear();
    }

    /// Returns `None` if the sequence must end, because the request cannot be built or gets no answer.
    async fn run_step(&mut self, step: &SequenceStep, label: String) -> Option<()> {
        let draft = self.draft_of_step(step, label)?;
        let mut object = self.object_to_change(draft.route.owner()).await?;
        let mut scope = self.model.notes.scope.keys();
        object.is_scoped |= scope.any(|name| step.parameters.contains_key(name));
        if let Some(id) = &step.to {
            object = object.renamed(unquoted(
                &self.fill_template(&json!(id), &draft, &object).await?,
            ));
        }
        let sent = match draft.route.role {
            Role::Read => {
                let query = self.build_query(&draft, &object).await?;
                self.read_twice(query).await;
                return Some(());
            }
            Role::Create => {
                let created = self.create(&draft, &object).await?;
                self.sequence_objects.extend(created.object);
                created.sent
            }
            Role::Change | Role::Rename | Role::Delete => {
                let position = self.sequence_objects.iter().position(|own| *own == object);
                if position.is_none() {
                    self.record_restoring_put(&draft, &object).await;
                }
                let sent = self.apply_undoably(&draft, &mut object).await?;
                if self.renames(&draft) && sent.answer.is_success() {
                    self.sequence_objects.insert(position.unwrap_or(0), object);
                }
                sent
            }
        };
        (!sent.answer.is_missing()).then_some(())
    }

    fn draft_of_step(&mut self, step: &SequenceStep, label: String) -> Option<Draft> {
        let route = self.model.named(&step.send)?;
        let mut tries = route.tries(&self.model.notes).into_iter();
        let mut variant = tries.find(|variant| {
            step.r#as
                .as_ref()
                .is_none_or(|wanted| variant.label == *wanted)
        })?;
        variant.label = label;
        variant.parameters.extend(step.parameters.clone());
        if let Some(patch) = &step.body {
            merge(variant.body.get_or_insert(json!({})), patch);
        }
        Some(self.draft(&route, variant, SEQUENCE_MEMBER))
    }

    /// Records an undo request that restores the object's current fields, if the path of the change has a `PUT`.
    async fn record_restoring_put(&mut self, change: &Draft, object: &Object) -> Option<()> {
        let changes = self.model.of_kind(&object.kind, Role::Change);
        let put = changes
            .iter()
            .find(|route| route.verb == "PUT" && route.form == change.route.form)?;
        if change.route.role != Role::Change
            || (self.cannot_create(&object.kind) && !put.notes.existing)
        {
            return None;
        }
        let write_back = Variant {
            body: None,
            ..change.variant.clone()
        };
        let draft = self.draft(put, write_back, 0);
        let queries = self.effect_queries(&draft, object).await;
        let before = self.read_cached(&queries).await;
        let request = self
            .build_write(&draft, object, Some(&before))
            .await?
            .request;
        if request.body.is_some() {
            // The audit must not look for the change that is about to be undone.
            self.memory.expected_states.remove(object);
            self.memory
                .undo_requests
                .entry(request.path.clone())
                .or_insert(request);
        }
        Some(())
    }

    /// Deletes the objects that the sequence has created, the newest first.
    async fn clean_up_sequence(&mut self) {
        for mut object in self.sequence_objects.clone().into_iter().rev() {
            if !self.sequence_objects.contains(&object) || self.clean_up(object.clone()).await {
                continue;
            }
            // The delete has failed. The object may have to be stopped or emptied first, which the tries with `undoes` do.
            for route in self.model.of_kind(&object.kind, Role::Change) {
                for variant in route
                    .tries(&self.model.notes)
                    .into_iter()
                    .filter(|variant| variant.undoes)
                {
                    let draft = self.draft(&route, variant.labelled(TO_CLEAN_UP), 0);
                    self.apply(&draft, &mut object).await;
                }
            }
            self.clean_up(object).await;
        }
    }
}
