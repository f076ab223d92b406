//! How an ordinary user of the controller can become root. `doctor` and the commands that need root both ask here.

use std::{
    fs::File,
    io::{IsTerminal as _, stderr, stdin},
    process::{Command, Stdio},
};

/// The remedy wherever sudo cannot be used.
pub const REMEDY: &str =
    "run it as root, or on a terminal as a user with sudo, or allow sudo without a password";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sudo {
    /// It needs no password, or remembers one.
    Granted,
    /// It does not work without a password, and can ask for one.
    MayAsk,
    /// It does not work without a password, and there is no terminal to ask on.
    NoTerminal,
    Missing,
}

impl Sudo {
    /// Never prompts. sudo reveals only after a password whether the user may use it at all.
    pub fn probe() -> Self {
        let tried = Command::new("sudo")
            .args(["-n", "true"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        match tried {
            Err(_) => Self::Missing,
            Ok(status) if status.success() => Self::Granted,
            Ok(_) if is_interactive() => Self::MayAsk,
            Ok(_) => Self::NoTerminal,
        }
    }

    /// Why sudo cannot be used; `None` if it is worth trying.
    #[must_use]
    pub const fn obstacle(self) -> Option<&'static str> {
        match self {
            Self::Granted | Self::MayAsk => None,
            Self::NoTerminal => Some("sudo wants a password, with no terminal to ask on"),
            Self::Missing => Some("sudo is not installed"),
        }
    }
}

/// sudo asks on the controlling terminal. A program that captures our streams may have one too, and must not hang.
fn is_interactive() -> bool {
    (stdin().is_terminal() || stderr().is_terminal()) && File::open("/dev/tty").is_ok()
}
