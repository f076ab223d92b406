//! A cluster that does not form. Such a run has no verdict, because the lab may be the cause. Beside a base that forms in the
//! same lab, it is a failure like any other, so it has a signature for comparisons and their scenarios.

use harness_core::signature::Signature;

/// The same for every system.
pub const ID: &str = "f0000000";
/// How the run's error begins.
pub(crate) const NOT_READY: &str = "the system could not be made ready";

/// The signature of every run whose cluster did not form.
pub fn fixed_signature() -> Signature {
    Signature {
        id: ID.to_owned(),
        words: "the cluster does not form".to_owned(),
        kind: "not-formed".to_owned(),
        ..Signature::default()
    }
}

/// Whether a run that ended with this error had no cluster to test. It is for programs that have only the message:
/// the harness itself matches on `ConductError::System`.
pub fn is_cause_of(error: &str) -> bool {
    error.starts_with(NOT_READY)
}

/// [`fixed_signature`], if [`is_cause_of`] holds for the message.
pub fn signature(error: &str) -> Option<Signature> {
    is_cause_of(error).then(fixed_signature)
}
