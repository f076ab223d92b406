//! What only the harness's own crates use. It may change in any release.

pub use crate::{
    fault::effects::{Effect, Effects},
    meta::own_builds::{has_own_folder, own_build_key},
};
