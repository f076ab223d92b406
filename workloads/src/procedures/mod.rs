//! An operator's procedures. Each is one value in one file, and one entry in [`PROCEDURES`].
//!
//! Contract:
//! - a procedure states a goal, and is repeated until it is `ok`;
//! - `fail` with the kind `not-allowed` means that nothing was touched;
//! - it is `ok` only once the members accept writes again, or may wait for an upgrade of the others;
//! - a member that is stopped so that its files can be edited counts as down meanwhile.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use harness_core::{
    membership::procedure::{Procedure, ProcedureValue},
    operation::{ClusterChange, OperationKind},
    registered::Registered,
};
use serde_json::Value;

use crate::{
    check::tour,
    client::Completion,
    systems::{System, offer, procedures::Procedures},
    workload::membership::MembershipParameters,
};

mod holdings;
mod lose;
pub mod own;
mod readdress;
mod rebuild;
mod recover;
mod released;
mod rename;
mod rotate_certificate;
mod upgrade;
mod work;
pub mod wrong;

#[doc(hidden)]
pub use released::{register, register_built_in};
pub use work::{Operator, Work};

/// In the order in which a load begins them.
pub static PROCEDURES: Registered<ProcedureDescriptor> = Registered::new(|| {
    let mut all = vec![
        &upgrade::PROCEDURE,
        &lose::PROCEDURE,
        &rebuild::PROCEDURE,
        &recover::PROCEDURE,
        &readdress::PROCEDURE,
        &rename::PROCEDURE,
        &rotate_certificate::PROCEDURE,
        &wrong::PROCEDURE,
    ];
    all.extend(&holdings::ALL);
    all
});

/// The value of the operation if it is ok, or else how it ended.
pub type ProcedureResult = Result<Value, Completion>;
type Perform = for<'a> fn(&'a Work<'a>) -> BoxFuture<'a, ProcedureResult>;

/// A change of the cluster besides a join or a remove.
#[non_exhaustive]
pub struct ProcedureDescriptor {
    /// In `--changes`, `--only`, triggers and scenarios, and the `f` of its operations.
    pub name: &'static str,
    pub summary: &'static str,
    /// Why a system does not offer it; `None` if it does.
    pub lacks: fn(&dyn System) -> Option<String>,
    /// What it changes, which tells the checkers what to expect and what to excuse. An added procedure cannot have
    /// `Release`, `Rejoin` or `DropsOthers`: those need parts of the run that only the built-in ones reach.
    pub changes: &'static [ClusterChange],
    /// Whether a healthy system may refuse it every time. Otherwise a run in which it never succeeded is unknown.
    pub may_be_refused: bool,
    /// A load or a search begins it only with so many members.
    pub members_min: usize,
    /// A load does not choose a member that has had one of these procedures since it joined.
    pub not_after: &'static [&'static str],
    /// Whether a search performs it only in its survey, and not under faults.
    pub is_for_survey: bool,
    /// The value to invoke it with; `None` if there is nothing left to do.
    pub(crate) plan: fn(&PlanningInput<'_>) -> Option<ProcedureValue>,
    perform: Perform,
    is_own: bool,
}

impl ProcedureDescriptor {
    /// A procedure about one member, on every system. It ends with [`Work::seen`].
    pub const fn new(name: &'static str, summary: &'static str, perform: Perform) -> Self {
        Self {
            name,
            summary,
            lacks: |_| None,
            changes: &[],
            may_be_refused: false,
            members_min: 1,
            not_after: &[],
            is_for_survey: false,
            plan: |turn| Some(ProcedureValue::of(turn.member)),
            perform,
            is_own: false,
        }
    }

    /// The description that a run stores for its checkers.
    pub fn kind(&self) -> OperationKind {
        let mut kind = OperationKind::procedure(self.name, self.changes);
        kind.may_be_refused = self.may_be_refused;
        kind
    }

    pub fn has(&self, change: ClusterChange) -> bool {
        self.changes.contains(&change)
    }

    /// Whether it is about what a member holds. A program's own procedure may take the name of such a one.
    pub fn needs_holdings(&self) -> bool {
        self.has(ClusterChange::Holdings)
    }

    /// Whether a system's file has declared it. A program's own procedure may take the name of such a one too.
    pub fn is_own(&self) -> bool {
        self.is_own
    }

    /// Why a system does not offer it; `None` if it does.
    pub fn obstacle(&self, system: &dyn System) -> Option<String> {
        if let Some(tour) = tour::registered(system.name(), self.name) {
            let lacking = offer::lacking(system, &tour.check.needs);
            return lacking.map(|word| format!("it needs {word}"));
        }
        if self.is_own && !steps_of(system).has_own(self.name) {
            return Some("it is another system's own procedure".to_owned());
        }
        (self.lacks)(system)
    }

    /// Whether it does its work in the product's commands, while members are stopped.
    pub fn reconfigures(&self) -> bool {
        self.has(ClusterChange::RaftConfiguration)
    }
}

pub fn named(name: &str) -> Option<&'static ProcedureDescriptor> {
    PROCEDURES
        .all()
        .iter()
        .copied()
        .rfind(|known| known.name == name)
}

/// [`PROCEDURES`], without those whose name a later one has taken.
pub fn all() -> impl Iterator<Item = &'static ProcedureDescriptor> {
    let all = PROCEDURES.all().iter().copied();
    all.filter(|known| named(known.name).is_some_and(|last| std::ptr::eq(last, *known)))
}

/// What a procedure is planned from.
pub(crate) struct PlanningInput<'a> {
    pub member: &'a str,
    pub members: &'a [String],
    /// The nodes that it may also take along; none if it is a run's only change.
    pub nodes: &'a [String],
    pub parameters: &'a MembershipParameters,
    /// How often it was begun before.
    pub begun: usize,
}

impl PlanningInput<'_> {
    /// A value that is refused unless the cluster is in a state for it, with the rest of `nodes` as its others.
    fn guarded(&self, nodes: &[String]) -> ProcedureValue {
        let others = nodes.iter().filter(|name| *name != self.member);
        ProcedureValue {
            others: others.cloned().collect(),
            guarded: true,
            ..ProcedureValue::of(self.member)
        }
    }
}

/// The product's own steps.
fn steps_of(system: &dyn System) -> Arc<dyn Procedures> {
    struct NoSteps;
    impl Procedures for NoSteps {
        fn lacks(&self, _: Procedure) -> Option<String> {
            Some("it has no procedures".to_owned())
        }
    }
    system.procedures().unwrap_or_else(|| Arc::new(NoSteps))
}
