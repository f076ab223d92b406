//! The stages `settings` and `preset`.
//!
//! `settings` gives each setting other values, and then restores it. A *preset* is a setting that shapes the cluster: `preset`
//! sets it before further members join, and `settings` later tests that changing it and changing it back leaves no trace.

use std::{collections::BTreeMap, sync::Arc};

use harness_checkers::api::call::{Likeness, Query, Read};
use serde_json::{Value, json};

use super::{
    Session,
    calls::{CompletedWrite, read_after},
    objects::Object,
    requests::Draft,
};
use crate::api::{
    client::get,
    model::{CLUSTER, Role, Route},
    notes::{SettingsNotes, field},
    variant::Variant,
};

/// No boolean or integer has this value, so the product must refuse it and keep the old value.
const WRONG_VALUE: &str = "neither";

#[derive(Default)]
struct Setting {
    default: String,
    /// The values to try.
    values: Vec<String>,
}

/// Adds the settings in this part of the product's list to `found`. Only booleans and integers get values to try.
fn collect_settings(list: &Value, notes: &SettingsNotes, found: &mut BTreeMap<String, Setting>) {
    for item in list.as_array().into_iter().flatten() {
        collect_settings(item, notes, found);
    }
    for (name, entry) in list.as_object().into_iter().flatten() {
        let Some(type_name) = entry["type"].as_str() else {
            collect_settings(entry, notes, found);
            continue;
        };
        let default = entry[&notes.default]
            .to_string()
            .trim_matches(['"', '`'])
            .to_owned();
        let number = default.parse::<i64>().unwrap_or(2);
        let values = match type_name {
            // Such a name is a pattern for many settings, and cannot be set itself.
            _ if name.contains(['*', '<', '{']) || name.contains(char::is_uppercase) => Vec::new(),
            "bool" | "boolean" => vec!["true".to_owned(), "false".to_owned()],
            "int" | "integer" => [number.saturating_add(1), number.saturating_sub(1)]
                .map(|value| value.to_string())
                .into(),
            _ => Vec::new(),
        };
        found.insert(name.clone(), Setting { default, values });
    }
}

