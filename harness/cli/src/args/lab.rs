//! Arguments of `harness lab`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use harness_engine::{lab::LabChoice, options::default_system};
use harness_lab::image::{Software, Suite};
use harness_workloads::systems;

use super::SharedFlag;

#[derive(Args, Debug)]
pub struct LabArgs {
    #[command(subcommand)]
    pub command: LabCommand,
}

#[derive(Args, Debug, Clone, Default)]
pub struct LabFlags {
    #[arg(of_run_with_env())]
    pub lab: Option<PathBuf>,
    #[arg(of_run_with_env())]
    pub provider: Option<String>,
    #[arg(of_run_with_env())]
    pub nodes: Option<usize>,
    #[arg(of_run_with_env())]
    pub suite: Option<String>,
    #[arg(of_run_with_env(), value_delimiter = ',')]
    pub with_file: Vec<PathBuf>,
}

impl From<LabFlags> for LabChoice {
    fn from(flags: LabFlags) -> Self {
        Self {
            lab: flags.lab,
            provider: flags.provider,
            nodes: flags.nodes,
            suite: flags.suite,
            with_file: flags.with_file,
            ignores_running: false,
        }
    }
}

#[derive(Subcommand, Debug)]
pub enum LabCommand {
    /// Manage the root file system images of nodes
    Image(ImageArgs),
    /// Bring the nodes up
    Up {
        #[command(flatten)]
        choice: LabFlags,
        /// Systems to install in the nodes' image: a comma list of NAME or NAME@VERSION [default: dqlite]
        #[arg(long, value_delimiter = ',', value_name = "SYSTEMS")]
        with: Vec<String>,
        /// Mark the machines of a lab.yaml as safe to break; unmarked machines are refused
        #[arg(long)]
        adopt: bool,
        /// Replace a different lab that is already up
        #[arg(long)]
        recreate: bool,
    },
    /// Show the state of the nodes and any unhealed faults
    Status {
        /// Print JSON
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
        /// Timeout for the command
        #[arg(long, default_value = "60s")]
        timeout: String,
    },
    /// Heal the faults that a killed run left on the nodes, using its ledger
    Heal {
        /// Also replay the ledger in this run folder
        #[arg(long, value_name = "RUN")]
        run: Option<PathBuf>,
        /// Also remove the agent and its guard from the nodes; they are reinstalled when needed
        #[arg(long)]
        purge: bool,
        #[command(flatten)]
        consent: super::consent::ConsentArgs,
    },
    /// Take the nodes down
    Down {
        /// Forget the lab even if its machines or server are unreachable; those are not cleaned up
        #[arg(long)]
        forget: bool,
    },
}

#[derive(Args, Debug)]
pub struct ImageArgs {
    #[command(subcommand)]
    pub command: ImageCommand,
}

#[derive(Subcommand, Debug)]
pub enum ImageCommand {
    /// Build an image, unless it exists
    Build {
        /// Debian suite: bookworm, trixie or forky; if bookworm lacks the system, the first that has it
        #[arg(long, env = "HARNESS_SUITE", default_value = "bookworm", default_value_ifs = default_suites())]
        suite: String,
        /// Systems to install: a comma list of NAME or NAME@VERSION
        #[arg(long, value_delimiter = ',', default_value = default_system())]
        with: Vec<String>,
        /// Further Debian packages, as `packages` of a lab.yaml names them: a comma list
        #[arg(long, value_delimiter = ',')]
        packages: Vec<String>,
        /// Your own build to install in the image: a .deb file, or a folder to lay over its root; repeatable
        #[arg(
            long,
            env = "HARNESS_WITH_FILE",
            value_delimiter = ',',
            value_name = "DEB-OR-FOLDER"
        )]
        with_file: Vec<PathBuf>,
        /// Debian mirror to use instead of debootstrap's default
        #[arg(long, env = "HARNESS_MIRROR", value_name = "URL")]
        mirror: Option<String>,
        /// Also make the disk and the kernel that provider qemu boots
        #[arg(long)]
        bootable: bool,
    },
    /// List images
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Remove an image
    Remove {
        /// The name shown by "harness lab image list"
        name: String,
    },
}

/// For each value of `--with` that the default suite lacks, the suite to take instead.
fn default_suites() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let names = systems::SYSTEMS
        .all()
        .iter()
        .flat_map(|system| system.names());
    names.filter_map(|name| {
        let software = Software::named(name, systems::catalog()).ok()?;
        let lacking = software.packages_in(Suite::default()).is_none();
        lacking.then(|| ("with", name, software.default_suite().name()))
    })
}
