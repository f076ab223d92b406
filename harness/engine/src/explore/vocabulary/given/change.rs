//! `--only` of an exploration: the one change that its episodes make.

use harness_core::membership::{FailBy, procedure::Procedure};
use harness_workloads::workload::membership::{ChangeName, NamedChange};

use crate::{explore::random::request::Request, failure::Failure, request::RunRequest};

/// The options of an exploration that choose its change. They are not passed on to its runs.
pub const CHANGE_OPTIONS: [&str; 2] = ["only", "fail-by"];

/// The request without [`CHANGE_OPTIONS`], as the runs of the exploration get it.
pub fn without_change(request: &RunRequest) -> RunRequest {
    let mut request = request.clone();
    request
        .options
        .retain(|name, _| !CHANGE_OPTIONS.contains(&name.as_str()));
    request
}

/// The value of `--only`, with that of `--fail-by`.
#[derive(Clone, Copy)]
pub struct GivenChange {
    pub name: ChangeName,
    /// `None` if a failed join may fail in any way.
    fail_by: Option<FailBy>,
}

impl GivenChange {
    /// Reads [`CHANGE_OPTIONS`]. A run of the same request checks whether the system offers the change.
    pub fn of(request: &RunRequest) -> Result<Option<Self>, Failure> {
        let [only, fail_by] = CHANGE_OPTIONS.map(|name| request.options.get(name)?.as_str());
        let Some(only) = only else {
            return Ok(None);
        };
        let refused = |problem: String| Err(Failure::usage(format!("only: {problem}")));
        let change = match NamedChange::parse_for_membership(only) {
            Ok(change) => change,
            Err(problem) => return refused(problem),
        };
        let name = match change.name {
            name @ (ChangeName::Form | ChangeName::Restart) => {
                return refused(format!(
                    "a search changes the members of a running cluster, and a {name} does not; use harness sweep --only {name}"
                ));
            }
            name if change.node.is_some() => {
                return refused(format!(
                    "a search chooses the nodes of a change itself; write {name}"
                ));
            }
            ChangeName::Join if fail_by.is_some() => ChangeName::FailedJoin,
            name => name,
        };
        if fail_by.is_some() && name != ChangeName::FailedJoin {
            return Err(Failure::usage(format!(
                "fail-by: a {name} is expected to succeed; leave it out, or use --only failed-join"
            )));
        }
        let is_upgrade = name.as_str() == Procedure::Upgrade.as_str();
        if request.options.contains_key("upgrade-to") && !is_upgrade {
            return Err(Failure::usage(
                "upgrade-to: only an upgrade has a release; leave it out, or use --only upgrade",
            ));
        }
        let fail_by = fail_by.and_then(FailBy::from_word);
        if fail_by == Some(FailBy::UnreachableMember) {
            return Err(Failure::usage(
                "fail-by: a join with an unreachable member may wait for minutes, which a search would take for a hang; use --only join --nemesis partition",
            ));
        }
        Ok(Some(Self { name, fail_by }))
    }

    pub fn allows(self, change: &Request) -> bool {
        match (self.name, change) {
            (ChangeName::Join, Request::Join(_, by)) => by.is_none(),
            (ChangeName::FailedJoin, Request::Join(_, by)) => {
                by.is_some() && (self.fail_by.is_none() || self.fail_by == *by)
            }
            // A member may also be removed through itself, or by force.
            (name, change) => change.operation() == Some(name.as_str()),
        }
    }
}