impl Session<'_> {
    fn setting_body(&self, name: &str, value: &str) -> Option<Value> {
        Some(json!({&self.model.notes.settings.as_ref()?.field: {name: value}}))
    }

    fn setting_draft(&mut self, route: &Arc<Route>, name: &str, value: &str, via: usize) -> Draft {
        let variant = Variant {
            label: format!("{name}={value}"),
            body: self.setting_body(name, value),
            ..route.tries(&self.model.notes).swap_remove(0)
        };
        self.draft(route, variant, via)
    }

    /// Reads the product's list of settings, and returns the route's settings that have values to try. The first setting also
    /// gets [`WRONG_VALUE`].
    async fn settings_to_vary(&mut self, route: &Route) -> Option<BTreeMap<String, Setting>> {
        let notes = self.model.notes.settings.clone()?;
        let part = route.notes.settings.as_ref()?;
        let query = Query {
            request: get(&notes.list),
            ..Query::default()
        };
        let completed = self.read_cached(&[query]).await;
        let mut settings = BTreeMap::new();
        collect_settings(
            field(completed.reading.content(0)?, part),
            &notes,
            &mut settings,
        );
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
        let can_create = self.model.first(kind, Role::Create).is_some();
        for route in self.model.of_kind(kind, Role::Change) {
            if self.memory.has_presets {
                for (name, values) in &route.notes.presets {
                    self.vary_preset(&route, name, values).await;
                }
            }
            let Some(settings) = self.settings_to_vary(&route).await else {
                continue;
            };
            let object = if can_create {
                self.create_plain(kind, false).await
            } else {
                self.object_to_change(kind).await
            };
            let Some(mut object) = object else {
                continue;
            };
            for (first_via, (name, setting)) in settings.iter().enumerate() {
                self.vary_setting(&route, &mut object, name, setting, first_via)
                    .await;
            }
            if can_create {
                self.clean_up(object).await;
            }
        }
    }

    /// Returns the current value of the setting. Unless the object has an expected state, as the run's own objects do, this also
    /// records an undo request that restores the value.
    async fn record_setting_undo(
        &mut self,
        route: &Arc<Route>,
        object: &Object,
        name: &str,
        via: usize,
    ) -> Option<String> {
        let plain = self.plain_draft(route, via);
        let queries = self.effect_queries(&plain, object).await;
        let completed = self.read_cached(&queries).await;
        let content = completed.reading.answer(0, &self.member(via))?.content()?;
        let original = content[&self.model.notes.settings.as_ref()?.field][name]
            .as_str()
            .unwrap_or_default();
        if !self.memory.expected_states.contains_key(object) {
            let draft = self.setting_draft(route, name, original, via);
            let write = self.build_write(&draft, object, Some(&completed)).await?;
            self.memory
                .undo_requests
                .entry(name.to_owned())
                .or_insert(write.request);
        }
        Some(original.to_owned())
    }

    /// Sets each value and then the original value, each through the next member.
    async fn vary_setting(
        &mut self,
        route: &Arc<Route>,
        object: &mut Object,
        name: &str,
        setting: &Setting,
        first_via: usize,
    ) -> Option<()> {
        let original = self
            .record_setting_undo(route, object, name, first_via)
            .await?;
        let mut is_restored = false;
        for (via, value) in (first_via..).zip(setting.values.iter().chain([&original])) {
            let draft = self.setting_draft(route, name, value, via);
            // A product need not show a setting that has its default.
            let fields = self
                .setting_body(name, value)
                .filter(|_| *value != setting.default);
            is_restored = self
                .apply_expecting(&draft, object, fields)
                .await?
                .answer
                .is_success();
        }
        if is_restored {
            self.memory.undo_requests.remove(name);
        }
        Some(())
    }

    /// Returns the write if it has succeeded.
    async fn set_preset(
        &mut self,
        route: &Arc<Route>,
        name: &str,
        value: &str,
        via: usize,
    ) -> Option<CompletedWrite> {
        let draft = self.setting_draft(route, name, value, via);
        let queries = self.effect_queries(&draft, &Object::default()).await;
        let before = self.read_cached(&queries).await;
        let write = self
            .build_write(&draft, &Object::default(), Some(&before))
            .await?;
        Some(self.send(write).await).filter(|sent| sent.answer.is_success())
    }

    /// Gives each preset its first value, which it keeps for the rest of the run. Only the cluster has presets.
    pub(super) async fn apply_presets(&mut self, kind: &str) {
        if kind != CLUSTER {
            return;
        }
        for route in self.model.of_kind(kind, Role::Change) {
            for (name, [first, _]) in &route.notes.presets {
                self.memory.has_presets |= self.set_preset(&route, name, first, 0).await.is_some();
            }
        }
    }

    /// Sets the second value, and then the first value again. The members have joined with the first value, so the cluster must
    /// return to the state of a cluster that has had that value from the start.
    async fn vary_preset(
        &mut self,
        route: &Arc<Route>,
        name: &str,
        [first, second]: &[String; 2],
    ) -> Option<()> {
        let plain = self.plain_draft(route, 0);
        let queries = self.effect_queries(&plain, &Object::default()).await;
        let initial_state = self.read_cached(&queries).await;
        let changed = self.set_preset(route, name, second, 1).await?;
        self.wait_for_heartbeat().await;
        self.read(Read {
            before: Some(initial_state.number),
            ..read_after(changed.number, queries.clone())
        })
        .await;
        let back = self.set_preset(route, name, first, 2).await?;
        let usual_limit = std::mem::replace(&mut self.retry_limit, self.memory.settle);
        self.read_like(
            read_after(back.number, queries),
            Likeness::SetBack,
            &[&initial_state],
        )
        .await;
        self.retry_limit = usual_limit;
        Some(())
    }
}
