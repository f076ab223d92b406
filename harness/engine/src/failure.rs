//! The error type of the engine and the command line: a message and an exit code.

use std::{error::Error, io};

use harness_config::{options::OptionError, yaml::YamlError};
use harness_core::exit::Exit;
pub use harness_lab::remedy::chain;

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
    /// fields of an [`OptionError`] as `OPTION: problem`. Only its methods take them apart.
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
