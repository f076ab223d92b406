//! How the binary fails: a message for people and the exit code that goes with it.

use std::{error::Error, fmt, io};

use harness_core::exit::Exit;
use harness_workloads::options::OptionError;

/// A failure with its exit code.
#[derive(Debug)]
pub struct Failure {
    /// How the process exits.
    pub exit: Exit,
    /// What went wrong, with the mend where there is one.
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

    /// The harness itself failed: exit 255.
    pub fn harness(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::HarnessFailure,
            message: message.into(),
        }
    }

    /// The harness failed because of another error; its whole chain is told.
    pub fn because(what: &str, error: &dyn std::error::Error) -> Self {
        Self::harness(format!("{what}: {}", chain(error)))
    }
}

/// What makes a place writable again, by what the system said of it: begins a remedy.
#[must_use]
pub fn make_writable(error: &(dyn Error + 'static)) -> &'static str {
    let mut next = Some(error);
    while let Some(cause) = next {
        if let Some(said) = cause.downcast_ref::<io::Error>() {
            return match said.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "make room there",
                io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied => {
                    "make that folder writable"
                }
                _ => break,
            };
        }
        next = cause.source();
    }
    "put that right"
}

/// Whether a disk or a folder takes nothing, whatever is written.
#[must_use]
pub fn is_unwritable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull
            | io::ErrorKind::QuotaExceeded
            | io::ErrorKind::ReadOnlyFilesystem
            | io::ErrorKind::PermissionDenied
    )
}

/// An error and its sources, each once, with what to do about it at the end.
#[must_use]
pub fn chain(error: &dyn std::error::Error) -> String {
    harness_lab::remedy::chain(error)
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

impl From<OptionError> for Failure {
    fn from(error: OptionError) -> Self {
        Self::usage(error.to_string())
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::harness(format!("{error:#}"))
    }
}
