//! Arguments of `harness lab`.

use std::path::PathBuf;

use clap::{
    Args, Subcommand, ValueHint,
    builder::{NonEmptyStringValueParser, TypedValueParser},
};
use harness_engine::{
    builds::BuildPaths,
    checkout::{Checkout, CheckoutBuilder},
    failure::{ClassifiedFailure, Failure},
    lab::LabChoice,
    options::default_system,
    request::RunRequest,
};

use super::SharedFlag;

const SOURCE_OF_IMAGE: &str =
    "A checkout to build in a container and to install in the image, with its uncommitted changes";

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
    #[arg(of_run_with_env(), value_parser = build_paths(), value_hint = ValueHint::AnyPath)]
    pub with_file: Vec<BuildPaths>,
    #[arg(of_run_with_env())]
    pub source: Option<String>,
}

fn build_paths() -> impl TypedValueParser<Value = BuildPaths> {
    NonEmptyStringValueParser::new().map(|text| BuildPaths::parse(&text))
}

impl LabFlags {
    /// The paths of every `--with-file`.
    pub fn builds(&self) -> BuildPaths {
        self.with_file.iter().cloned().flatten().collect()
    }

    /// A run of this system on this lab.
    pub fn request(&self, system: &str) -> RunRequest {
        RunRequest::default()
            .with("system", system)
            .with_given("lab", self.lab.as_ref().map(|file| file.to_string_lossy()))
            .with_given("provider", self.provider.clone())
            .with_given("nodes", self.nodes.map(|count| count.to_string()))
            .with_given("suite", self.suite.clone())
            .with_builds(&self.builds())
            .with_given("source", self.source.clone())
    }

    /// Replaces `--source` by its build, except in a dry run. Returns the version of the system that goes with it.
    pub fn build_source(&mut self, system: &str, is_dry: bool) -> Result<String, Failure> {
        if self.source.is_none() {
            return Ok(system.to_owned());
        }
        let Some(checkout) = Checkout::resolve(&self.request(system))? else {
            return Ok(system.to_owned());
        };
        self.suite = checkout.suite().map(str::to_owned);
        if !is_dry {
            let built = CheckoutBuilder::default()
                .build(&checkout)
                .map_err(ClassifiedFailure::into_failure)?;
            if let Some(suite) = built.suite {
                self.suite = Some(suite.name().to_owned());
            }
            self.with_file = vec![built.builds];
        }
        Ok(checkout.system().to_owned())
    }
}

impl From<LabFlags> for LabChoice {
    fn from(flags: LabFlags) -> Self {
        Self {
            with_file: flags.builds().into(),
            lab: flags.lab,
            provider: flags.provider,
            nodes: flags.nodes,
            suite: flags.suite,
            ignores_running: false,
        }
    }
}

#[derive(Subcommand, Debug)]
pub enum LabCommand {
    /// Manage the root file system images of nodes
    Image(ImageArgs),
    /// Bring the nodes up
    #[command(mut_arg("source", |flag| flag.help(SOURCE_OF_IMAGE)))]
    Up {
        #[command(flatten)]
        choice: LabFlags,
        /// Systems to install in the nodes' image: a comma list of NAME, NAME@VERSION or FILE [default: dqlite]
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
        ///
        /// [default: bookworm]
        #[arg(long, env = "HARNESS_SUITE")]
        suite: Option<String>,
        /// Systems to install: a comma list of NAME, NAME@VERSION or FILE
        #[arg(long, value_delimiter = ',', default_value = default_system())]
        with: Vec<String>,
        /// Further Debian packages, as `packages` of a lab.yaml names them: a comma list
        #[arg(long, value_delimiter = ',')]
        packages: Vec<String>,
        /// Your own build to install in the image: a .deb file, or a folder to lay over its root; repeatable
        #[arg(
            long,
            env = "HARNESS_WITH_FILE",
            value_parser = build_paths(),
            value_hint = ValueHint::AnyPath,
            value_name = "DEB-OR-FOLDER"
        )]
        with_file: Vec<BuildPaths>,
        #[arg(of_run_with_env(), help = SOURCE_OF_IMAGE)]
        source: Option<String>,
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
