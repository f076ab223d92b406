//! Starts a cluster whose members were all down, as the file's `cold-start` says.
//!
//! This is a part of the heal that frees the last member, so the checkers count its time as that of a fault.

use std::time::Duration;

use harness_capabilities::{CapabilityError, ProcessEvidence, Start};
use harness_checkers::membership::WAITS_FOR_COLD_START;
use harness_lab::{Node, patience::scaled, remedy::chain};
use tokio::time::Instant;

use super::{
    FileSystem,
    command::excerpt,
    format::{COLD_START, ColdStartDefinition},
    steps::NodeOperation,
};
use crate::systems::supervised;

/// The limit for each member's position, and for the steps.
const LIMIT: Duration = Duration::from_secs(60);

impl FileSystem {
    pub(super) async fn start_or_wait_for_others(
        &self,
        node: &Node,
        cold_start: &ColdStartDefinition,
    ) -> Result<ProcessEvidence, CapabilityError> {
        let server = self.process_at(0);
        let mut waiting = self.waiting_for_start.lock().await;
        waiting.insert(node.name.to_string());
        if let Some(members) = self.members_if_all_are_down().await? {
            if !members.iter().all(|it| waiting.contains(it.name.as_str())) {
                return Ok(ProcessEvidence {
                    pid: None,
                    detail: WAITS_FOR_COLD_START.to_owned(),
                });
            }
            self.start_most_advanced(&members, cold_start).await?;
        }
        waiting.remove(node.name.as_str());
        for other in &self.nodes {
            if waiting.remove(other.name.as_str()) {
                server.start(other).await?;
            }
        }
        server.start(node).await
    }

    /// A member is a node that was started, and has not been removed since.
    async fn members_if_all_are_down(&self) -> Result<Option<Vec<Node>>, CapabilityError> {
        let (server, mut members) = (self.process_at(0), Vec::new());
        for node in &self.nodes {
            if server.is_running(node).await? {
                return Ok(None);
            }
            let script = supervised::read_if_exists(node, server.start_file().as_ref()).await?;
            members.extend(script.map(|_| node.clone()));
        }
        Ok(Some(members))
    }

    async fn start_most_advanced(
        &self,
        members: &[Node],
        cold_start: &ColdStartDefinition,
    ) -> Result<(), CapabilityError> {
        let mut positions = Vec::new();
        for member in members {
            positions.push((
                self.position_of_data(member, &cold_start.position).await?,
                member,
            ));
        }
        let Some((_, first)) = positions.into_iter().max_by_key(|(position, _)| *position) else {
            return Ok(());
        };
        let (field, until) = (
            format!("{COLD_START}.steps"),
            Instant::now() + scaled(LIMIT),
        );
        let mut operation = NodeOperation::new(self, &field, (first, first), members, until);
        let failed = |error| CapabilityError::failed(COLD_START, first, chain(&error));
        operation.recall_start().await.map_err(failed)?;
        operation.steps(&cold_start.steps).await.map_err(failed)
    }

    async fn position_of_data(&self, member: &Node, command: &str) -> Result<i64, CapabilityError> {
        let field = format!("{COLD_START}.position");
        let failed = |detail| CapabilityError::failed(COLD_START, member, detail);
        let answer = self.ask(&field, member, command, scaled(LIMIT)).await;
        let printed = answer.map_err(|error| failed(error.message))?.stdout;
        let position = printed.trim().parse();
        position.map_err(|_| {
            failed(format!(
                "{field} printed {:?}; print one whole number",
                excerpt(&printed)
            ))
        })
    }
}
