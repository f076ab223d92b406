//! Runs LXD's command-line programs on a node.
//!
//! The recovery commands are a last resort; each documents its preconditions.

use std::time::Duration;

use harness_lab::{Exec, ExitStatus, Node, Output, TransportError, capability::CapabilityError};

use super::Lxd;
use crate::systems::rest_daemon::Product;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const ERROR_PREFIX: &str = "Error: ";

/// The message of the last `Error: ` line, or all of stderr if there is none.
#[must_use]
pub fn error_message(stderr: &str) -> &str {
    stderr
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix(ERROR_PREFIX))
        .unwrap_or(stderr)
        .trim()
}

impl Lxd {
    /// A command with the variables that LXD's programs need.
    pub(super) fn command<S: Into<String>>(&self, argv: impl IntoIterator<Item = S>) -> Exec {
        let mut exec = Exec::new(argv);
        exec.env = self.options.environment();
        exec
    }

    /// Runs the client, `lxc`.
    pub(super) async fn lxc(
        &self,
        node: &Node,
        arguments: &[&str],
        timeout: Duration,
    ) -> Result<Output, TransportError> {
        let argv = std::iter::once(self.options().lxc.as_str()).chain(arguments.iter().copied());
        let exec = self.command(argv).timeout(timeout);
        node.transport.exec(exec).await
    }

    /// Runs the daemon's program as a command.
    pub(super) async fn lxd(
        &self,
        node: &Node,
        arguments: &[&str],
        stdin: &str,
        timeout: Duration,
    ) -> Result<Output, TransportError> {
        let argv = std::iter::once(self.options().lxd.as_str()).chain(arguments.iter().copied());
        let exec = self.command(argv).stdin(stdin).timeout(timeout);
        node.transport.exec(exec).await
    }

    /// Addresses of the voters as the node has them in its own database: `lxd cluster list-database`. Works
    /// whether or not the daemon runs.
    ///
    /// # Errors
    /// If the command cannot be run, or does not succeed.
    pub async fn list_database(&self, node: &Node) -> Result<Vec<String>, CapabilityError> {
        let arguments = ["cluster", "list-database"];
        let output = self.lxd(node, &arguments, "", COMMAND_TIMEOUT).await?;
        let output = succeeded(node, "lxd cluster list-database", output)?;
        Ok(table_column(&output.stdout_text()))
    }

    /// Runs `lxd cluster remove-raft-node -q ADDRESS`, the repair for a server that is only in raft's
    /// configuration. `node` must be the leader.
    ///
    /// # Errors
    /// If the command cannot be run or fails: on a follower (`Not leader`), or if raft has no such address.
    pub async fn remove_raft_node(
        &self,
        node: &Node,
        address: &str,
    ) -> Result<(), CapabilityError> {
        let arguments = ["cluster", "remove-raft-node", "-q", address];
        let output = self.lxd(node, &arguments, "", COMMAND_TIMEOUT).await?;
        succeeded(node, "lxd cluster remove-raft-node", output).map(drop)
    }

    /// Makes this node the only voter of its cluster: `lxd cluster recover-from-quorum-loss -q`. Its daemon
    /// must be stopped, and no other old member may ever start again with its old data.
    ///
    /// # Errors
    /// If the command cannot be run, or does not succeed.
    pub async fn recover_from_quorum_loss(&self, node: &Node) -> Result<(), CapabilityError> {
        let arguments = ["cluster", "recover-from-quorum-loss", "-q"];
        let output = self.lxd(node, &arguments, "", COMMAND_TIMEOUT).await?;
        succeeded(node, "lxd cluster recover-from-quorum-loss", output).map(drop)
    }
}

/// Returns the output of a successful command, or its error.
pub(super) fn succeeded(
    node: &Node,
    what: &str,
    output: Output,
) -> Result<Output, CapabilityError> {
    if output.status.success() {
        return Ok(output);
    }
    let detail = match output.status {
        ExitStatus::Code(code) => {
            format!("exit code {code}: {}", error_message(&output.stderr_text()))
        }
        status => format!("{status:?}: {}", output.stderr_text().trim()),
    };
    Err(CapabilityError::Failed {
        what: what.to_owned(),
        node: node.name.to_string(),
        detail,
    })
}

/// The first column of a table drawn with `|`, without its header.
fn table_column(table: &str) -> Vec<String> {
    let cells = table
        .lines()
        .filter_map(|line| line.trim().strip_prefix('|')?.split('|').next());
    cells.skip(1).map(|cell| cell.trim().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_message_is_extracted_from_stderr() {
        for (stderr, words) in [
            (
                "If this is your first time running LXD on this machine, you should also run: lxd init\n\nError: Cluster member not found\n",
                "Cluster member not found",
            ),
            ("Error: EOF", "EOF"),
            ("panic: no words\n", "panic: no words"),
            ("", ""),
        ] {
            assert_eq!(error_message(stderr), words, "{stderr:?}");
        }
    }

    #[test]
    fn a_table_of_addresses_is_read() {
        let table = "+-----------------+\n|     ADDRESS     |\n+-----------------+\n| 10.88.0.12:8443 |\n+-----------------+\n| 10.88.0.13:8443 |\n+-----------------+\n";
        assert_eq!(table_column(table), ["10.88.0.12:8443", "10.88.0.13:8443"]);
        assert!(table_column("").is_empty());
    }
}
