//! Items for the harness's own crates. They are not part of the library's promise.

pub use crate::meta::own_builds::{has_own_folder, own_build_key};
