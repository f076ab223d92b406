//! The error types of the engine and the command line.
//!
//! A [`Failure`] is a message for a person and an exit code. Where code must also know what went wrong, a
//! [`ClassifiedFailure`] carries that beside the message, so that a message can be reworded freely.

use std::{error::Error, io, path::Path};

use harness_config::{options::OptionError, yaml::YamlError};
use harness_core::exit::Exit;
pub use harness_lab::remedy::chain;
use serde::{Deserialize, Serialize};

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub exit: Exit,
    /// The problem, followed by the remedy if there is one.
    pub message: String,
}

impl Failure {
    /// Bad usage or configuration: exit 254.
    pub fn usage(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::Usage,
            message: message.into(),
        }
    }

    /// The option that a usage error is about, and its problem. This type cannot grow, so it keeps the two
    /// fields of an [`OptionError`] as `OPTION: problem`. They serve only to say where the option was set: an exit
    /// code or a remedy must not depend on them.
    pub fn option(&self) -> Option<(&str, &str)> {
        let parts = self.message.split_once(": ");
        parts.filter(|(option, _)| !option.contains(' '))
    }

    /// The problem without the name of this option or argument, if it is about it; otherwise the whole message.
    pub fn problem_of(&self, option: &str) -> &str {
        let own = self.message.strip_prefix(&format!("{option}: "));
        own.unwrap_or(&self.message)
    }

    /// The harness itself failed: exit 255.
    pub fn harness(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::HarnessFailure,
            message: message.into(),
        }
    }

    /// Bad usage whose message is the chain of `error`.
    pub fn usage_of(error: impl Error) -> Self {
        Self::usage(chain(&error))
    }

    /// A harness failure whose message is the chain of `error`.
    pub fn harness_of(error: impl Error) -> Self {
        Self::harness(chain(&error))
    }

    /// A harness failure whose message includes the chain of `error`.
    pub fn because(what: &str, error: &dyn std::error::Error) -> Self {
        Self::harness(format!("{what}: {}", chain(error)))
    }
}

/// Why the system under test could not be tested at all. The fault may be its own, so `--bisect` skips such a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Untestable {
    /// The checkout or its base does not compile.
    DoesNotBuild,
    /// The system did not start, or its nodes formed no cluster.
    NoCluster,
}

/// A [`Failure`], with what code needs to know about it.
///
/// `?` turns a `Failure` into this type. It does not convert back, because that would silently lose the class: use
/// [`Self::into_failure`] where nothing asks for it.
#[derive(Debug, thiserror::Error)]
#[error("{failure}")]
#[non_exhaustive]
pub struct ClassifiedFailure {
    pub failure: Failure,
    pub untestable: Option<Untestable>,
    /// The message without the path of a run's folder, if it has one. Runs that fail alike have the same text here.
    pub(crate) without_path: Option<String>,
}

impl ClassifiedFailure {
    pub fn untestable(why: Untestable, failure: Failure) -> Self {
        Self {
            untestable: Some(why),
            ..failure.into()
        }
    }

    pub fn into_failure(self) -> Failure {
        self.failure
    }
}

impl From<Failure> for ClassifiedFailure {
    fn from(failure: Failure) -> Self {
        Self {
            failure,
            untestable: None,
            without_path: None,
        }
    }
}

/// The first step of the remedy for a write error, chosen by its I/O error kind.
pub fn write_remedy(error: &(dyn Error + 'static)) -> &'static str {
    let mut next = Some(error);
    while let Some(cause) = next {
        if let Some(io_error) = cause.downcast_ref::<io::Error>() {
            return match io_error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "make room there",
                io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied => {
                    "make that folder writable"
                }
                _ => break,
            };
        }
        next = cause.source();
    }
    "fix that"
}

/// Turns the error of writing this file into a failure of the harness, with its remedy.
pub fn unwritable(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| {
        Failure::harness(format!(
            "cannot write {}: {error}; {}",
            path.display(),
            write_remedy(&error)
        ))
    }
}

/// Whether the error means a full disk or an unwritable folder.
pub fn is_unwritable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull
            | io::ErrorKind::QuotaExceeded
            | io::ErrorKind::ReadOnlyFilesystem
            | io::ErrorKind::PermissionDenied
    )
}

impl From<YamlError> for Failure {
    fn from(error: YamlError) -> Self {
        Self::usage(error.to_string())
    }
}

impl From<OptionError> for Failure {
    fn from(error: OptionError) -> Self {
        Self::usage(error.to_string())
    }
}
