//! A lab for one test.

use crate::support::harness;

/// Takes the lab down before and after a test, because other tests need another image.
pub struct Lab;

impl Lab {
    pub fn new() -> Self {
        down();
        Self
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        down();
    }
}

fn down() {
    let output = harness().args(["lab", "down"]).output();
    output.expect("the binary starts");
}
