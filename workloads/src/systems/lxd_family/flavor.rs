//! Everything in which LXD and Incus differ for the harness.

use std::fmt::Debug;

use harness_core::membership::FailBy;
use harness_lab::image::Software;

use crate::systems::{GoNeeds, supervised::Supervised};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlavorProgram {
    Daemon,
    Client,
}

/// The released name of [`FlavorProgram`].
pub use self::FlavorProgram as Program;

/// The releases that store membership in the same way.
#[derive(Clone, Copy, Debug)]
pub struct Generation {
    /// Major and minor version of its first release.
    pub since: (u32, u32),
    /// Its releases, and what sets them apart.
    pub description: &'static str,
}

/// One product of the family.
pub trait Flavor: Clone + Debug + PartialEq + Eq + Send + Sync + 'static {
    /// As in `--system`.
    const NAME: &'static str;
    /// As in a sentence.
    const TITLE: &'static str;
    /// The option that names a file of [`Options`](super::Options).
    const OPTIONS_FLAG: &'static str;
    /// The fields of that file for the daemon and the client.
    const PROGRAM_FIELDS: [&'static str; 2];

    const SOFTWARE: &'static [Software];
    /// What a cluster with holdings needs, if that is more.
    const SOFTWARE_WITH_HOLDINGS: Option<&'static Software> = None;
    /// What a checkout of its source needs to compile.
    const GO_NEEDS: Option<GoNeeds> = None;
    /// The command that installs it on a machine.
    const INSTALL: &'static str;
    /// The Debian packages of the programs, whose versions a run records. The first stands for the product.
    const PROGRAM_PACKAGES: &'static [&'static str];
    /// The same for the libraries that replicate its database.
    const LIBRARY_PACKAGES: &'static [&'static str];
    /// Oldest first.
    const GENERATIONS: &'static [Generation];

    const BY_HAND: &'static [crate::systems::ByHand];

    const PROCESS: Supervised;
    /// Debian's daemon and client.
    const DAEMON: &'static str;
    const CLIENT: &'static str;
    /// The variable that names the state folder.
    const STATE_VARIABLE: &'static str;

    /// The command that applies a preseed from its standard input.
    const INIT: (FlavorProgram, &'static [&'static str]);
    /// Whether the first member needs its address before the preseed that enables clustering.
    const LISTENS_BEFORE_BOOTSTRAP: bool;
    /// The graceful stop, as evidence names it.
    const SHUTDOWN: &'static str;
    /// The daemon's arguments before `list-database` and the other recovery commands.
    const RECOVERY: &'static [&'static str];
    /// The values of `--fail-by`; the first is the default.
    const JOIN_FAILURES: &'static [FailBy];

    /// The ends of the paths of the Go packages whose functions are crash points, with the dot that follows.
    const CLUSTER_PACKAGES: &'static [&'static str];
}
