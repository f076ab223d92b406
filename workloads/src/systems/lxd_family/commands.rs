//! Runs the product's command-line programs on a node.
//!
//! The recovery commands are a last resort; each documents its preconditions.

use std::time::Duration;

use harness_capabilities::CapabilityError;
use harness_lab::{Exec, ExitStatus, Node, Output, TransportError, patience::scaled};

use super::{Cluster, Flavor, flavor::FlavorProgram};
use crate::systems::rest_daemon::Product;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const ERROR_PREFIX: &str = "Error: ";

/// The message of the last `Error: ` line, or all of stderr if there is none.
pub fn error_message(stderr: &str) -> &str {
    stderr
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix(ERROR_PREFIX))
        .unwrap_or(stderr)
        .trim()
}

impl<F: Flavor> Cluster<F> {
    /// A command with the variables that the product's programs need.
    pub(super) fn command<S: Into<String>>(&self, argv: impl IntoIterator<Item = S>) -> Exec {
        let mut exec = Exec::new(argv);
        exec.env = self.options.environment();
        exec
    }

    /// Runs the client, `lxc`.
    pub(super) async fn client(
        &self,
        node: &Node,
        arguments: &[&str],
        timeout: Duration,
    ) -> Result<Output, TransportError> {
        let exec = self.invocation(FlavorProgram::Client, arguments);
        node.transport.exec(exec.timeout(timeout)).await
    }

    /// Runs `lxd init --preseed`.
    pub(super) async fn init(
        &self,
        node: &Node,
        preseed: &str,
        timeout: Duration,
    ) -> Result<Output, TransportError> {
        let (program, arguments) = F::INIT;
        let exec = self.invocation(program, arguments).stdin(preseed);
        node.transport.exec(exec.timeout(timeout)).await
    }

    /// Runs a command that must succeed. The error names it.
    pub(super) async fn run(
        &self,
        node: &Node,
        program: FlavorProgram,
        arguments: &[&str],
        timeout: Duration,
    ) -> Result<Output, CapabilityError> {
        let exec = self.invocation(program, arguments).timeout(timeout);
        let output = node.transport.exec(exec).await?;
        succeeded(node, &self.describe(program, arguments), output)
    }

    pub(super) fn invocation(&self, program: FlavorProgram, arguments: &[&str]) -> Exec {
        let program = self.options.program(program);
        self.command(std::iter::once(program).chain(arguments.iter().copied()))
    }

    /// A command for messages, without the program's folder.
    pub(super) fn describe(&self, program: FlavorProgram, arguments: &[&str]) -> String {
        let path = self.options.program(program);
        let name = path.rsplit('/').next().unwrap_or(path);
        format!("{name} {}", arguments.join(" "))
    }

    /// Runs one of the daemon's `cluster` commands.
    async fn recovery(&self, node: &Node, arguments: &[&str]) -> Result<Output, CapabilityError> {
        let arguments = [F::RECOVERY, arguments].concat();
        self.run(
            node,
            FlavorProgram::Daemon,
            &arguments,
            scaled(COMMAND_TIMEOUT),
        )
        .await
    }

    /// Addresses of the voters as the node has them in its own database: `lxd cluster list-database`. Works
    /// whether or not the daemon runs.
    pub async fn list_database(&self, node: &Node) -> Result<Vec<String>, CapabilityError> {
        let output = self.recovery(node, &["list-database"]).await?;
        Ok(table_column(&output.stdout_text()))
    }

    /// Runs `lxd cluster remove-raft-node -q ADDRESS`, the repair for a server that is only in raft's
    /// configuration. `node` must be the leader.
    /// Fails if the command cannot be run or fails: on a follower (`Not leader`), or if raft has no such address.
    pub async fn remove_raft_node(
        &self,
        node: &Node,
        address: &str,
    ) -> Result<(), CapabilityError> {
        let arguments = ["remove-raft-node", "-q", address];
        self.recovery(node, &arguments).await.map(drop)
    }

    /// Makes this node the only voter of its cluster: `lxd cluster recover-from-quorum-loss -q`. Its daemon
    /// must be stopped, and no other old member may ever start again with its old data.
    pub async fn recover_from_quorum_loss(&self, node: &Node) -> Result<(), CapabilityError> {
        let arguments = ["recover-from-quorum-loss", "-q"];
        self.recovery(node, &arguments).await.map(drop)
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
    Err(CapabilityError::failed(what, node, detail))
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
