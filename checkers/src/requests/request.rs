//! Collects the requests that change a cluster from the history and from a scenario's steps, and gives them one type.

use harness_core::{
    event::{ANSWERED_ERROR, OpError},
    history::{Operation, Outcome},
    membership::{
        self, ChangeKind, JOIN, JoinValue, REMOVE, RETRY_UNWIPED, procedure::ProcedureAttempt,
        refusal::NoAnswer, wrong,
    },
    meta::record::{
        Measurements,
        requests::{ASSIGN, FORCED_REMOVE, LEADER_TRANSFER, RoleRequest, RoleRequestEnd},
    },
    operation::{ClusterChange, OperationKinds},
    order::OrderBy,
    verdict::CheckInput,
    view::Role,
};
use serde::Deserialize;

/// The error kind of a request that the system does not have.
const NOT_OFFERED: &str = "not-offered";

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Join,
    /// A join that is made to fail, or that leaves out the wipe. It need not succeed, and may leave remnants.
    HinderedJoin,
    Remove,
    /// A removal that is sent directly to raft, and bypasses the product.
    DirectRemove,
    Assign(Role),
    Transfer,
    Procedure {
        changes: Vec<ClusterChange>,
        /// The nodes that the procedure acts on besides the request's member.
        others: Vec<String>,
    },
}

pub(crate) struct ChangeRequest<'a> {
    /// The name by which the rules and signatures refer to the request.
    pub name: String,
    pub action: Action,
    pub member: String,
    /// The member that was asked, if the scenario chose it.
    pub via: Option<String>,
    pub start_ns: u64,
    /// `u64::MAX` if no end was recorded.
    pub end_ns: u64,
    pub outcome: Outcome,
    pub error: Option<OpError>,
    /// `None` for a step that is not in the history.
    pub operation: Option<&'a Operation>,
}

impl ChangeRequest<'_> {
    pub fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    pub fn changes(&self, change: ClusterChange) -> bool {
        matches!(&self.action, Action::Procedure { changes, .. } if changes.contains(&change))
    }

    /// The nodes that a procedure acts on besides `member`.
    pub fn others(&self) -> &[String] {
        match &self.action {
            Action::Procedure { others, .. } => others,
            _ => &[],
        }
    }

    /// Whether the request takes this node out of the cluster if it succeeds.
    pub fn removes(&self, node: &str) -> bool {
        match self.action {
            Action::Remove | Action::DirectRemove => self.member == node,
            _ => {
                self.changes(ClusterChange::DropsOthers)
                    && self.others().iter().any(|other| other == node)
            }
        }
    }

    /// Whether `member` has no vote once the request has succeeded.
    pub fn removes_vote(&self) -> bool {
        self.removes(&self.member)
            || matches!(self.action, Action::Assign(role) if role != Role::Voter)
    }

    pub fn error_kind(&self) -> Option<NoAnswer> {
        NoAnswer::from_word(&self.error.as_ref()?.kind)
    }
}

/// The changes that reached the system, in the order of their starts.
pub(crate) fn changes<'a>(
    input: &CheckInput<'a>,
    kinds: &OperationKinds,
) -> Vec<ChangeRequest<'a>> {
    let operations = input.history.operations.iter();
    let mut all: Vec<_> = operations
        .filter_map(|operation| of_operation(operation, kinds))
        .collect();
    let steps = Measurements::of(input.meta).step_facts.role_requests;
    all.extend(steps.into_iter().map(of_step));
    all.order_by_key(|request| request.start_ns);
    all
}

/// Whether the harness itself declined the operation, so that the system was never asked.
fn was_never_sent(operation: &Operation) -> bool {
    let kind = operation.error.as_ref().map_or("", |error| &error.kind);
    let is_declined = matches!(
        NoAnswer::from_word(kind),
        Some(NoAnswer::NotAllowed | NoAnswer::Nonsense)
    );
    operation.outcome == Outcome::Fail && (is_declined || kind == NOT_OFFERED)
}

fn of_operation<'a>(operation: &'a Operation, kinds: &OperationKinds) -> Option<ChangeRequest<'a>> {
    if !kinds.changes_cluster(&operation.f)
        || was_never_sent(operation)
        || wrong::must_not_disturb(operation)
    {
        return None;
    }
    let value = &*operation.input;
    let (name, action) = match membership::change(&operation.f) {
        Some((ChangeKind::Join, _)) => (JOIN, join_action(operation)),
        Some((ChangeKind::Remove, _)) if value["direct"] == true => (REMOVE, Action::DirectRemove),
        Some((ChangeKind::Remove, _)) if value["force"] == true => (FORCED_REMOVE, Action::Remove),
        Some((ChangeKind::Remove, _)) => (REMOVE, Action::Remove),
        None => {
            let attempt = ProcedureAttempt::of(operation, kinds)?;
            let (changes, others) = (attempt.changes, attempt.value.others);
            (&*operation.f, Action::Procedure { changes, others })
        }
    };
    let via = value["via"].as_str().or(value["issuer"].as_str());
    Some(ChangeRequest {
        name: name.to_owned(),
        action,
        member: membership::member_of(operation)?.to_owned(),
        via: via.map(str::to_owned),
        start_ns: operation.invoked_ns,
        end_ns: operation.completed_ns.unwrap_or(u64::MAX),
        outcome: operation.outcome,
        error: operation.error.as_deref().cloned(),
        operation: Some(operation),
    })
}

fn join_action(join: &Operation) -> Action {
    let value = JoinValue::deserialize(&*join.input).unwrap_or_default();
    if value.obstacle().is_some() || &*join.f == RETRY_UNWIPED {
        Action::HinderedJoin
    } else {
        Action::Join
    }
}

fn of_step<'a>(step: RoleRequest) -> ChangeRequest<'a> {
    let (name, action) = match step.role {
        Some(role) => (ASSIGN, Action::Assign(role)),
        None => (LEADER_TRANSFER, Action::Transfer),
    };
    let answered = |message| Some(OpError::new(ANSWERED_ERROR, message));
    let (outcome, error) = match step.end {
        RoleRequestEnd::Done => (Outcome::Ok, None),
        RoleRequestEnd::Refused(message) => (Outcome::Fail, answered(message)),
        RoleRequestEnd::Failed(message) => (Outcome::Info, answered(message)),
        RoleRequestEnd::TimedOut => {
            let error = OpError::new(NoAnswer::Timeout.as_str(), "the step's deadline passed");
            (Outcome::Info, Some(error))
        }
    };
    ChangeRequest {
        name: name.to_owned(),
        action,
        member: step.member,
        via: None,
        start_ns: step.start_ns,
        end_ns: step.end_ns,
        outcome,
        error,
        operation: None,
    }
}
