//! What only the harness's own crates use. It may change in any release.

use crate::api::call::Answer;
pub use crate::{
    api::{
        moving::is_time,
        receipt::{Job, REDIRECTS, Receipt, WithReceipt},
    },
    logs::exception::CAUGHT_EXCEPTION,
};

/// Whether the member only said to ask later or elsewhere.
pub fn is_deferral(answer: &Answer) -> bool {
    answer.is_deferral()
}

/// Whether the checker limits its witnesses by itself, so that its result must not be cut to the usual number.
pub fn limits_own_witnesses(checker: &str) -> bool {
    [crate::api::NAME, crate::stream::CHECKER.name].contains(&checker)
}
