//! The settings that the situations of checks name, such as `voters=5` in `serve/3/all-up/voters=5`.

use std::collections::BTreeMap;

use harness_workloads::check::situation::Circumstances;

use super::Variation;

/// The words for the settings that the system declares itself. `workloads/checks/walks.yaml` describes them.
const OF_SYSTEM: [&str; 3] = [
    "each-quick-setting",
    "each-slow-setting",
    "each-fixed-setting",
];
/// The clients write so often that every step meets requests in flight.
pub const DENSE_LOAD: (&str, &str) = ("dense-load", "rate=400+concurrency=8+sql=prepared,scripts");

#[derive(Clone)]
pub struct SurveySettings {
    pub plain: Variation,
    pub of_system: Vec<Variation>,
    /// By their text in a file. The label of each leaves out the options that all runs have.
    pub listed: BTreeMap<String, Variation>,
}

impl SurveySettings {
    /// The names of the settings that a text in a file stands for. There are none if the system or the user rules it out.
    pub fn meant_by(&self, text: &str) -> Vec<String> {
        let [quick, slow, fixed] = OF_SYSTEM;
        let is_meant = |it: &&Variation| match (it.allows_changes, it.has_slow_changes) {
            (false, _) => text == fixed,
            (true, true) => text == slow,
            (true, false) => text == quick,
        };
        let plain = Some(&self.plain).filter(|_| text.is_empty());
        let meant = self
            .of_system
            .iter()
            .filter(is_meant)
            .chain(plain)
            .chain(self.listed.get(text));
        meant
            .map(|variation| setting_of_label(&variation.label))
            .collect()
    }

    pub fn named(&self, name: &str) -> Option<&Variation> {
        let mut all = [&self.plain]
            .into_iter()
            .chain(&self.of_system)
            .chain(self.listed.values());
        all.find(|variation| setting_of_label(&variation.label) == name)
    }
}

/// `a=1+b=2` for the label `a 1, b 2`.
pub fn setting_of_label(label: &str) -> String {
    label.replace(", ", "+").replace(' ', "=")
}

/// The options of a text in a file. `None` for the plain setting, and for those of the system.
pub fn options_of(text: &str) -> Option<Vec<(&str, &str)>> {
    let is_listed = !text.is_empty() && !OF_SYSTEM.contains(&text);
    let (word, of_word) = DENSE_LOAD;
    is_listed
        .then(|| Circumstances::options_of(if text == word { of_word } else { text }).collect())
}
