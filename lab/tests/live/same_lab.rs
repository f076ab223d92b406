//! Compares two results of `lab up`.

use harness_lab::Lab;

/// The records are equal, apart from the slowness, which each `up` measures again.
#[track_caller]
pub fn assert_same_lab(again: &Lab, first: &Lab) {
    let mut expected = first.record.clone();
    expected.slowness = again.record.slowness;
    assert_eq!(again.record, expected);
}
