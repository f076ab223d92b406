//! What users write: YAML files, and options that are flags, variables and keys of those files.

#[doc(hidden)]
pub mod internal;
pub mod options;
pub mod yaml;
