//! The stages `settings` and `preset`: each setting goes up, down, and back to what it was.

use std::{collections::BTreeMap, sync::Arc};

use harness_checkers::api::call::{Likeness, Query, Read};
use serde_json::{Value, json};

use super::{
    Session,
    calls::{Sent, after},
    objects::Object,
    requests::Draft,
};
use crate::api::{
    client::get,
    model::{CLUSTER, Role, Route},
    notes::{SettingsNotes, field},
    variant::Variant,
};

/// No switch or number has this value, so the product must refuse it and revert.
const WRONG_VALUE: &str = "neither";

#[derive(Default)]
struct Setting {
    default: String,
    values: Vec<String>,
}

/// Adds the settings in this part of the product's list. Only switches and numbers get values.
fn collect(list: &Value, notes: &SettingsNotes, found: &mut BTreeMap<String, Setting>) {
    for item in list.as_array().into_iter().flatten() {
        collect(item, notes, found);
    }
    for (name, entry) in list.as_object().into_iter().flatten() {
        let Some(type_name) = entry["type"].as_str() else {
            collect(entry, notes, found);
            continue;
        };
        let default = entry[&notes.default]
            .to_string()
            .trim_matches(['"', '`'])
            .to_owned();
        let number = default.parse::<i64>().unwrap_or(2);
        let values = match type_name {
            // Such a name is a pattern.
            _ if name.contains(['*', '<', '{']) || name.contains(char::is_uppercase) => Vec::new(),
            "bool" | "boolean" => vec!["true".to_owned(), "false".to_owned()],
            "int" | "integer" => [number.saturating_add(1), number.saturating_sub(1)]
                .map(|it| it.to_string())
                .into(),
            _ => Vec::new(),
        };
        found.insert(name.clone(), Setting { default, values });
    }
}

impl Session<'_> {
    fn with_setting(&self, name: &str, value: &str) -> Option<Value> {
        Some(json!({&self.model.notes.settings.as_ref()?.field: {name: value}}))
    }

    fn setting_draft(&mut self, route: &Arc<Route>, name: &str, value: &str, via: usize) -> Draft {
        let variant = Variant {
            label: format!("{name}={value}"),
            body: self.with_setting(name, value),
            ..route.tries(&self.model.notes).swap_remove(0)
        };
        self.draft(route, variant, via)
    }

    async fn settings_of(&mut self, route: &Route) -> Option<BTreeMap<String, Setting>> {
        let (notes, part) = (
            self.model.notes.settings.clone()?,
            route.notes.settings.as_ref()?,
        );
        let seen = self
            .look(&[Query {
                request: get(&notes.list),
                ..Query::default()
            }])
            .await;
        let mut settings = BTreeMap::new();
        collect(field(seen.reading.content(0)?, part), &notes, &mut settings);
        for (name, setting) in &mut settings {
            if let Some(values) = route.notes.values.get(name) {
                setting.values.clone_from(values);
            } else if route.notes.keeps(name) || route.notes.presets.contains_key(name) {
                setting.values.clear();
            }
        }
        settings.retain(|_, setting| !setting.values.is_empty());
        settings
            .first_entry()?
            .get_mut()
            .values
            .push(WRONG_VALUE.to_owned());
        Some(settings)
    }

    pub(super) async fn vary_settings(&mut self, kind: &str) {
        let is_made = self.model.first(kind, Role::Create).is_some();
        for route in self.model.of_kind(kind, Role::Change) {
            if self.memory.has_presets {
                for (name, values) in &route.notes.presets {
                    self.vary_preset(&route, name, values).await;
                }
            }
            let Some(settings) = self.settings_of(&route).await else {
                continue;
            };
            let object = if is_made {
                self.fresh(kind, false).await
            } else {
                self.subject(kind).await
            };
            let Some(mut object) = object else {
                continue;
            };
            for (turn, (name, setting)) in settings.iter().enumerate() {
                self.vary_setting(&route, &mut object, (name, setting), turn)
                    .await;
            }
            if is_made {
                self.discard(object).await;
            }
        }
    }

    /// Notes the request that gives the setting its present value again, and returns that value.
    async fn remember_setting(
        &mut self,
        route: &Arc<Route>,
        object: &Object,
        name: &str,
        via: usize,
    ) -> Option<String> {
        let plain = self.plain_draft(route, via);
        let queries = self.watched(&plain, object).await;
        let seen = self.look(&queries).await;
        let content = seen.reading.answer(0, &self.member(via))?.content()?;
        let present = content[&self.model.notes.settings.as_ref()?.field][name]
            .as_str()
            .unwrap_or_default();
        if !self.memory.claims.contains_key(object) {
            let draft = self.setting_draft(route, name, present, via);
            let write = self.write(&draft, object, Some(&seen)).await?;
            self.memory
                .undo
                .entry(name.to_owned())
                .or_insert(write.request);
        }
        Some(present.to_owned())
    }

    async fn vary_setting(
        &mut self,
        route: &Arc<Route>,
        object: &mut Object,
        (name, setting): (&str, &Setting),
        turn: usize,
    ) -> Option<()> {
        let present = self.remember_setting(route, object, name, turn).await?;
        let mut is_back = false;
        for (via, value) in (turn..).zip(setting.values.iter().chain([&present])) {
            let draft = self.setting_draft(route, name, value, via);
            // A product need not show a setting that has its default.
            let shown = self
                .with_setting(name, value)
                .filter(|_| *value != setting.default);
            is_back = self
                .apply_showing(&draft, object, shown)
                .await?
                .answer
                .is_success();
        }
        if is_back {
            self.memory.undo.remove(name);
        }
        Some(())
    }

    async fn set_preset(
        &mut self,
        route: &Arc<Route>,
        name: &str,
        value: &str,
        via: usize,
    ) -> Option<Sent> {
        let draft = self.setting_draft(route, name, value, via);
        let queries = self.watched(&draft, &Object::default()).await;
        let before = self.look(&queries).await;
        let write = self
            .write(&draft, &Object::default(), Some(&before))
            .await?;
        Some(self.send(write).await).filter(|sent| sent.answer.is_success())
    }

    /// The values stay for the rest of the run.
    pub(super) async fn preset(&mut self, kind: &str) {
        for route in self
            .model
            .of_kind(kind, Role::Change)
            .iter()
            .filter(|_| kind == CLUSTER)
        {
            for (name, [first, _]) in &route.notes.presets {
                self.memory.has_presets |= self.set_preset(route, name, first, 0).await.is_some();
            }
        }
    }

    /// The members have joined with the first value, so the cluster is one that had it from the start.
    async fn vary_preset(
        &mut self,
        route: &Arc<Route>,
        name: &str,
        [first, second]: &[String; 2],
    ) -> Option<()> {
        let plain = self.plain_draft(route, 0);
        let queries = self.watched(&plain, &Object::default()).await;
        let from_start = self.look(&queries).await;
        let changed = self.set_preset(route, name, second, 1).await?;
        self.wait_for_heartbeat().await;
        self.read(Read {
            before: Some(from_start.number),
            ..after(changed.number, queries.clone())
        })
        .await;
        let back = self.set_preset(route, name, first, 2).await?;
        let lag = std::mem::replace(&mut self.patience, self.memory.settle);
        self.read_like(
            after(back.number, queries),
            Likeness::SetBack,
            &[&from_start],
        )
        .await;
        self.patience = lag;
        Some(())
    }
}
