//! A scenario's steps after validation, and the parsing that is repeated once nodes are picked.

use std::{collections::BTreeSet, time::Duration};

use harness_core::{
    membership::{
        FailBy, JOIN, REMOVE,
        procedure::{Procedure, ProcedureValue},
        wrong::WRONG_REQUEST,
    },
    trigger::WatchCondition,
    view::Role,
};
use harness_nemesis::plan::{self, Lane, TriggerSpec};
pub(super) use harness_workloads::scenario::{is_name_character, substitute};
use harness_workloads::{
    check::question::Question,
    procedures::wrong::WrongRequest,
    scenario::{ClusterCheck, Expected, FinalPhase, Pick},
    sql::variety::SqlVariety,
    workload::membership::MembershipParameters,
};
use regex::bytes::Regex;

pub use super::compile::{ScriptTarget, compile};
use super::{
    outcome::{StepLog, StepRecord},
    wrong::WrongRequestList,
};

/// As a node: the leader when the step starts.
pub(super) const LEADER: &str = "leader";
/// As the `via` of a remove: the member that is removed.
pub(super) const ITSELF: &str = "itself";
/// Before the nodes of `via`: the members other than these.
pub(super) const NOT: &str = "not ";
/// In `wait`, in place of a time: until the members have caught up.
pub const SETTLED: &str = "settled";
/// In `heal`: every fault of an earlier step.
pub(super) const ALL: &str = "all";

/// What a scenario adds to a run. The default adds nothing.
#[derive(Clone, Debug, Default)]
pub struct Script {
    pub steps: Vec<ScriptStep>,
    pub skip: Vec<FinalPhase>,
}

#[derive(Clone, Debug)]
pub struct ScriptStep {
    pub line: usize,
    /// For people: `remove n4, via leader`.
    pub text: String,
    /// Its place in the file, the same in each round of a `repeat`.
    pub(super) field: String,
    pub(super) action: StepAction,
    pub(super) name: Option<String>,
    pub(super) via: Option<String>,
    pub(super) within: Option<Duration>,
    pub(super) background: bool,
    pub(super) expected: Expected,
    pub(super) matches: Option<Regex>,
    /// Whether an unexpected outcome is the failure that the scenario looks for.
    pub(super) is_assertion: bool,
    /// Whether a `pick` may choose a node that another name stands for.
    pub(super) picks_named_nodes: bool,
    pub(super) needs: Vec<String>,
    /// `FILE:LINE`, if it is the assertion of a check.
    pub(super) place_in_check: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) enum StepAction {
    Phase,
    /// With the name of the check.
    Begin(String),
    Ask(Box<Question>),
    /// A command whose output is not compared.
    Shell(String),
    /// A `send` of the workload `api`.
    Api(harness_workloads::api::Task),
    Wait {
        range_ms: (u64, u64),
    },
    Load {
        on: bool,
    },
    Pick(Pick),
    Fault(FaultAction),
    Heal(Vec<String>),
    Await(Vec<String>),
    Request(StepRequest),
}

#[derive(Clone, Debug)]
pub(super) struct FaultAction {
    /// As in `--nemesis`.
    pub text: String,
    /// Stands for the fault in checks before the run, when no node is picked yet.
    pub example: Box<Lane>,
    pub duration_ms: Option<(u64, u64)>,
    pub optional: bool,
}

/// A step that is sent to nodes. Nodes are written as in the file.
#[derive(Clone, Debug)]
pub(super) enum StepRequest {
    Join {
        members: String,
        fail_by: Option<FailBy>,
    },
    Remove {
        members: String,
        force: bool,
        direct: bool,
    },
    /// Its nodes are filled in when it runs.
    Procedure {
        procedure: Procedure,
        members: String,
        value: ProcedureValue,
    },
    AddedProcedure {
        name: &'static str,
        member: String,
    },
    WrongRequests {
        member: String,
        list: WrongRequestList,
    },
    Assign {
        member: String,
        role: Role,
    },
    Send {
        f: String,
        /// `None` for plain statements, and for a system without SQL.
        variety: Option<SqlVariety>,
        /// The most nodes that it goes to.
        nodes_max: usize,
    },
    Transfer {
        to: String,
    },
    Check(ClusterCheck),
    /// `wait: settled`.
    Settled,
    View(String),
}

impl StepRequest {
    /// The nodes that it is about, as they are written.
    pub(super) fn subject_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Join { members, .. }
            | Self::Remove { members, .. }
            | Self::Procedure { members, .. } => Some(members),
            Self::AddedProcedure { member, .. }
            | Self::WrongRequests { member, .. }
            | Self::Assign { member, .. } => Some(member),
            Self::Transfer { to } => Some(to),
            Self::Send { .. } | Self::Check(_) | Self::Settled | Self::View(_) => None,
        }
    }
}

impl Script {
    /// An example of each step's fault.
    pub fn faults(&self) -> impl Iterator<Item = &Lane> {
        self.steps.iter().filter_map(|step| match &step.action {
            StepAction::Fault(fault) => Some(&*fault.example),
            _ => None,
        })
    }

