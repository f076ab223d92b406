//! The part of test `released` that needs a lab or takes long: keys of `--json`.
#![cfg(feature = "live")]

#[path = "released/frozen.rs"]
#[expect(dead_code, reason = "each test program uses what it needs")]
mod frozen;
#[path = "released/keys.rs"]
mod keys;

use std::collections::BTreeMap;

use frozen::CommandLine;
use harness_lab::state::{DEFAULT_STATE, IMAGES_VARIABLE, STATE_VARIABLE};

#[test]
fn no_key_is_gone_and_none_has_another_type() {
    // Use the same lab as the other tests.
    let variables = [
        (STATE_VARIABLE, Some(DEFAULT_STATE)),
        (IMAGES_VARIABLE, None),
    ];
    let environment: BTreeMap<String, String> = variables
        .into_iter()
        .filter_map(|(name, usual)| {
            let value = std::env::var(name).ok().or(usual.map(ToOwned::to_owned))?;
            Some((name.to_owned(), value))
        })
        .collect();
    let up = CommandLine {
        environment: environment.clone(),
        ..CommandLine::of(&["lab", "up"])
    };
    let output = up.run();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{errors}");
    keys::assert_unchanged("keys-live", &environment);
}
