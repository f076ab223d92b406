//! Saving and restoring a cluster: the data folder, and the file that says how its node came in.

use std::time::Instant;

use async_trait::async_trait;
use harness_capabilities::{CapabilityError, Kill, Start, Transfer};
use harness_lab::{Node, patience::scaled};

use super::{DESCRIPTOR, Dqlite, FORM_TIMEOUT, paths};
use crate::systems::{
    SystemError,
    save_restore::{self, SaveRestore},
    supervised::kill_other_systems,
};

fn saved_paths() -> [String; 2] {
    [paths::data_root(), paths::origin_file()].map(|path| path.display().to_string())
}

#[async_trait]
impl SaveRestore for Dqlite {
    async fn save(&self, node: &Node, stamp: &str) -> Result<(), CapabilityError> {
        self.kill(node).await?;
        let [folder, origin] = saved_paths();
        save_restore::save(node, DESCRIPTOR.name, (&folder, Some(&origin)), stamp).await
    }

    async fn saved_stamp(&self, node: &Node) -> Result<Option<String>, CapabilityError> {
        save_restore::saved_stamp(node, DESCRIPTOR.name).await
    }

    async fn restore(&self, node: &Node) -> Result<(), CapabilityError> {
        self.kill(node).await?;
        kill_other_systems(node).await?;
        let [folder, origin] = saved_paths();
        let put_back = save_restore::restore_command(DESCRIPTOR.name, (&folder, Some(&origin)));
        let script = format!("{}\n{put_back}", paths::remove_data());
        paths::PROCESS.release(node, &script).await?;
        self.start(node).await.map(drop)
    }

    async fn ready(&self, members: &[Node]) -> Result<(), SystemError> {
        let until = Instant::now() + scaled(FORM_TIMEOUT);
        for node in members {
            self.wait_until_serving(node, until).await?;
        }
        self.wait_for_roles(members, until).await
    }

    async fn prefer_leader(&self, members: &[Node], wanted: &Node) {
        // The caller checks which member leads afterwards.
        let _ = self.transfer(members, wanted).await;
    }

    /// Forming takes seconds, and saving has to wait for two refreshes of `cluster.yaml`.
    fn saves_time(&self) -> bool {
        false
    }
}
