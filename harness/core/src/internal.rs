//! What only the harness's own crates use. It may change in any release.

pub use crate::meta::own_builds::{has_own_folder, own_build_key};
