//! What only the harness's own crates use. It may change in any release.

pub use crate::results::page::render_page;
