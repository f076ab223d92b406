//! Whether a failure belongs to a change or to its base, from fresh tries on both.
//!
//! A failure belongs to one side if the other never showed it, and chance does not explain that. The run that first
//! showed it is not counted: it was chosen because it failed.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::lines::ChangedLines;
use crate::rate::Rate;

mod released;

/// The commit that a checkout is compared with, or the image that another image is.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Base {
    pub commit: String,
    /// The checkout's commit.
    pub change: String,
    /// The value of the option `with-file` in a run on the base.
    pub with_file: String,
    /// The flags that repeat the comparison, quoted for a shell.
    pub flags: String,
    /// The lines in which the change differs from this commit, with the runs that have reached them so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<ChangedLines>,
    /// The value of the option `changed-lines` in the runs of both sides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines_file: Option<PathBuf>,
    /// If two images are compared, the value of the option `image` in a run on the base. `commit` and `change` are
    /// then their short names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// A copy of the commit's own folder of checks, if it has one.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checks: Option<PathBuf>,
}

impl Base {
    pub fn new(commit: String, change: String, with_file: String, flags: String) -> Self {
        Self {
            commit,
            change,
            with_file,
            flags,
            lines: None,
            lines_file: None,
            image: None,
            checks: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Answer {
    Introduced,
    Undecided,
    AlsoOnBase,
    Fixed,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Comparison {
    pub answer: Answer,
    pub change: Rate,
    pub base: Rate,
}

impl Comparison {
    #[doc(hidden)]
    pub fn new(answer: Answer, change: Rate, base: Rate) -> Self {
        Self {
            answer,
            change,
            base,
        }
    }

    /// The same counts without an answer, when the tries show more than this comparison covers.
    #[must_use]
    pub fn undecided(self) -> Self {
        Self {
            answer: Answer::Undecided,
            ..self
        }
    }
}
