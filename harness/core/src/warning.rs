//! A warning changes no verdict, but limits what the verdict says.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Warning {
    /// The first checker that gave it; `None` if it has another origin, such as reading the history.
    pub checker: Option<String>,
    pub kind: String,
    pub text: String,
}

impl Warning {
    /// A warning that no checker gave.
    pub fn new(kind: &str, text: String) -> Self {
        Self {
            checker: None,
            kind: kind.to_owned(),
            text,
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "warning {}: {}", self.kind, self.text)
    }
}
