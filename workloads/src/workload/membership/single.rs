//! `--only`: one join, remove, bootstrap or procedure in place of the load, as at a crash point of a sweep.

use std::{str::FromStr, sync::Arc};

use harness_core::{
    generator::OpSpec,
    membership::{FailBy, JOIN, JoinValue, REMOVE, RemoveValue, procedure::Procedure},
    meta::{Meta, record::MembershipSettings},
};

use super::{ChangeName, MembershipParameters, NamedChange};
use crate::procedures::{self, PlanningInput};

/// The operation in which an empty node becomes a cluster of one.
pub const FORM: &str = "form";
/// The same again without a wipe, after the heal, unless the node is a cluster by then.
pub const RETRY_FORM: &str = "retry-form";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SingleKind {
    Join,
    Remove,
    Form,
    Procedure(Procedure),
    /// A procedure that the released [`Procedure`] does not name.
    Added(&'static str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SingleChange {
    pub kind: SingleKind,
    /// The member that issues a joiner's token; otherwise the client chooses.
    pub issuer: Option<String>,
    /// The member that a failing join cannot reach; otherwise the first, which leads a fresh cluster.
    pub leader: Option<String>,
}

impl SingleChange {
    /// Whether the run's load was a single change.
    pub fn is_of(meta: &Meta) -> bool {
        MembershipSettings::of(meta).only.is_some()
    }

    /// Whether that change formed the cluster.
    pub fn is_form_of(meta: &Meta) -> bool {
        MembershipSettings::of(meta).only.as_deref() == Some(FORM)
    }

    /// The kind of its operation in the history.
    pub fn f(&self) -> &'static str {
        match self.kind {
            SingleKind::Join => JOIN,
            SingleKind::Remove => REMOVE,
            SingleKind::Form => FORM,
            SingleKind::Procedure(procedure) => procedure.as_str(),
            SingleKind::Added(name) => name,
        }
    }

    /// The nodes that it needs besides the initial members.
    pub(super) fn joiners(&self) -> usize {
        usize::from(self.kind == SingleKind::Join)
    }

    /// The node after the initial members joins, or it is about the last of them. There are at least two.
    pub(super) fn operation(
        &self,
        nodes: &[Arc<str>],
        initial: usize,
        parameters: &MembershipParameters,
    ) -> OpSpec {
        if self.kind == SingleKind::Form {
            return OpSpec::new(FORM, ());
        }
        let member = nodes[initial + self.joiners() - 1].to_string();
        if let Some(procedure) = procedures::named(self.f()) {
            let members = Vec::from_iter(nodes[..initial].iter().map(ToString::to_string));
            let turn = PlanningInput {
                member: &member,
                members: &members,
                nodes: &[],
                parameters,
                begun: 0,
            };
            let mut value = (procedure.plan)(&turn).unwrap_or_default();
            // The members of a fresh cluster are fit, and a guard's functions would be crash points.
            value.guarded = false;
            return OpSpec::new(self.f(), value);
        }
        if self.kind == SingleKind::Remove {
            let force = false;
            return OpSpec::new(REMOVE, RemoveValue { member, force });
        }
        let mut join = JoinValue {
            member,
            issuer: self.issuer.clone(),
            ..JoinValue::default()
        };
        match parameters.fail_by {
            None => {}
            Some(by @ FailBy::UnreachableMember) => {
                join.make_fail(by, self.leader.as_deref().unwrap_or(&nodes[0]));
            }
            // A member that neither leads nor is asked for the token.
            Some(by) => join.make_fail(by, &nodes[1]),
        }
        OpSpec::new(JOIN, join)
    }
}

impl FromStr for SingleChange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let change = NamedChange::parse_for_membership(text)?;
        let kind = match change.name {
            // The parameter `fail_by` makes the difference.
            ChangeName::Join | ChangeName::FailedJoin => SingleKind::Join,
            ChangeName::Remove => SingleKind::Remove,
            ChangeName::Form => SingleKind::Form,
            ChangeName::Procedure(name) if change.node.is_some() => {
                return Err(format!(
                    "with the workload membership, it is about the last member; write {name}, or leave --workload out"
                ));
            }
            ChangeName::Procedure(name) => {
                Procedure::from_word(name).map_or(SingleKind::Added(name), SingleKind::Procedure)
            }
            ChangeName::Restart => {
                return Err(
                    "a restart is judged by data, and not by the workload membership; leave --workload out, or name one with data"
                        .to_owned(),
                );
            }
        };
        Ok(Self {
            kind,
            issuer: change.node,
            leader: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn operation(text: &str, initial: Option<usize>) -> Result<serde_json::Value, String> {
        let nodes: Vec<Arc<str>> = ["a", "b", "c", "d"].map(Arc::from).into();
        let only: SingleChange = text.parse()?;
        let parameters = MembershipParameters {
            initial,
            only: Some(only.clone()),
            ..MembershipParameters::default()
        };
        let initial = parameters.assign_nodes(&nodes)?.initial.len();
        Ok(only.operation(&nodes, initial, &parameters).value)
    }

    #[test]
    fn the_next_node_joins_or_the_last_member_is_removed() {
        for (text, initial, member) in [
            ("join", None, "d"),
            ("join", Some(2), "c"),
            ("remove", None, "d"),
            ("remove", Some(3), "c"),
        ] {
            assert_eq!(operation(text, initial).unwrap()["member"], member);
        }
        assert_eq!(operation("join:b", None).unwrap()["issuer"], json!("b"));
    }

    #[test]
    fn a_change_that_does_not_fit_is_refused() {
        for (text, initial, refusal) in [
            ("leave", None, "there are join, remove"),
            ("join:d", None, "only: \"d\" is no initial member"),
            ("join", Some(4), "nodes: 5 are needed"),
            ("remove", Some(1), "initial: "),
            ("form", Some(3), "initial: "),
        ] {
            let error = operation(text, initial).unwrap_err();
            assert!(error.contains(refusal), "{error}");
        }
    }
}
