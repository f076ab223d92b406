//! Prints `--json` output with its `format_version`. Run summaries and sweeps carry their own version.

use serde_json::Value;

use crate::terminal;

pub const FORMAT_VERSION: u32 = 1;

/// Prints one line. Released top-level arrays must stay arrays, so their elements get the version.
pub fn print(mut output: Value) {
    let items = match &mut output {
        Value::Array(items) => items.as_mut_slice(),
        object => std::slice::from_mut(object),
    };
    for object in items.iter_mut().filter_map(Value::as_object_mut) {
        object.insert("format_version".to_owned(), FORMAT_VERSION.into());
    }
    terminal::print(&output.to_string());
}
