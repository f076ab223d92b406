//! What a run records so that its requests can be judged: what the system promises, and what the scenario's steps did.
//!
//! A request is named by the `f` of its operations, or by one of the constants here.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    event::OpError,
    length,
    membership::FailBy,
    view::{Role, Source},
};

/// The name of the checker that judges requests.
pub const CHECKER: &str = "requests";

/// A removal with `force`.
pub const FORCED_REMOVE: &str = "force-remove";
/// A scenario's step that gives a member a role.
pub const ASSIGN: &str = "assign";
/// A scenario's step that hands the lead to a member.
pub const LEADER_TRANSFER: &str = "leader-transfer";
/// The start of a daemon that a fault had ended.
pub const START: &str = "start";
/// The graceful stop of a daemon, by the fault of this name.
pub const STOP: &str = "stop";

/// The kind of witness for a request that ended with an error.
pub const FAILED: &str = "request-failed";
/// The kind of witness for a request that exceeded its bound, however it ended.
pub const TOO_SLOW: &str = "request-too-slow";
/// The kind of witness for data requests of one name, none of which was served within the bound.
pub const STALLED: &str = "requests-stalled";
/// The kind of witness for a daemon that ended by itself soon after its start.
pub const START_EXITED: &str = "start-exited";
/// The kind of witness for a daemon that runs after its start, but does not serve.
pub const START_UNREADY: &str = "start-unready";
/// The kind of witness for a daemon that was asked to stop, and had to be killed.
pub const STOP_HUNG: &str = "stop-hung";
/// The kind of witness for a request after which a node's log lacks a hook that had to run.
pub const HOOK_SKIPPED: &str = "hook-skipped";
/// The kind of witness for a join or removal that succeeded before a member's source showed it.
pub const EFFECT_LATE: &str = "effect-late";

/// The bound for a system that states none. It is longer than the default deadline of a change, so only a deadline
/// that the user has raised can show a breach.
const UNSTATED_BOUND: Duration = Duration::from_secs(120);
/// The time to recover for a system that states none. It equals the default settle time.
const UNSTATED_RECOVERY: Duration = Duration::from_secs(30);

/// What a system promises for its requests. These are also the options of the checker.
///
/// The default suits a system about which nothing is known: requests must succeed only while all members run, and
/// every refusal counts as documented.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct RequestRules {
    /// How long a request may take while the nodes have the processor.
    pub bound_ms: u64,
    /// How long the cluster may need after a fault or a procedure until it serves every request again.
    pub recovery_ms: u64,
    /// The requests that must also succeed while one member is down, if a majority of the voters runs.
    pub with_member_down: Vec<String>,
    /// Whether a forced removal of the member that is down must succeed.
    pub removes_down_member: bool,
    /// The errors with which the system may answer a valid request. `None` accepts every outcome `fail`.
    pub refusals: Option<Vec<DocumentedRefusal>>,
    /// The error kinds that no data request gets from a healthy cluster. Other kinds count only if they persist.
    pub data_errors: Vec<String>,
    /// How long a graceful stop may take if the cluster may lack a quorum. `None` allows any time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_without_quorum_ms: Option<u64>,
    /// The hooks that the system runs for its requests, if its daemon logs them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hooks: Option<LoggedHooks>,
    /// The source that a join or removal has changed on every member when it succeeds. It needs `hooks`, for the logs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prompt_source: Option<PromptSource>,
}

impl Default for RequestRules {
    fn default() -> Self {
        Self::new(UNSTATED_BOUND, UNSTATED_RECOVERY)
    }
}

impl RequestRules {
    /// The default rules with these times.
    pub fn new(bound: Duration, recovery: Duration) -> Self {
        Self {
            bound_ms: length::ms(bound),
            recovery_ms: length::ms(recovery),
            with_member_down: Vec::new(),
            removes_down_member: false,
            refusals: None,
            data_errors: Vec::new(),
            stop_without_quorum_ms: None,
            hooks: None,
            prompt_source: None,
        }
    }

    /// Declares a refusal. From then on, only the declared refusals are valid.
    #[must_use]
    pub fn or_refused(mut self, refusal: DocumentedRefusal) -> Self {
        self.refusals.get_or_insert_default().push(refusal);
        self
    }

    /// Whether a declared refusal covers this error of this request.
    pub fn declares(&self, request: &str, error: &OpError) -> bool {
        let mut declared = self.refusals.iter().flatten();
        declared.any(|refusal| refusal.covers(request, error))
    }
}

