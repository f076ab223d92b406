//! What a system offers if its members hold instances and volumes. [`harness_core::holdings`] has the data.
//!
//! The workload `instances`, the procedures on residents and the [`Repairs`] after the heal all send their requests
//! through one trait, [`Holdings`].

mod client;
mod repairs;
mod under_way;

use std::time::Duration;

use async_trait::async_trait;
use harness_capabilities::ChangeError;
use harness_config::options::{OptionSpec, Type};
use harness_core::{
    holdings::{AUDIT, Audit, FirstHoldings, Request, USE},
    membership::refusal::{NoAnswer, Refusal},
    operation::{Effect, OperationKind},
};
use harness_lab::Node;

pub use self::{client::clients, repairs::Repairs};
pub(crate) use self::{
    client::{REPAIR_PAUSE, REPAIR_TRIES},
    under_way::{Access, RequestsUnderWay},
};
use crate::{systems::SystemError, workload::instances};

/// The option of a system that gives its clusters holdings.
pub const OPTION: OptionSpec = OptionSpec::new(
    "holdings",
    Type::Switch,
    "Give the cluster a pool, a network, an image and two instances on each first member, and check what becomes of them; the workload instances implies this",
);

/// The requests that only the repairs make.
const OF_MEMBERS: [&str; 2] = ["evacuate-member", "restore-member"];

/// Contract:
/// - a request follows the product's asynchronous operation to its end;
/// - an error is [`ChangeError::Refused`] only if nothing was sent, or the product rejected the request before it began;
/// - a request that cannot be valid now is not sent. Its error has the kind `not-found` if its object is gone, and
///   else `not-allowed`;
/// - no request goes to a node that has left the cluster;
/// - no request overlaps an evacuation, unless both are procedures.
#[async_trait]
pub trait Holdings: Send + Sync {
    /// Waits until a new or restored cluster of these members is ready, and returns what it was given.
    async fn at_start(&self, members: &[Node]) -> Result<FirstHoldings, SystemError>;

    /// Sends the request through `via`. Returns it with the member that was chosen for it.
    async fn perform(
        &self,
        via: &Node,
        request: &Request,
        limit: Duration,
    ) -> Result<Request, ChangeError>;

    /// Like [`Self::perform`], but does not wait for other procedures. Only a scenario begins one while another runs,
    /// and it does so to test that race.
    async fn perform_as_procedure(
        &self,
        via: &Node,
        request: &Request,
        limit: Duration,
    ) -> Result<Request, ChangeError> {
        self.perform(via, request, limit).await
    }

    /// The instances and members that `via` lists.
    async fn list(&self, via: &Node, limit: Duration) -> Result<Audit, ChangeError>;

    /// Waits until the product is idle, and reads every source on these members.
    async fn audit(&self, members: &[Node]) -> Audit;

    /// Uses each object through each of these members, as by starting an instance on a network. The result has the
    /// readings of the source `use`. What this makes is deleted again if possible, and no audit follows.
    async fn use_all(&self, _members: &[Node], _limit: Duration) -> Audit {
        Audit::default()
    }

    /// The requests that were sent and whose outcome is unknown, including those within a removal.
    fn unfinished(&self) -> Vec<Request>;

    /// Whether a crash at this function may leave a request half done.
    fn is_crash_point(&self, function: &str) -> bool;
}

/// Describes every operation on holdings that is no procedure.
pub fn operation_kinds() -> Vec<OperationKind> {
    let request = |f: &&str| {
        OperationKind::new(f, Effect::Manage)
            .or_declined_as(NoAnswer::NotAllowed.as_str())
            .or_declined_as(Refusal::NotFound.as_str())
    };
    let names = instances::DESCRIPTOR.operations.iter().chain(&OF_MEMBERS);
    let mut kinds = Vec::from_iter(names.map(request));
    kinds.extend([AUDIT, USE].map(|f| OperationKind::new(f, Effect::Observe)));
    kinds
}
