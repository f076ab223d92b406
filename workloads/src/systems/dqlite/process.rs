//! Process control for `dqlite-demo`, built on [`super::super::supervised`].

use std::path::PathBuf;

use async_trait::async_trait;
use harness_capabilities::{
    CapabilityError, DataFolder, Kill, Pause, ProcessEvidence, Program, Start, Stop, Wipe,
};
use harness_lab::Node;

use super::{Dqlite, origin::NodeOrigin, paths};
use crate::systems::{scripts, supervised};

impl Dqlite {
    /// Records whether the node bootstraps or joins, and starts it.
    pub(super) async fn start_as(
        &self,
        node: &Node,
        origin: &NodeOrigin,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let text = format!("{}\n", origin.encode());
        node.transport
            .write_file(&paths::origin_file(), 0o644, text.as_bytes())
            .await?;
        self.start(node).await
    }

    /// Kills the process and removes its data.
    pub(super) async fn kill_and_clear(
        &self,
        node: &Node,
    ) -> Result<ProcessEvidence, CapabilityError> {
        paths::PROCESS
            .end(node, "SIGKILL", paths::clear_script(), scripts::KILL_WAIT_S)
            .await
    }

    /// Stops the process within `wait_s` seconds and prevents restarts.
    pub(super) async fn retire(
        &self,
        node: &Node,
        wait_s: u32,
    ) -> Result<ProcessEvidence, CapabilityError> {
        paths::PROCESS
            .end(node, "SIGTERM", paths::retire_script(wait_s), wait_s)
            .await
    }
}

#[async_trait]
impl Start for Dqlite {
    async fn start(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        if let Some(running) = paths::PROCESS.prepare_start(node).await? {
            return Ok(running);
        }
        // Read after waiting, because a pending stop may have retired the node.
        let origin = supervised::read_if_exists(node, &paths::origin_file()).await?;
        let Some(origin) = origin.as_deref().and_then(NodeOrigin::decode) else {
            return Ok(ProcessEvidence {
                pid: None,
                detail: "it stands by: it is in no cluster, so there is nothing to start"
                    .to_owned(),
            });
        };
        let mut argv = self.arguments(node);
        argv.extend(origin.arguments());
        paths::PROCESS.launch(node, argv, self.environment()).await
    }

    fn start_script(&self, node: &Node) -> String {
        let argv = self.arguments(node);
        paths::PROCESS.start_script(&self.environment(), &argv, &paths::choose_origin())
    }

    async fn is_running(&self, node: &Node) -> Result<bool, CapabilityError> {
        Ok(paths::PROCESS.running(node).await?.is_some())
    }
}

#[async_trait]
impl Stop for Dqlite {
    async fn stop(
        &self,
        node: &Node,
        at_ns: Option<i64>,
    ) -> Result<ProcessEvidence, CapabilityError> {
        paths::PROCESS
            .stop(node, "SIGTERM", scripts::TERM, at_ns)
            .await
    }
}

supervised::signal_faults!(Dqlite, |_| paths::PROCESS);

#[async_trait]
impl Wipe for Dqlite {
    async fn wipe(&self, node: &Node) -> Result<ProcessEvidence, CapabilityError> {
        self.kill_and_clear(node).await
    }

    fn wipe_script(&self, _node: &Node) -> String {
        // If the process survives, the script keeps its data and fails.
        format!(
            "said=$(\n{}\n)\ncase \"$said\" in *alive*) echo \"$said\" >&2; exit 1 ;; esac\n",
            paths::clear_script()
        )
    }
}

#[async_trait]
impl Program for Dqlite {
    fn program(&self) -> PathBuf {
        self.options.program().into()
    }

    async fn newest_process(&self, node: &Node) -> Result<Option<u32>, CapabilityError> {
        paths::PROCESS.newest(node).await
    }
}

impl DataFolder for Dqlite {
    fn data_folder(&self, _node: &Node) -> PathBuf {
        paths::data_root()
    }

    fn files_folder(&self, node: &Node) -> PathBuf {
        paths::data_folder(node)
    }
}
