//! Cleaning up on the controller, also after the harness was killed.

use std::{io, process::Stdio};

use tokio::process::{ChildStdin, Command};

/// A shell that runs a script once this value is dropped or the harness has ended: either closes its input.
pub struct Cleanup {
    _input: Option<ChildStdin>,
}

impl Cleanup {
    pub fn new(script: &str) -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh")
            .args(["-c", &format!("trap '' HUP INT TERM; read -r _\n{script}")])
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self {
            _input: shell.stdin.take(),
        })
    }
}
