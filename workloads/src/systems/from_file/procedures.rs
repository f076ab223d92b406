//! The procedures that a file has steps for.

use std::{collections::BTreeSet, time::Duration};

use async_trait::async_trait;
use harness_capabilities::ChangeError;
use harness_core::membership::procedure::{Procedure, other_address, other_name};
use harness_lab::Node;
use openssl::x509::X509;
use tokio::time::Instant;

use super::{FileSystem, format::StepDefinition, membership::offered, steps::NodeOperation};
use crate::systems::{
    certificate::{KeyPair, fingerprint},
    procedures::{Procedures, unreadable},
    wrong::WrongRequests,
};

impl FileSystem {
    fn steps_of(&self, procedure: Procedure) -> Option<&'static Vec<StepDefinition>> {
        match procedure {
            Procedure::Recover => self.file.recover.as_ref(),
            Procedure::Readdress => self.file.readdress.as_ref(),
            Procedure::Rename => self.file.rename.as_ref(),
            Procedure::RotateCertificate => self.file.rotate_certificate.as_ref(),
            Procedure::Upgrade | Procedure::Lose | Procedure::Rebuild => None,
        }
    }

    /// Does the steps. The node has its new name or address from its start on.
    async fn perform(
        &self,
        procedure: Procedure,
        (node, via): (&Node, &Node),
        values: &[(&str, &str)],
        limit: Duration,
    ) -> Result<(), ChangeError> {
        let (field, until) = (procedure.as_str(), Instant::now() + limit);
        let mut operation = match procedure {
            // Without a quorum there may be no list.
            Procedure::Recover => {
                NodeOperation::new(self, field, (node, via), std::slice::from_ref(node), until)
            }
            _ => self.begin(field, (node, via), until).await?.0,
        };
        let given = values
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        operation.values.extend(given);
        operation.recall_start().await?;
        for (index, step) in offered(self.steps_of(procedure), field)?.iter().enumerate() {
            if step.start {
                // From here on a fault's heal must start it, and the sampler read it, as the new member.
                match procedure {
                    Procedure::Readdress => node.identity.set_moved(),
                    Procedure::Rename => node.identity.set_renamed(),
                    _ => {}
                }
                operation.values.extend(self.values(node));
            }
            operation.step(index, step).await?;
        }
        Ok(())
    }

    async fn print(
        &self,
        field: &str,
        command: Option<&String>,
        node: &Node,
        limit: Duration,
    ) -> Result<String, ChangeError> {
        let command =
            command.ok_or_else(|| unreadable(format!("the system's file has no {field}")))?;
        let answer = self.ask(field, node, command, limit).await;
        Ok(answer.map_err(ChangeError::Indeterminate)?.stdout)
    }
}

#[async_trait]
impl Procedures for FileSystem {
    fn lacks(&self, procedure: Procedure) -> Option<String> {
        let is_offered = match procedure {
            Procedure::Upgrade | Procedure::Lose => true,
            Procedure::Rebuild => self.file.rebuild,
            _ => self.steps_of(procedure).is_some(),
        };
        (!is_offered).then(|| format!("its file has no field {procedure}"))
    }

    fn wrong_requests(&self) -> Option<&dyn WrongRequests> {
        Some(self)
    }

    fn has_own(&self, name: &str) -> bool {
        self.definition.further.procedures.contains_key(name)
    }

    async fn perform_own(
        &self,
        name: &str,
        member: &Node,
        members: &[Node],
        limit: Duration,
    ) -> Result<Option<String>, ChangeError> {
        self.perform_declared(name, member, members, limit).await
    }

    fn upgrade_waits_for_all(&self) -> bool {
        self.file.upgrade_waits
    }

    async fn local_elements(
        &self,
        node: &Node,
        limit: Duration,
    ) -> Result<BTreeSet<i64>, ChangeError> {
        let text = self
            .print("local-data", self.file.local_data.as_ref(), node, limit)
            .await?;
        text.split_whitespace()
            .map(|word| word.parse().map_err(unreadable))
            .collect()
    }

    async fn recover(&self, survivor: &Node, limit: Duration) -> Result<(), ChangeError> {
        self.perform(Procedure::Recover, (survivor, survivor), &[], limit)
            .await
    }

    async fn readdress(
        &self,
        members: &[Node],
        source: &Node,
        member: &Node,
        limit: Duration,
    ) -> Result<(), ChangeError> {
        let via = [source]
            .into_iter()
            .chain(members)
            .find(|node| node.name != member.name);
        let new = other_address(member.address).to_string();
        let nodes = (member, via.unwrap_or(member));
        self.perform(Procedure::Readdress, nodes, &[("new-address", &new)], limit)
            .await
    }

    async fn rename(&self, via: &Node, member: &Node, limit: Duration) -> Result<(), ChangeError> {
        let new = other_name(member.name.as_str());
        self.perform(
            Procedure::Rename,
            (member, via),
            &[("new-name", &new)],
            limit,
        )
        .await
    }

    async fn rotate_certificate(
        &self,
        via: &Node,
        new: &KeyPair,
        limit: Duration,
    ) -> Result<(), ChangeError> {
        let values = [
            ("new-certificate", &*new.certificate),
            ("new-key", &*new.key),
        ];
        self.perform(Procedure::RotateCertificate, (via, via), &values, limit)
            .await
    }

    async fn certificate(&self, node: &Node, limit: Duration) -> Result<String, ChangeError> {
        let pem = self
            .print("certificate", self.file.certificate.as_ref(), node, limit)
            .await?;
        X509::from_pem(pem.as_bytes())
            .and_then(|it| fingerprint(&it))
            .map_err(unreadable)
    }
}
