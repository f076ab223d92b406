//! Runs scripts over plain SSH, without the agent, to inspect a machine that must not be changed.
//!
//! Contract: nothing is stored on the machine; a call ends by its deadline; what it prints is bounded. Calls
//! block.

use std::{
    io::{Read, Write as _},
    time::Instant,
};

use ssh2::{Channel, ExtendedData};

use super::{
    jump,
    session::{Login, Opened, left_ms},
    target::SshTarget,
};
use crate::TransportError;

/// Bytes that a script may print, at most.
const OUTPUT_LIMIT_BYTES: u64 = 256 * 1024;

#[derive(Clone, Debug)]
pub(crate) struct PlainOutput {
    pub code: i32,
    /// Stdout and stderr, merged.
    pub text: String,
}

pub(crate) struct PlainSession {
    target: SshTarget,
    opened: Opened,
}

/// A running command. Dropping this closes its stdin.
pub(crate) struct PlainCommand {
    _channel: Channel,
}

impl PlainSession {
    pub(crate) fn open(target: &SshTarget, deadline: Instant) -> Result<Self, TransportError> {
        Ok(Self {
            opened: jump::open(target, deadline)?,
            target: target.clone(),
        })
    }

    /// Runs a shell's script to its end, by `sudo -n` if the user is to become root.
    pub(crate) fn run(
        &self,
        script: &str,
        as_root: bool,
        deadline: Instant,
    ) -> Result<PlainOutput, TransportError> {
        let login = Login::of_node(&self.target);
        let become_root = if as_root { "sudo -n " } else { "" };
        let mut channel = self.start(&format!("exec {become_root}/bin/sh -s"), deadline)?;
        // If sudo refuses, the write fails; its output has the reason.
        let _ = channel.write_all(script.as_bytes());
        let _ = channel.send_eof();
        let mut bytes = Vec::new();
        Read::by_ref(&mut channel)
            .take(OUTPUT_LIMIT_BYTES)
            .read_to_end(&mut bytes)
            .map_err(|error| login.unreachable(error))?;
        let code = channel
            .wait_close()
            .and_then(|()| channel.exit_status())
            .map_err(|error| login.failed("a script did not end", &error))?;
        Ok(PlainOutput {
            code,
            text: String::from_utf8_lossy(&bytes).into_owned(),
        })
    }

    /// Starts a long-running command, and returns it with its first line of output.
    pub(crate) fn keep_running(
        &self,
        command: &str,
        deadline: Instant,
    ) -> Result<(PlainCommand, String), TransportError> {
        let login = Login::of_node(&self.target);
        let mut channel = self.start(command, deadline)?;
        let mut line = Vec::new();
        let mut byte = [0];
        while line.len() < OUTPUT_LIMIT_BYTES as usize
            && channel
                .read(&mut byte)
                .map_err(|error| login.unreachable(error))?
                == 1
            && byte != *b"\n"
        {
            line.push(byte[0]);
        }
        let line = String::from_utf8_lossy(&line).into_owned();
        Ok((PlainCommand { _channel: channel }, line))
    }

    fn start(&self, command: &str, deadline: Instant) -> Result<Channel, TransportError> {
        let login = Login::of_node(&self.target);
        self.opened.session.set_timeout(left_ms(deadline));
        let mut channel = self
            .opened
            .session
            .channel_session()
            .map_err(|error| login.failed("no channel", &error))?;
        channel
            .handle_extended_data(ExtendedData::Merge)
            .map_err(|error| login.failed("no channel", &error))?;
        channel
            .exec(command)
            .map_err(|error| login.failed("no command can be run", &error))?;
        Ok(channel)
    }
}
