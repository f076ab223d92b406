//! The run's details: merged configuration, environment, provenance and files.

use harness_core::meta::{Meta, Setting, record};

use super::ReportInput;
use crate::{number, text};

/// Longest configuration that is shown, in bytes.
const CONFIG_BYTES: usize = 64 * 1024;
/// Files that are shown.
const FILE_LIMIT: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunDetails {
    /// One line per option, with its origin. Older runs have indented JSON instead.
    pub config: String,
    /// The run's [`record`], as JSON.
    pub workload_options: String,
    /// Provenance, as pairs of name and value.
    pub facts: Vec<(String, String)>,
    /// The controller's environment.
    pub environment: Vec<(String, String)>,
    /// Path and size of each file.
    pub files: Vec<(String, String)>,
    /// Files that are not shown.
    pub files_left_out: usize,
    /// Warnings from reading the history.
    pub remarks: Vec<String>,
}

impl RunDetails {
    pub(super) fn new(input: &ReportInput<'_>) -> Self {
        let meta = input.meta;
        let mut facts = vec![
            ("run", meta.id.clone()),
            ("harness", meta.harness_version.clone()),
            ("git commit", meta.git_commit.clone().unwrap_or_default()),
            ("provider", meta.provider.clone()),
            ("suite", meta.suite.clone()),
            ("image", meta.image_hash.clone()),
            ("command line", meta.command_line.join(" ")),
            ("events recorded", number::count(input.history.event_count)),
        ];
        facts.retain(|(_, value)| !value.is_empty());
        Self {
            config: configuration(meta),
            workload_options: record::to_text(meta),
            facts: facts
                .into_iter()
                .map(|(name, value)| (name.to_owned(), text::clip(&value, 600)))
                .collect(),
            environment: meta
                .environment
                .iter()
                .map(|(name, value)| (text::clip(name, 60), text::clip(value, 300)))
                .collect(),
            files: input
                .files
                .iter()
                .take(FILE_LIMIT)
                .map(|file| (text::clip(file.path, 200), number::bytes(file.size_bytes)))
                .collect(),
            files_left_out: input.files.len().saturating_sub(FILE_LIMIT),
            remarks: input
                .history
                .remarks
                .iter()
                .map(|remark| text::clip(remark, 300))
                .collect(),
        }
    }
}

/// The configuration as merged, cut where it is too long.
fn configuration(meta: &Meta) -> String {
    let mut shown = if !meta.settings.is_empty() {
        let line = |(name, setting): (&String, &Setting)| {
            let value = text::value(&setting.value, text::VALUE_CHARS);
            format!("{name}: {value}   # {}", setting.from)
        };
        meta.settings
            .iter()
            .map(line)
            .collect::<Vec<_>>()
            .join("\n")
    } else if !meta.config.is_null() {
        serde_json::to_string_pretty(&meta.config).unwrap_or_default()
    } else {
        return String::new();
    };
    if shown.len() > CONFIG_BYTES {
        let cut = (0..=CONFIG_BYTES)
            .rev()
            .find(|at| shown.is_char_boundary(*at))
            .unwrap_or_default();
        shown.truncate(cut);
        shown.push_str("\n…");
    }
    shown
        .lines()
        .map(text::one_line)
        .collect::<Vec<_>>()
        .join("\n")
}
