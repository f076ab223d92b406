//! The stage `sequences`: the notes' series of requests, in which objects meet each other.
//!
//! A sequence has no expected answers, and goes on after a refusal. It leaves the cluster as it has found it.

use harness_config::options::unquoted;
use serde_json::json;

use super::{
    Session,
    objects::{Object, TO_CLEAN_UP},
    requests::Draft,
};
use crate::api::{
    model::Role,
    notes::SequenceStep,
    variant::{Variant, merge},
};

/// The turn of the member that gets the requests. It neither leads nor has the objects, so it must pass on the most.
const VIA: usize = 2;

impl Session<'_> {
    pub(super) async fn sequence(&mut self, name: &str) {
        for (number, step) in (1..).zip(self.model.notes.sequences[name].clone()) {
            if step.later {
                self.wait_for_heartbeat().await;
            }
            if self
                .take_step(&step, format!("{name} {number}"))
                .await
                .is_none()
            {
                break;
            }
        }
        self.undo().await;
        self.discard_objects_of_sequence().await;
        self.of_sequence.clear();
    }

    /// `None` if the request lacks an object or gets no answer.
    async fn take_step(&mut self, step: &SequenceStep, label: String) -> Option<()> {
        let draft = self.draft_of_step(step, label)?;
        let mut object = self.subject(draft.route.owner()).await?;
        object.is_scoped |= self
            .model
            .notes
            .scope
            .keys()
            .any(|name| step.parameters.contains_key(name));
        if let Some(id) = &step.to {
            object = object.renamed(unquoted(&self.filled(&json!(id), &draft, &object).await?));
        }
        let sent = match draft.route.role {
            Role::Read => {
                let query = self.query(&draft, &object).await?;
                self.read_twice(query).await;
                return Some(());
            }
            Role::Create => {
                let (sent, made) = self.create(&draft, &object).await?;
                self.of_sequence.extend(made);
                sent
            }
            Role::Change | Role::Rename | Role::Delete => {
                let position = self.of_sequence.iter().position(|own| *own == object);
                if position.is_none() {
                    self.remember_fields(&draft, &object).await;
                }
                let sent = self.apply_undoably(&draft, &mut object).await?;
                if self.renames(&draft) && sent.answer.is_success() {
                    self.of_sequence.insert(position.unwrap_or(0), object);
                }
                sent
            }
        };
        (!sent.answer.is_missing()).then_some(())
    }

    fn draft_of_step(&mut self, step: &SequenceStep, label: String) -> Option<Draft> {
        let route = self.model.named(&step.send)?;
        let mut tries = route.tries(&self.model.notes).into_iter();
        let mut variant =
            tries.find(|it| step.r#as.as_ref().is_none_or(|word| it.label == *word))?;
        variant.label = label;
        variant.parameters.extend(step.parameters.clone());
        if let Some(patch) = &step.body {
            merge(variant.body.get_or_insert(json!({})), patch);
        }
        Some(self.draft(&route, variant, VIA))
    }

    /// Notes the `PUT` that gives an object its present fields again, if there is one.
    async fn remember_fields(&mut self, change: &Draft, object: &Object) -> Option<()> {
        let changes = self.model.of_kind(&object.kind, Role::Change);
        let put = changes
            .iter()
            .find(|it| it.verb == "PUT" && it.form == change.route.form)?;
        if change.route.role != Role::Change
            || (self.is_foreign(&object.kind) && !put.notes.existing)
        {
            return None;
        }
        let as_it_is = Variant {
            body: None,
            ..change.variant.clone()
        };
        let draft = self.draft(put, as_it_is, 0);
        let queries = self.watched(&draft, object).await;
        let before = self.look(&queries).await;
        let request = self.write(&draft, object, Some(&before)).await?.request;
        if request.body.is_some() {
            // The audit must not look for the change that is about to be undone.
            self.memory.claims.remove(object);
            self.memory
                .undo
                .entry(request.path.clone())
                .or_insert(request);
        }
        Some(())
    }

    async fn discard_objects_of_sequence(&mut self) {
        for mut object in self.of_sequence.clone().into_iter().rev() {
            if !self.of_sequence.contains(&object) || self.discard(object.clone()).await {
                continue;
            }
            // It may have to be stopped or emptied first.
            for route in self.model.of_kind(&object.kind, Role::Change) {
                for variant in route
                    .tries(&self.model.notes)
                    .into_iter()
                    .filter(|it| it.undoes)
                {
                    let draft = self.draft(&route, variant.labelled(TO_CLEAN_UP), 0);
                    self.apply(&draft, &mut object).await;
                }
            }
            self.discard(object).await;
        }
    }
}
