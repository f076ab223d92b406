//! A product's own steps in an operator's procedures. The workload does the rest, alike for all systems.

use std::{collections::BTreeSet, time::Duration};

use async_trait::async_trait;
use dqlite_wire::client::{Connection, Deadline};
use harness_capabilities::{CapabilityError, ChangeError, NOT_OFFERED};
use harness_checkers::membership::procedures::settings::RoleSettings;
use harness_core::{
    event::ANSWERED_ERROR,
    membership::{procedure::Procedure, refusal::NoAnswer},
};
use harness_lab::{Exec, Node, remedy::chain, shell::quote};

use super::{SystemTiming, certificate::KeyPair, from_file, wrong::WrongRequests};
use crate::{
    client::op_error,
    replicas::Dump,
    sql::{DATABASE, SqlStream},
};

/// Limit for the data that one member hands to the others.
const COPY_LIMIT_BYTES: usize = 256 << 20;

pub(super) fn not_offered<T>() -> Result<T, ChangeError> {
    Err(ChangeError::Refused(op_error(
        NOT_OFFERED,
        "this system does not offer it",
    )))
}

/// Each call may be repeated after one that failed at any point.
#[async_trait]
pub trait Procedures: Send + Sync {
    /// Why the system does not offer it; `None` if it does.
    fn lacks(&self, procedure: Procedure) -> Option<String>;

    /// The requests that the product must refuse, if the system can send any.
    fn wrong_requests(&self) -> Option<&dyn WrongRequests> {
        None
    }

    /// Whether the product has a [procedure of its own](crate::procedures::own) with this name.
    fn has_own(&self, _name: &str) -> bool {
        false
    }

    /// Performs such a procedure on one of the members. Returns what the product showed of its effect, if anything.
    async fn perform_own(
        &self,
        _name: &str,
        _member: &Node,
        _members: &[Node],
        _limit: Duration,
    ) -> Result<Option<String>, ChangeError> {
        not_offered()
    }

    /// Whether an upgraded member may serve nothing until all are upgraded.
    fn upgrade_waits_for_all(&self) -> bool {
        false
    }

    /// What the cluster is set to now, read through a member. `None` if an operator cannot change that.
    async fn settings(
        &self,
        _via: &Node,
        _limit: Duration,
    ) -> Result<Option<(RoleSettings, SystemTiming)>, ChangeError> {
        Ok(None)
    }

    /// The elements of the workload `set` in this node's own copy of the data, read without a quorum.
    async fn local_elements(
        &self,
        _node: &Node,
        _limit: Duration,
    ) -> Result<BTreeSet<i64>, ChangeError> {
        not_offered()
    }

    /// Restarts the node as the only voter. The other members may stay listed.
    async fn recover(&self, _survivor: &Node, _limit: Duration) -> Result<(), ChangeError> {
        not_offered()
    }

    /// Moves `member` to the second address of its node.
    /// `source` has the newest log. Members may be left stopped.
    async fn readdress(
        &self,
        _members: &[Node],
        _source: &Node,
        _member: &Node,
        _limit: Duration,
    ) -> Result<(), ChangeError> {
        not_offered()
    }

    /// Gives `member` its other name.
    async fn rename(
        &self,
        _via: &Node,
        _member: &Node,
        _limit: Duration,
    ) -> Result<(), ChangeError> {
        not_offered()
    }

    async fn rotate_certificate(
        &self,
        _via: &Node,
        _new: &KeyPair,
        _limit: Duration,
    ) -> Result<(), ChangeError> {
        not_offered()
    }

    /// The fingerprint of the cluster's certificate on this node.
    async fn certificate(&self, _node: &Node, _limit: Duration) -> Result<String, ChangeError> {
        not_offered()
    }
}

/// An error in the middle of a procedure.
pub(crate) fn interrupted(error: CapabilityError) -> ChangeError {
    let kind = match error {
        CapabilityError::Failed { .. } => ANSWERED_ERROR,
        _ => NoAnswer::ConnectionLost.as_str(),
    };
    ChangeError::Indeterminate(op_error(kind, chain(&error)))
}

pub(super) fn unreadable(error: impl ToString) -> ChangeError {
    ChangeError::Indeterminate(op_error(NoAnswer::Nonsense.as_str(), error.to_string()))
}

/// Runs a command that must succeed, and returns its output. `what` names it in messages.
pub(super) async fn run(what: &str, node: &Node, exec: Exec) -> Result<String, ChangeError> {
    match from_file::answer(what, node, exec).await {
        Ok(answer) if answer.code == 0 => Ok(answer.stdout),
        Ok(answer) => Err(ChangeError::Indeterminate(answer.error(what, node))),
        Err(error) => Err(ChangeError::Indeterminate(error)),
    }
}

/// The bytes that a script prints.
pub(super) async fn fetch(
    node: &Node,
    script: String,
    limit: Duration,
) -> Result<Vec<u8>, ChangeError> {
    let exec = Exec {
        output_limit_bytes: COPY_LIMIT_BYTES,
        ..Exec::shell(script).timeout(limit)
    };
    let output = node
        .transport
        .exec(exec)
        .await
        .map_err(|error| interrupted(error.into()))?;
    match output.status.success() && output.stdout_dropped_bytes == 0 {
        true => Ok(output.stdout),
        false => Err(unreadable(format!(
            "the data of {} cannot be copied: {}",
            node.name,
            output.stderr_text()
        ))),
    }
}

/// Copies a file of `source` to the same path on the other members. After a crash a copy is whole or absent, and
/// no power cut undoes a finished one.
pub(super) async fn distribute(
    members: &[Node],
    source: &Node,
    path: &str,
    limit: Duration,
) -> Result<(), ChangeError> {
    let path = quote(path);
    let content = fetch(source, format!("cat {path}"), limit).await?;
    for node in members.iter().filter(|node| node.name != source.name) {
        let copy = Exec::shell(write_durably(&path)).stdin(content.as_slice());
        run("copy", node, copy.timeout(limit)).await?;
    }
    Ok(())
}

/// A command that replaces the file at a quoted path with its standard input.
pub(super) fn write_durably(path: &str) -> String {
    format!(
        r#"cat >{path}.part && sync {path}.part && mv {path}.part {path} && sync "$(dirname {path})""#
    )
}

/// The members, `source` last: stopped in that order, none has a newer log than it.
pub(super) fn source_last<'a>(
    members: &'a [Node],
    source: &'a Node,
) -> impl Iterator<Item = &'a Node> {
    members
        .iter()
        .filter(|node| node.name != source.name)
        .chain([source])
}

/// [`Procedures::local_elements`] over a connection to a node's own dqlite.
pub(super) async fn dumped_elements(
    mut connection: Connection<SqlStream>,
    limit: Duration,
) -> Result<BTreeSet<i64>, ChangeError> {
    let files = connection.dump(DATABASE, Deadline::after(limit)).await;
    let files = files.map_err(|error| unreadable(chain(&error)))?;
    Dump::of(files.into_iter().map(|file| (file.name, file.data)))
        .elements()
        .map_err(unreadable)
}
