//! The values that steps have captured, and the variables that the product was given. A run stores them, so that an
//! export can find the secret ones in logs.

use std::path::Path;

use harness_core::{
    frame::image::{ImageSettings, ROOT, SETTINGS_FILE},
    sync::Lock,
};
use harness_lab::Node;

use super::{FileSystem, format::SystemFile, template::Variables};

/// The start of a longer value is kept.
const VALUE_CHARS: usize = 4096;
const SETTINGS_BYTES: usize = 1 << 20;

/// Whether the word is in capitals, as the name of a variable of the environment is.
pub(super) fn is_variable(word: &str) -> bool {
    let is_allowed =
        |letter: char| letter.is_ascii_uppercase() || letter.is_ascii_digit() || letter == '_';
    word.starts_with(|first: char| first.is_ascii_uppercase()) && word.chars().all(is_allowed)
}

impl SystemFile {
    pub(super) fn captures(&self) -> impl Iterator<Item = &String> {
        let steps = self.operations().flat_map(|(_, steps)| steps);
        steps.flat_map(|step| step.capture.keys())
    }
}

impl FileSystem {
    pub(super) fn remember_capture(&self, name: &str, value: &str) {
        let value = value.chars().take(VALUE_CHARS).collect();
        self.captured.locked().insert((name.to_owned(), value));
    }

    /// Those of the node's image, and those of the caller that the system's files name.
    pub(super) async fn remember_variables(&self, node: &Node) {
        let files = self.definition.files.values().map(String::as_str);
        let texts = files.chain([self.definition.document.text()]);
        let words =
            texts.flat_map(|text| text.split(|it: char| !it.is_alphanumeric() && it != '_'));
        for name in words.filter(|word| is_variable(word)) {
            if let Ok(value) = std::env::var(name) {
                self.remember_capture(name, &value);
            }
        }
        if !self.has_image() {
            return;
        }
        // A node without a root has run nothing of the image.
        let path = format!("{ROOT}{SETTINGS_FILE}");
        let bytes = node
            .transport
            .read_file(Path::new(&path), 0, SETTINGS_BYTES)
            .await;
        let settings: ImageSettings =
            serde_json::from_slice(&bytes.unwrap_or_default()).unwrap_or_default();
        for (name, value) in settings.env.iter().filter_map(|it| it.split_once('=')) {
            self.remember_capture(name, value);
        }
    }

    /// A node of a restored cluster keeps values that an earlier run captured.
    pub(super) async fn remember_kept_captures(&self, node: &Node) {
        let mut kept = Variables::new();
        for name in self.file.captures() {
            // A node that was started without the value has none to keep.
            let _ = self.complete(node, &format!("{{{name}}}"), &mut kept).await;
            if let Some(value) = kept.get(name) {
                self.remember_capture(name, value);
            }
        }
    }
}
