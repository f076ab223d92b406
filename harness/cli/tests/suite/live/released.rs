//! The part of test `released` that needs a lab or takes long: keys of `--json`.

use std::collections::BTreeMap;

use harness_lab::state::{IMAGES_VARIABLE, STATE_VARIABLE};

use crate::released::{frozen::CommandLine, keys};

#[test]
fn no_key_is_gone_and_none_has_another_type() {
    let with_value = |name: &str| (name.to_owned(), std::env::var(name).unwrap());
    let environment = BTreeMap::from([STATE_VARIABLE, IMAGES_VARIABLE].map(with_value));
    let up = CommandLine {
        environment: environment.clone(),
        ..CommandLine::of(&["lab", "up"])
    };
    let output = up.run();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{errors}");
    keys::assert_unchanged("keys-live", &environment);
}
