//! The values that steps have captured. A run stores them, so that an export can find the secret ones in logs.

use harness_core::sync::Lock;
use harness_lab::Node;

use super::{FileSystem, format::SystemFile, template::Variables};

/// The start of a longer value is kept.
const VALUE_CHARS: usize = 4096;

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
