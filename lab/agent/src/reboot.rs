//! Reboots the node from inside.
//!
//! In a container, reboot(2) kills all processes of the pid namespace, and the container manager restarts it.
//! On a real machine it would not unmount file systems, so systemd does the reboot if it is running.

use std::{
    fs, io,
    path::Path,
    process::{Command, Stdio},
};

use rustix::{
    fs::sync,
    system::{RebootCommand, reboot},
};

use crate::stream::AgentStream;

/// The initial pid namespace, as `/proc/self/ns/pid` shows it.
const FIRST_PID_NAMESPACE: &str = "pid:[4026531836]";
/// Exists if systemd is process 1.
const SYSTEMD: &str = "/run/systemd/system";

/// Reboots. The stream is ended only on failure, since success kills the agent.
pub fn run(stream: &AgentStream) {
    if let Err(error) = reboot_node() {
        stream.fail(&error);
    }
}

fn reboot_node() -> io::Result<()> {
    let is_machine = fs::read_link("/proc/self/ns/pid")?.as_os_str() == FIRST_PID_NAMESPACE;
    if is_machine && Path::new(SYSTEMD).is_dir() {
        let status = Command::new("systemctl")
            .args(["--no-block", "reboot"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()?;
        return match status.success() {
            true => Ok(()),
            false => Err(io::Error::other(format!("systemctl reboot: {status}"))),
        };
    }
    if is_machine {
        sync();
    }
    Ok(reboot(RebootCommand::Restart)?)
}
