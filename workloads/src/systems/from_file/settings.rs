//! What follows from the `settings` of a file: the options that a search varies, and the promises under each.

use super::{Definition, format::SettingDefinition, template::Variables};
use crate::{
    promise::Promise,
    systems::{OptionValues, offer::SearchScope},
};

impl Definition {
    /// Each setting as a value of `--set`.
    pub(super) fn settings_as_options(&self) -> &'static [OptionValues] {
        let as_option = |setting: &SettingDefinition| -> OptionValues {
            let assignments = setting
                .set
                .iter()
                .map(|(name, value)| format!("{name}={}", value.replace(',', ",,")));
            vec![("set", &*Vec::from_iter(assignments).join(",").leak())].leak()
        };
        Vec::from_iter(self.further.settings.iter().map(as_option)).leak()
    }

    fn settings_with(&self, options: &Variables) -> impl Iterator<Item = &SettingDefinition> {
        let has_value = move |(name, value)| options.get::<String>(name) == Some(value);
        self.further
            .settings
            .iter()
            .filter(move |setting| setting.set.iter().all(has_value))
    }

    pub(super) fn promise_with(&self, options: &Variables) -> Promise {
        let mut promise = self.promise();
        for setting in self.settings_with(options) {
            if setting.model.is_some() {
                // The model says whether reads are fresh.
                (promise.model, promise.fresh_reads) = (setting.model.clone(), None);
            }
            promise.add_options(setting.checker_options.clone());
        }
        promise
    }

    pub(super) fn search_scope(&'static self, options: &Variables) -> SearchScope {
        let mut survives = self.further.survives.clone();
        for setting in self.settings_with(options) {
            survives.extend(setting.survives.clone());
        }
        let procedures = self.further.procedures.iter();
        SearchScope {
            procedures: procedures
                .map(|(name, it)| (name.as_str(), &it.not_with[..]))
                .collect(),
            survives,
            fewest_members: self.further.fewest_members.unwrap_or(1),
        }
    }
}