/// An error with which a product may answer a valid request. Every field that is set must match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct DocumentedRefusal {
    /// Empty for all requests.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_kind: Option<String>,
    /// A part of the product's own message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl DocumentedRefusal {
    /// Any error of these requests, or of all requests if there are none.
    pub fn of(requests: &[&str]) -> Self {
        Self {
            requests: requests.iter().map(|name| (*name).to_owned()).collect(),
            ..Self::default()
        }
    }

    #[must_use]
    pub fn with_kind(mut self, error_kind: &str) -> Self {
        self.error_kind = Some(error_kind.to_owned());
        self
    }

    #[must_use]
    pub fn with_message(mut self, part: &str) -> Self {
        self.message = Some(part.to_owned());
        self
    }

    fn covers(&self, request: &str, error: &OpError) -> bool {
        let (kind, part) = (self.error_kind.as_ref(), self.message.as_ref());
        (self.requests.is_empty() || self.requests.iter().any(|name| name == request))
            && kind.is_none_or(|kind| *kind == error.kind)
            && part.is_none_or(|part| error.message.contains(part))
    }
}

/// A source that requests change at once, and that a periodic task also rewrites.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PromptSource {
    pub source: Source,
    /// The end of the line that one member logs each time that the task has run.
    pub rewritten_at: String,
}

impl PromptSource {
    pub fn new(source: Source, rewritten_at: &str) -> Self {
        Self {
            source,
            rewritten_at: rewritten_at.to_owned(),
        }
    }
}

/// The hooks that a daemon logs when they are called, each in a line with a time stamp.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct LoggedHooks {
    /// The end of a line by which a daemon says that it logs them. Another daemon is not judged.
    pub announcement: String,
    pub promised: Vec<PromisedHook>,
}

impl LoggedHooks {
    pub fn new(announcement: &str, promised: Vec<PromisedHook>) -> Self {
        Self {
            announcement: announcement.to_owned(),
            promised,
        }
    }
}

/// A hook that runs during every successful request of one name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PromisedHook {
    pub request: String,
    /// If it is set, the hook is instead that of a join which was made to fail in this way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail_by: Option<FailBy>,
    pub on: HookNodes,
    pub name: String,
    /// `{member}` stands for the node that joins or is removed.
    pub arguments: String,
}

/// The nodes on which a hook runs, unless they are down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum HookNodes {
    /// The node that joins or is removed.
    Subject,
    OtherMembers,
}

impl PromisedHook {
    pub fn new(request: &str, on: HookNodes, name: &str, arguments: &str) -> Self {
        Self {
            request: request.to_owned(),
            fail_by: None,
            on,
            name: name.to_owned(),
            arguments: arguments.to_owned(),
        }
    }

    /// The end of its line in a log.
    pub fn line(&self, member: &str) -> String {
        let arguments = self.arguments.replace("{member}", member);
        format!("hook {} {arguments}", self.name)
    }
}

/// What the steps of a scenario show about requests, beyond the history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StepFacts {
    /// The changes of roles and of the leader. The history has no operations for them.
    pub role_requests: Vec<RoleRequest>,
    /// Start and end of each step that the scenario expects not to succeed.
    pub expected_failures_ns: Vec<(u64, u64)>,
    /// Start and end of each step that saw every running member serve.
    pub settled_ns: Vec<(u64, u64)>,
    /// The assertion of a check that has ended the steps.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_assertion: Option<FailedAssertion>,
}

/// A step of a check that got another answer than the check demands.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedAssertion {
    pub check: String,
    /// `FILE:LINE` of the step.
    pub place: String,
    pub request: String,
    /// The node that has answered, if the step asked one.
    pub node: Option<String>,
    pub expected: String,
    pub actual: String,
    pub start_ns: u64,
    pub end_ns: u64,
}

/// A step that assigns a role to a member, or hands the lead to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoleRequest {
    pub member: String,
    /// `None` for a transfer of the lead.
    pub role: Option<Role>,
    pub start_ns: u64,
    pub end_ns: u64,
    pub end: RoleRequestEnd,
}

impl RoleRequest {
    pub fn new(member: &str, role: Option<Role>, span_ns: (u64, u64), end: RoleRequestEnd) -> Self {
        Self {
            member: member.to_owned(),
            role,
            start_ns: span_ns.0,
            end_ns: span_ns.1,
            end,
        }
    }
}

/// How a [`RoleRequest`] ended. An error has the product's message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoleRequestEnd {
    Done,
    /// It had no effect. A transfer ends so only if its member has no vote.
    Refused(String),
    /// It may have had an effect.
    Failed(String),
    /// The step's own deadline passed.
    TimedOut,
}

/// The failure domain of each node, and what the system promises for them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailureDomains {
    pub by_node: BTreeMap<String, u64>,
    /// Whether the system moves votes until as many domains as possible have a voter. Otherwise it looks at the
    /// domains only when it replaces a voter.
    pub rebalances: bool,
}

impl FailureDomains {
    pub fn new(by_node: BTreeMap<String, u64>, rebalances: bool) -> Self {
        Self {
            by_node,
            rebalances,
        }
    }
}
