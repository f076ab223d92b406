//! Items that only the harness's own crates use. They are no part of the library's promise.

pub use crate::scenario::{api::needs_api_writes, conditions::require_failure};
