//! Starting, stopping and wiping the daemon on a node.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, DataFolder, Kill, LogFiles, Pause, ProcessEvidence, Program, Start, Stop, Wipe,
};
use harness_core::membership::wrong::Answer;
use harness_lab::{Exec, Node, provider::ssh::LEFTOVERS_SCRIPT, shell::quote};

use super::{Product, RestDaemon};
use crate::systems::{
    from_file::template::{self, Variables},
    scripts,
    wrong::{self, NotSent},
};

impl<P: Product> RestDaemon<P> {
    fn arguments(&self) -> Vec<String> {
        if let Some(command) = self.options.start_command() {
            let script = template::replacing_shell(command, &Variables::new());
            return vec!["/bin/sh".to_owned(), "-c".to_owned(), script];
        }
        let (program, arguments) = self.options.command_line();
        let launcher = self.options.launcher().into_iter();
        let launcher = launcher.flat_map(|script| ["/bin/sh", "-c", script, "launcher"]);
        launcher
            .chain([program])
            .map(str::to_owned)
            .chain(arguments)
            .collect()
    }

    /// A user's own start command may prepare the folder, or hand the start to a service manager.
    pub(crate) fn can_run_second_daemon(&self) -> bool {
        self.options.start_command().is_none()
    }

    /// Runs the daemon once more beside the one that runs, and ends it if it does not exit by itself.
    pub(crate) async fn run_second_daemon(&self, node: &Node) -> Result<Answer, NotSent> {
        let mut exec = Exec::new(self.arguments());
        exec.env = self.options.environment();
        wrong::run_second_daemon(node, exec).await
    }

    /// A script that removes the state folder, with the mounts in it and all else that outlives the daemon, and
    /// any obstacle.
    pub(crate) fn release(&self) -> String {
        let state = quote(&self.state_text());
        let own = self
            .options
            .wipe_command()
            .map_or_else(String::new, |command| {
                format!("sh -c {} >&2 || exit 1\n", quote(command))
            });
        let leftovers = self
            .options
            .leftovers_command()
            .map_or_else(String::new, |command| format!("{command} >&2 || exit 1\n"));
        format!(
            r#"{own}{leftovers}state={state}
cut -d' ' -f2 /proc/mounts | while read -r at; do case "$at" in "$state"/*) echo "$at" ;; esac; done | sort -r | while read -r at; do umount -l "$at"; done
rm -rf "$state"
{take_down}"#,
            take_down = super::obstacle::TAKE_DOWN
        )
    }

    /// Under a layer the state folder exists, as a package would make it, so that no cut undoes its creation.
    fn empty_state(&self) -> String {
        let remake = if self.options.storage().layer {
            "\nmkdir -p \"$state\""
        } else {
            ""
        };
        self.release() + remake
    }

    /// Kills the daemon and removes its data, log and exit records.
    pub(crate) async fn remove_everything(&self, node: &Node) -> Result<(), CapabilityError> {
        let storage = self.options.storage();
        storage.wipe(node, &P::PROCESS, &self.release()).await?;
        if storage.layer {
            self.remove_data(node).await?;
        }
        if let Some(command) = self.options.leftovers_command() {
            let path = Path::new(P::PROCESS.base).join(LEFTOVERS_SCRIPT);
            node.transport
                .write_file(&path, 0o600, command.as_bytes())
                .await?;
        }
        Ok(())
    }

    /// Removes a stopped daemon's data, keeping its log and exit records.
    pub(crate) async fn remove_data(&self, node: &Node) -> Result<(), CapabilityError> {
        P::PROCESS.release(node, &self.empty_state()).await
    }
}

#[async_trait]
impl<P: Product> Start for RestDaemon<P> {
    async fn start(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        P::PROCESS
            .start(node, self.arguments(), self.options.environment())
            .await
    }

    fn start_script(&self, _node: &Node) -> String {
        P::PROCESS.start_script(&self.options.environment(), &self.arguments(), ":")
    }

    async fn is_running(&self, node: &Node) -> Result<bool, CapabilityError> {
        Ok(P::PROCESS.running(node).await?.is_some())
    }
}

#[async_trait]
impl<P: Product> Stop for RestDaemon<P> {
    async fn stop(
        &self,
        node: &Node,
        at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let (name, command) = self.options.stop_command();
        P::PROCESS.stop(node, name, &command, at_ns).await
    }
}

crate::systems::supervised::signal_faults!(RestDaemon<P: Product>, |_| P::PROCESS);

#[async_trait]
impl<P: Product> Wipe for RestDaemon<P> {
    /// The daemon is not started again: a fresh one would be a cluster of its own.
    async fn wipe(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        let seen = self.kill(node).await?;
        self.remove_data(node).await?;
        Ok(seen)
    }

    fn wipe_script(&self, _node: &Node) -> String {
        // If the process survives, the script keeps its data and fails.
        format!(
            "said=$({kill})\ncase \"$said\" in alive*) echo \"$said\" >&2; exit 1 ;; esac\n{release}\n",
            kill = scripts::kill(P::PROCESS.base),
            release = scripts::change_data(P::PROCESS.base, &self.empty_state()),
        )
    }
}

#[async_trait]
impl<P: Product> Program for RestDaemon<P> {
    fn program(&self) -> PathBuf {
        PathBuf::from(self.options.command_line().0)
    }

    async fn newest_process(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        P::PROCESS.newest(node).await
    }
}

impl<P: Product> DataFolder for RestDaemon<P> {
    fn data_folder(&self, _node: &Node) -> PathBuf {
        if self.options.storage().is_mounted() {
            return PathBuf::from(P::PROCESS.base).join("data");
        }
        self.options.state_folder().join("database")
    }

    fn files_folder(&self, _node: &Node) -> PathBuf {
        self.options.state_folder().to_owned()
    }
}

impl<P: Product> LogFiles for RestDaemon<P> {
    fn log_files(&self, _node: &Node) -> Vec<PathBuf> {
        vec![P::PROCESS.log_file()]
    }
}
