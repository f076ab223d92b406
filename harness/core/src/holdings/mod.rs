//! A cluster's holdings: the instances, volumes, images, profiles, projects and networks that its members hold.
//! `harness/manual/products/lxd.md` is the manual.
//!
//! | f | value invoked | value when ok |
//! | --- | --- | --- |
//! | `move-instance`, `create-volume`, … | a [`Request`] | the same, with the member that the client chose |
//! | `move-resident`, `evacuate`, … | a procedure's value | a [`ProcedureResult`] beside that value |
//! | [`LIST`] | null | an [`Audit`] with the instances in one member's API |
//! | [`AUDIT`] | null | an [`Audit`] of all sources |
//! | [`USE`] | null | an [`Audit`] with one reading of [`HoldingsSource::Use`] for each member |
//!
//! An object keeps its identity when it is renamed, because each later name begins with the first: see [`identity`].

mod audit;
mod request;

use serde::{Deserialize, Serialize};

pub use self::{
    audit::{Audit, HoldingsSource, ListedMember, MemberStatus, Sighting, SourceReading},
    request::{Action, ObjectKind, PROCEDURES, Request},
};

/// The name of the checker.
pub const CHECKER: &str = "holdings";
/// The phase after the heal in which all sources are read, and interrupted requests are made again.
pub const PHASE: &str = "audit";
pub const LIST: &str = "list-instances";
pub const AUDIT: &str = "audit-holdings";
pub const USE: &str = "use-holdings";

/// The kind of error for a request that the product has rejected before it began.
pub const REFUSED: &str = "request-refused";
/// The kind of error for a request that the product has begun, and has ended with an error.
pub const FAILED: &str = "request-error";

/// The checker's figure that has the [`InstanceLife`] of each instance.
pub const LIVES: &str = "instance_lives";

/// Stands between an object's first name and the rest of a later name.
const RENAMED: &str = "-as-";

/// The first name of the object that has this name.
pub fn identity(name: &str) -> &str {
    crate::text::before(name, RENAMED)
}

/// The name that an object gets by its `nth` rename.
pub fn later_name(object: &str, nth: u64) -> String {
    format!("{object}{RENAMED}{nth}")
}

/// The contents by which a new instance or volume is recognised, and the description of a new profile or project.
pub fn first_contents(object: &str) -> String {
    format!("contents of {object}")
}

/// The stopped instance that a first member has from the start. Procedures act on it.
pub fn resident(member: &str) -> String {
    name_on("kept", member)
}

/// The running instance that a first member has from the start. Only evacuations touch it.
pub fn running_resident(member: &str) -> String {
    name_on("runs", member)
}

/// The name of an instance must be a host name, and that of a node need not be.
fn name_on(prefix: &str, member: &str) -> String {
    let member = member.replace(|letter: char| !letter.is_ascii_alphanumeric(), "0");
    format!("{prefix}-{member}")
}

/// What a cluster holds before the load.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct FirstHoldings {
    pub objects: Vec<Sighting>,
    /// Why the lab cannot run containers. All instances then stay stopped.
    pub cannot_run: Option<String>,
}

/// What a procedure on holdings adds to its value when it is ok.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ProcedureResult {
    /// The request as it was sent, with the member that the client chose for it.
    pub request: Option<Request>,
    /// The instances just after an evacuation or a restore.
    pub listing: Option<Audit>,
}

/// One instance over time, as the report draws it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct InstanceLife {
    pub name: String,
    /// Each lasts until the next begins.
    pub stages: Vec<LifeStage>,
    /// When the checker found it damaged, and the kind of witness.
    pub damage: Option<(u64, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LifeStage {
    pub from_ns: u64,
    /// `None` if the history does not show where it is.
    pub member: Option<String>,
    pub state: LifeState,
    /// The name of the operation with which the stage begins.
    pub cause: Option<String>,
}

impl LifeStage {
    pub fn new(from_ns: u64, member: Option<String>, state: LifeState) -> Self {
        Self {
            from_ns,
            member,
            state,
            cause: None,
        }
    }
}

crate::named::words! {
    #[non_exhaustive]
    LifeState {
        Stopped = "stopped",
        Running = "running",
        /// A request of unknown outcome or the loss of a member has left its state open.
        InDoubt = "in-doubt",
        Gone = "gone",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_keeps_its_identity_under_every_name() {
        for object in ["i7".to_owned(), resident("db-as-1.example")] {
            assert_eq!(identity(&object), object);
            assert_eq!(identity(&later_name(&object, 12)), object);
        }
    }
}