    /// The procedures of a run: those of the steps if there are any, or else those of the load.
    pub fn planned_with(&self, load: &MembershipParameters) -> Vec<&'static str> {
        if self.steps.is_empty() {
            return load.planned().map(|planned| planned.name).collect();
        }
        let has = |wanted: &&str| {
            self.steps.iter().any(|step| match &step.action {
                StepAction::Request(StepRequest::Procedure { procedure, .. }) => {
                    procedure.as_str() == *wanted
                }
                StepAction::Request(StepRequest::AddedProcedure { name, .. }) => name == wanted,
                StepAction::Request(StepRequest::WrongRequests { .. }) => *wanted == WRONG_REQUEST,
                _ => false,
            })
        };
        let all = harness_workloads::procedures::all();
        all.map(|known| known.name).filter(has).collect()
    }

    /// Each wrong request that a step names, with the line of that step.
    pub fn wrong_requests(&self) -> Vec<(usize, WrongRequest)> {
        let mut all = Vec::new();
        for step in &self.steps {
            if let StepAction::Request(StepRequest::WrongRequests { list, .. }) = &step.action {
                all.extend(list.named.iter().map(|request| (step.line, *request)));
            }
        }
        all
    }

    /// Those of the planned procedures that [`Procedure`] names.
    pub fn procedures_with(&self, load: &MembershipParameters) -> BTreeSet<Procedure> {
        let names = self.planned_with(load).into_iter();
        names.filter_map(Procedure::from_word).collect()
    }

    /// Join and remove, each if it has steps and none of them expects `ok`.
    pub(crate) fn changes_that_may_fail(&self) -> Vec<&'static str> {
        let (mut tried, mut required) = (BTreeSet::new(), BTreeSet::new());
        for step in &self.steps {
            let f = match step.action {
                StepAction::Request(StepRequest::Join { .. }) => JOIN,
                StepAction::Request(StepRequest::Remove { .. }) => REMOVE,
                _ => continue,
            };
            tried.insert(f);
            if matches!(step.expected, Expected::Ok) {
                required.insert(f);
            }
        }
        tried.difference(&required).copied().collect()
    }

    /// The first step that only a system with SQL can do.
    pub fn first_step_with_sql(&self) -> Option<&ScriptStep> {
        self.steps.iter().find(|step| match &step.action {
            StepAction::Request(StepRequest::Send { variety, .. }) => variety.is_some(),
            _ => false,
        })
    }

    /// A copy in which each plain `send` follows the run's option `sql`.
    pub(crate) fn with_sql(&self, of_run: Option<SqlVariety>) -> Self {
        let mut script = self.clone();
        for step in &mut script.steps {
            if let StepAction::Request(StepRequest::Send { variety, .. }) = &mut step.action
                && variety.is_none()
            {
                variety.clone_from(&of_run);
            }
        }
        script
    }

    /// Start and end of each `shell` step that ran.
    pub(crate) fn shell_steps_ns(&self, log: &StepLog) -> Vec<(u64, u64)> {
        let is_shell = |record: &&StepRecord| {
            self.steps.iter().any(|step| {
                (step.line, &step.text) == (record.line, &record.step)
                    && matches!(step.action, StepAction::Shell(_))
            })
        };
        let records = log.steps.iter().filter(is_shell);
        records
            .map(|record| (record.start_ns, record.end_ns))
            .collect()
    }

    /// Whether the steps turn the load off before they do anything else.
    pub(crate) fn starts_idle(&self) -> bool {
        let mut actions = self.steps.iter().map(|step| &step.action);
        let first =
            actions.find(|action| !matches!(action, StepAction::Phase | StepAction::Begin(_)));
        matches!(first, Some(StepAction::Load { on: false }))
    }
}

/// Names each node of a fault's target once: a picked node may be in it already.
pub(super) fn without_repeats(fault: &str) -> String {
    let (head, trigger) = fault.split_at(fault.find('@').unwrap_or(fault.len()));
    let Some((kind, target)) = head.rsplit_once(':') else {
        return fault.to_owned();
    };
    let mut seen = BTreeSet::new();
    let nodes = Vec::from_iter(
        target
            .split('+')
            .filter(|node| target.contains('|') || seen.insert(*node)),
    );
    format!("{kind}:{}{trigger}", nodes.join("+"))
}

pub(super) fn parse_fault(text: &str, nodes: &[&str]) -> Result<Lane, String> {
    let chain = |error| harness_lab::remedy::chain(&error);
    let lanes = plan::parse(text).map_err(chain)?;
    plan::check_nodes(&lanes, nodes).map_err(chain)?;
    match <[Lane; 1]>::try_from(lanes) {
        Ok(
            [
                Lane {
                    trigger: Some(TriggerSpec::At(_)),
                    ..
                },
            ],
        ) => Err(
            "a step starts after the one before it; write a wait step instead of @at=".to_owned(),
        ),
        Ok([lane]) => Ok(lane),
        Err(_) => Err("a step has one fault; write a step for each".to_owned()),
    }
}

pub(super) fn parse_view(text: &str) -> Result<WatchCondition, String> {
    match plan::parse_trigger(&format!("view={text}")) {
        Ok(TriggerSpec::Watch(watch)) => Ok(watch.what),
        Ok(_) => Err("write SOURCE:NODE:STATE, as in raft:n4:absent".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}
