//! `harness lab`, as typed.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use harness_lab::image::{Software, Suite};
use harness_workloads::systems;

use crate::options::default_system;

/// `harness lab`.
#[derive(Args, Debug)]
pub struct LabArgs {
    /// What to do.
    #[command(subcommand)]
    pub command: LabCommand,
}

/// Options that say which lab.
#[derive(Args, Debug, Clone, Default)]
pub struct LabChoice {
    /// The lab: a lab.yaml; without it, the built-in lab of containers
    #[arg(long, env = "HARNESS_LAB", value_name = "FILE")]
    pub lab: Option<PathBuf>,
    /// Nodes of the built-in lab
    #[arg(long, env = "HARNESS_NODES", value_name = "N")]
    pub nodes: Option<usize>,
    /// Debian suite of the built-in lab's nodes
    #[arg(long, env = "HARNESS_SUITE", value_name = "SUITE")]
    pub suite: Option<String>,
}

/// What to do with the lab.
#[derive(Subcommand, Debug)]
pub enum LabCommand {
    /// Root file systems that nodes are made from
    Image(ImageArgs),
    /// Bring the nodes up
    Up {
        /// Which lab.
        #[command(flatten)]
        choice: LabChoice,
        /// Systems in the image of nodes that the harness makes, as a comma list of NAME or NAME@VERSION [default: dqlite]
        #[arg(long, value_delimiter = ',', value_name = "SYSTEMS")]
        with: Vec<String>,
        /// Mark machines of an inventory as ours to break; without it they are refused
        #[arg(long)]
        adopt: bool,
        /// Take down another lab that is up, first
        #[arg(long)]
        recreate: bool,
    },
    /// Say what is up
    Status {
        /// As JSON
        #[arg(long)]
        json: bool,
    },
    /// Run a command on a node
    Exec {
        /// The node's name, or all
        node: String,
        /// The command, after --
        #[arg(last = true, required = true)]
        command: Vec<String>,
        /// Time that it may take
        #[arg(long, default_value = "60s")]
        timeout: String,
    },
    /// Undo what faults left on the nodes, from the ledger of a harness that was killed
    Heal {
        /// A run whose ledger to replay besides the active one
        #[arg(long, value_name = "RUN")]
        run: Option<PathBuf>,
        /// Also remove the agent and its guard from the nodes; the next command that needs them puts them there again
        #[arg(long)]
        purge: bool,
    },
    /// Take the nodes down
    Down {
        /// Forget the lab though machines or a server cannot be reached; what the harness put there stays there
        #[arg(long)]
        forget: bool,
    },
}

/// `harness lab image`.
#[derive(Args, Debug)]
pub struct ImageArgs {
    /// What to do.
    #[command(subcommand)]
    pub command: ImageCommand,
}

/// What to do with images.
#[derive(Subcommand, Debug)]
pub enum ImageCommand {
    /// Make an image; instant if it exists
    Build {
        /// Debian suite: bookworm, trixie or forky; for a system that bookworm lacks, the default is the first that has it
        #[arg(long, env = "HARNESS_SUITE", default_value = "bookworm", default_value_ifs = default_suites())]
        suite: String,
        /// Systems to put in, as a comma list of NAME or NAME@VERSION
        #[arg(long, value_delimiter = ',', default_value = default_system())]
        with: Vec<String>,
        /// Another mirror than debootstrap's own
        #[arg(long, env = "HARNESS_MIRROR", value_name = "URL")]
        mirror: Option<String>,
    },
    /// List images
    List {
        /// As JSON
        #[arg(long)]
        json: bool,
    },
    /// Remove an image
    Remove {
        /// Its name, as list says it
        name: String,
    },
}

/// For each value of `--with` that the default suite lacks, the suite to take instead.
fn default_suites() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let names = systems::ALL.iter().flat_map(|system| system.names());
    names.filter_map(|name| {
        let software = Software::named(name, systems::catalog()).ok()?;
        let lacking = software.packages_in(Suite::default()).is_none();
        lacking.then(|| ("with", name, software.default_suite().name()))
    })
}
