//! Replaces the paths of this machine in a campaign's commands by ones that work where its export is unpacked.

use std::path::Path;

use harness_core::{campaign::CampaignPlan, text::shell_word};
use serde_yaml::Value;

use crate::{builds::BuildPaths, paths::absolute, results::display_path};

/// The top folder of an export. It is the default of `--results`, so commands need no flag.
pub const RESULTS: &str = "results";
const WITH_FILE: &str = BuildPaths::OPTION;

pub struct PublishedPaths {
    /// The folder of the checkout, as the reader is to name it.
    source: String,
    /// Each text with its replacement, in the order in which they apply.
    replacements: Vec<(String, String)>,
}

/// The items of `with-file` besides the build of a checkout; `None` if it has no such build.
fn beside_checkout(with_file: &str) -> Option<String> {
    let builds = BuildPaths::parse(with_file);
    let has_checkout = builds.of_checkouts().next().is_some();
    has_checkout.then(|| builds.without_checkouts().to_string())
}

impl PublishedPaths {
    pub fn new(results: &Path, plan: Option<&CampaignPlan>, source: &str) -> Self {
        let results = absolute(results);
        // A single name may also be the end of another word.
        let relative = Some(display_path(&results)).filter(|path| path.iter().count() > 1);
        let mut replacements = Vec::new();
        for path in [results].into_iter().chain(relative) {
            for inner in ["runs/", "campaigns/"] {
                let old = format!("{}/{inner}", path.display());
                replacements.push((old, format!("{RESULTS}/{inner}")));
            }
        }
        let configurations = plan.iter().flat_map(|plan| &plan.configurations);
        for with_file in configurations.filter_map(|one| one.options.get(WITH_FILE)) {
            let Some(others) = beside_checkout(with_file) else {
                continue;
            };
            let mut flags = format!("--source {}", shell_word(source));
            if !others.is_empty() {
                flags += &format!(" --{WITH_FILE} {}", shell_word(&others));
            }
            replacements.push((format!("--{WITH_FILE} {}", shell_word(with_file)), flags));
        }
        Self {
            source: source.to_owned(),
            replacements,
        }
    }

    pub fn in_text(&self, text: &str) -> String {
        let replace = |text: String, (old, new): &(String, String)| text.replace(old, new);
        self.replacements.iter().fold(text.to_owned(), replace)
    }

    /// Replaces them in each string of a JSON value.
    pub fn in_json(&self, value: &mut serde_json::Value) {
        use serde_json::Value as Json;
        match value {
            Json::String(text) => *text = self.in_text(text),
            Json::Array(items) => items.iter_mut().for_each(|item| self.in_json(item)),
            Json::Object(fields) => fields.values_mut().for_each(|field| self.in_json(field)),
            _ => {}
        }
    }

    /// The scenario with the checkout in place of its build, which only this machine has. `None` if it names no build.
    pub fn in_scenario(&self, text: &[u8]) -> Option<String> {
        let mut scenario: Value = serde_yaml::from_slice(text).ok()?;
        let options = scenario.get_mut("options")?.as_mapping_mut()?;
        let others = beside_checkout(options.shift_remove(WITH_FILE)?.as_str()?)?;
        if !others.is_empty() {
            options.insert(WITH_FILE.into(), others.into());
        }
        options.insert("source".into(), self.source.as_str().into());
        if let Some(old) = options.get_mut(BuildPaths::UPGRADE_FROM)
            && old.as_str().and_then(beside_checkout).is_some()
        {
            *old = BuildPaths::BASE.into();
        }
        serde_yaml::to_string(&scenario).ok()
    }
}
