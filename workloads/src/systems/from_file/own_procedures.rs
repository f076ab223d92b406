//! The procedures that a file declares under `procedures`.

use std::time::Duration;

use harness_capabilities::ChangeError;
use harness_lab::{Node, patience::scaled};
use tokio::time::{Instant, sleep};

use super::{
    FileSystem,
    command::excerpt,
    format::{EvidenceDefinition, PROCEDURES},
    steps::{NodeOperation, left},
    template::{self, Variables},
};
use crate::systems::procedures::not_offered;

/// How long after the steps their effect may take to show.
const EVIDENCE_LIMIT: Duration = Duration::from_secs(10);
const EVIDENCE_INTERVAL: Duration = Duration::from_millis(500);

impl FileSystem {
    /// See [`Procedures::perform_own`](crate::systems::procedures::Procedures::perform_own).
    pub(super) async fn perform_declared(
        &self,
        name: &str,
        member: &Node,
        members: &[Node],
        limit: Duration,
    ) -> Result<Option<String>, ChangeError> {
        let Some(procedure) = self.definition.further.procedures.get(name) else {
            return not_offered();
        };
        let until = Instant::now() + limit;
        let field = format!("{PROCEDURES}.{name}.steps");
        // A node that does not run the server has nothing to compact or to save.
        let member = &self.host_for(None, member);
        let servers = self.hosts(None, members);
        let via = servers.iter().find(|other| other.name != member.name);
        let nodes = (member, via.unwrap_or(member));
        let mut operation = NodeOperation::new(self, &field, nodes, members, until);
        if procedure.steps.iter().any(|step| step.start) {
            operation.recall_start().await?;
        }
        operation.steps(&procedure.steps).await?;
        let field = format!("{PROCEDURES}.{name}.evidence");
        self.find_evidence(&field, &procedure.evidence, member, operation.values, until)
            .await
    }

    /// The part of the output that matches. Fails if the command itself never succeeds, since that says nothing of the effect.
    async fn find_evidence(
        &self,
        field: &str,
        evidence: &EvidenceDefinition,
        node: &Node,
        mut values: Variables,
        until: Instant,
    ) -> Result<Option<String>, ChangeError> {
        for text in [&evidence.run, &evidence.shows] {
            let completed = self.complete(node, text, &mut values).await;
            completed.map_err(ChangeError::Indeterminate)?;
        }
        let pattern = self.pattern(&evidence.shows, &values);
        let last_try = until.min(Instant::now() + scaled(EVIDENCE_LIMIT));
        loop {
            let script = template::shell(&evidence.run, &values);
            let answer = self.execute(field, node, script, left(until)).await;
            let answer = answer.map_err(ChangeError::Indeterminate)?;
            let found = pattern.as_ref().and_then(|it| it.find(&answer.all));
            let is_last = left(last_try) <= EVIDENCE_INTERVAL * 2;
            match (answer.code, found) {
                (0, Some(found)) => return Ok(Some(excerpt(found.as_str()))),
                (0, None) if is_last => return Ok(None),
                _ if is_last => return Err(ChangeError::Indeterminate(answer.error(field, node))),
                _ => sleep(EVIDENCE_INTERVAL).await,
            }
        }
    }
}
