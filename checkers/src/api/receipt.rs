//! What a response says besides its content: where to go, and whether the work goes on.

use serde::{Deserialize, Serialize};

use super::call::Answer;

/// The statuses that ask for the same request at another address.
pub const REDIRECTS: [u16; 4] = [301, 302, 307, 308];

/// What the response to a successful write says besides its content.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The path of the object that the write has made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// Set if the write went on in the background. Its content may then describe the job, and not the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<Job>,
}

/// What the client knows of a write that went on in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Job {
    Ended,
    /// The product has not said when it ends, so the write may take effect later.
    Unobserved,
}

/// The end of a write, with the keys of its receipt beside its own.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct WithReceipt<T> {
    #[serde(flatten)]
    pub end: T,
    #[serde(flatten)]
    pub receipt: Receipt,
}

impl From<Answer> for WithReceipt<Answer> {
    fn from(end: Answer) -> Self {
        let receipt = Receipt::default();
        Self { end, receipt }
    }
}
