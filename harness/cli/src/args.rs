//! Command-line syntax. [`harness_engine::options`] validates the options of a run.

use std::path::PathBuf;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use harness_config::options::OptionOrigin;
use harness_core::format::Format;
use harness_engine::{
    failure::Failure,
    lab::Afterwards,
    options::{
        CHECK_MEMORY_MIB, declared, default_system,
        file::{ConfigFile, NO_FILE},
    },
    registry::Registry,
    request::RunRequest,
};
use harness_lab::patience::SCALE_MAX;
use harness_run::interpreter::CONCURRENCY_LIMIT;

use crate::args::flags::{RunOptions, SystemOptions, hide_foreign};

pub mod campaign;
mod checkers;
pub mod compare;
pub mod consent;
mod errors;
pub mod explain;
pub mod explore;
pub mod export;
pub mod flags;
mod headings;
pub mod issue;
mod lab;
mod list;
mod overview;
pub mod prune;
pub mod redact;
pub mod replay;
mod results;
mod run_help;
pub mod scenario;
pub mod serve;
mod shared;
pub mod shrink;
pub mod survey;
mod sweep;
pub mod system;
mod trace;

const CLIENTS_MAX: i64 = CONCURRENCY_LIMIT as i64;

pub use lab::{ImageCommand, LabArgs, LabCommand, LabFlags};
pub use list::ListArgs;
use results::ResultsFolder;
use shared::{ChangeFlags, SharedFlag};
pub use sweep::SweepArgs;
pub use trace::TraceArgs;

/// Test cluster membership of real systems under injected faults
#[derive(Parser, Debug)]
#[command(
    name = "harness",
    version,
    max_term_width = 110,
    after_help = "Exit codes: 0 valid, 1 invalid, 2 unknown, 3 faults are left on the nodes, 254 bad usage or configuration, \
                  255 the harness itself failed, 130 interrupted."
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
    /// Log more to stderr; -vv logs everything
    #[arg(short, long, global = true, action = clap::ArgAction::Count, display_order = 1000)]
    pub verbose: u8,
    /// When to use colour
    #[arg(long, global = true, value_enum, default_value_t = Colour::Auto, value_name = "WHEN", display_order = 1001)]
    pub color: Colour,
    /// Wait N times as long for the harness's own steps on a lab, such as a boot or a heal
    #[arg(
        long,
        global = true,
        env = "HARNESS_TIMEOUT_SCALE",
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=i64::from(SCALE_MAX)),
        value_name = "N",
        display_order = 1002
    )]
    pub timeout_scale: u32,
}

impl Cli {
    pub fn is_bisecting(&self) -> bool {
        match &self.command {
            Command::Run(args) => args.bisect,
            Command::Explore(args) => args.bisect,
            Command::Survey(args) => args.bisect,
            Command::Scenario(args) => {
                matches!(&args.command, scenario::ScenarioCommand::Run(run) if run.bisect)
            }
            _ => false,
        }
    }

    /// All commands and options as help shows them: under headings, and with each command's own texts.
    pub fn grouped() -> clap::Command {
        overview::grouped(Self::command())
            .mut_subcommand("run", run_help::grouped)
            .mut_subcommand("sweep", sweep::help)
            .mut_subcommand("trace", trace::help)
            .mut_subcommand("explore", explore::help)
            .mut_subcommand("survey", survey::help)
    }

    /// Parses the arguments of this process. A request for help is returned as an error.
    pub fn read() -> Result<Self, clap::Error> {
        // Only help and errors show the layout, which takes longer to make than a small history takes to check.
        Self::try_parse().or_else(|_| Self::read_with_layout())
    }

    fn read_with_layout() -> Result<Self, clap::Error> {
        let mut command = Self::grouped().mut_subcommands(hide_foreign);
        // clap cannot hide variables from the short help alone.
        let help = std::env::args_os().find(|word| word == "-h" || word == "--help");
        if help.is_some_and(|flag| flag == "-h") {
            command = command
                .mut_subcommand("run", run_help::shortened)
                .mut_arg("timeout_scale", |flag| flag.hide(true));
        }
        let matches = command
            .try_get_matches_from_mut(std::env::args_os())
            .map_err(|error| errors::clarify(error, &command))?;
        Self::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
    }
}

/// Refuses an added option with the name of a flag that a command has beside the options of a run.
pub fn require_free_flags(registry: &Registry) -> Result<(), Failure> {
    let new = registry
        .options()
        .filter(|own| declared::all().all(|known| known.name != own.name));
    for option in new {
        let mut all = Cli::command();
        all.build();
        let with_options = ["run", "sweep", "trace", "points", "doctor", "explore"]
            .map(|name| all.find_subcommand(name));
        let mut flags = with_options
            .into_iter()
            .flatten()
            .flat_map(clap::Command::get_arguments);
        if flags.any(|flag| flag.get_long() == Some(option.name) || flag.get_id() == option.name) {
            return Err(Failure::usage(format!(
                "the option {:?} is a flag of the harness; give yours another name",
                option.name
            )));
        }
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Colour {
    /// On a terminal, unless `NO_COLOR` is set
    Auto,
    Always,
    Never,
}

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Form a cluster, run a workload under faults, and check the result
    Run(Box<RunArgs>),
    /// Check stored runs or history files
    Check(CheckArgs),
    /// Regenerate the report of a stored run
    Report(ReportArgs),
    /// List stored runs, newest first
    List(ListArgs),
    /// Print the results of a stored run
    Show(ShowArgs),
    /// List, show and run scenarios: known failures as files
    Scenario(Box<scenario::ScenarioArgs>),
    /// Run a stored run again, with its recorded faults
    Replay(Box<replay::ReplayArgs>),
    /// Reduce a failing run to a minimal scenario
    Shrink(Box<shrink::ShrinkArgs>),
    /// Run a matrix of configurations, and group the failures by signature
    Campaign(Box<campaign::CampaignArgs>),
    /// Try a fixed list of an operator's requests, as a quick test
    Survey(Box<survey::SurveyArgs>),
    /// Search for defects; it chooses the changes, faults and moments
    Explore(Box<explore::ExploreArgs>),
    /// Show what differs between two runs
    Compare(Box<compare::CompareArgs>),
    /// Pack a run into an archive for a bug report
    Export(Box<export::ExportArgs>),
    /// Print a log without the secrets of the stored runs
    Redact(Box<redact::RedactArgs>),
    /// Write the text of a bug report for a run
    Issue(Box<issue::IssueArgs>),
    /// Show all results in a browser, on loopback
    Serve(Box<serve::ServeArgs>),
    /// Remove old runs
    Prune(Box<prune::PruneArgs>),
    /// Explain an invariant, exit code, fault, anomaly or signature
    Explain(Box<explain::ExplainArgs>),
    /// Write and try the YAML file of your own system
    System(system::SystemArgs),
    /// Manage nodes and images
    Lab(LabArgs),
    /// List the faults and the syntax of --nemesis, or describe the named faults
    Faults(FaultsArgs),
    /// List crash points: the functions of the system's binary
    Points(PointsArgs),
    /// Trace the functions that one node or one change calls
    Trace(Box<TraceArgs>),
    /// Inject a fault at every crash point of one change
    Sweep(Box<SweepArgs>),
    /// Check the requirements of this machine and the lab, and suggest fixes
    Doctor(DoctorArgs),
    /// Benchmark the harness itself
    Bench(BenchArgs),
    /// Test the checkers on simulated histories with and without planted bugs
    Selftest(SelftestArgs),
    /// Write a synthetic history with known properties
    Generate(GenerateArgs),
    /// Convert histories between formats
    Convert(ConvertArgs),
    /// Print a completion script for a shell
    Completions(CompletionsArgs),
    /// Write the manual pages of all commands into a folder
    Manual(ManualArgs),
}

#[derive(Args, Debug)]
pub struct RunArgs {
    #[command(flatten)]
    pub options: RunOptions,
    /// Configuration file, or "none" [default: harness.yaml in the current folder, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Print the configuration and the fault plan, and exit
    #[arg(long)]
    pub dry_run: bool,
    /// Run N times, with consecutive seeds
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub repeat: u32,
    /// Which signatures give exit code 1 [default: any]
    #[arg(long, value_name = "WHICH")]
    pub fail_on: Option<campaign::FailOn>,
    /// File of known signatures, for --fail-on new [default: those that come with the harness]
    #[arg(long, value_name = "FILE", requires = "fail_on")]
    pub known: Option<PathBuf>,
    /// For `git bisect run`: exit with 125, which skips the commit, if --source does not build or the result is unknown
    #[arg(long)]
    pub bisect: bool,
    /// Take the lab down afterwards
    #[arg(long, conflicts_with = "leave_running")]
    pub down: bool,
    /// Leave the system running afterwards
    #[arg(long)]
    pub leave_running: bool,
    /// Print results as JSON
    #[arg(long)]
    pub json: bool,
}

impl RunArgs {
    pub fn request(&self) -> RunRequest {
        let mut request = RunRequest {
            config: match &self.config {
                None => ConfigFile::IfThere,
                Some(path) if path.as_os_str() == NO_FILE => ConfigFile::None,
                Some(path) => ConfigFile::Named(path.clone()),
            },
            afterwards: match (self.down, self.leave_running) {
                (true, _) => Afterwards::Down,
                (_, true) => Afterwards::Keep,
                _ => Afterwards::Reuse,
            },
            ..RunRequest::default()
        };
        let values = &self.options.0;
        for (name, origin) in values.origins() {
            request = request.with(name, values.get(name).cloned());
            if *origin == OptionOrigin::Variable {
                request.from_variables.insert(name.to_owned());
            }
        }
        request
    }
}

#[derive(Args, Debug)]
#[command(after_long_help = checkers::help())]
pub struct CheckArgs {
    /// Runs (folder, id or "latest") or history files; - reads a history from stdin
    #[arg(required = true, value_name = "RUN|FILE")]
    pub targets: Vec<String>,
    /// Run only this checker; required for history files
    #[arg(long, value_name = "NAME")]
    pub checker: Option<String>,
    /// Model to check against, for checkers that have several
    #[arg(long, value_name = "NAME")]
    pub model: Option<String>,
    /// Format of history files; guessed from the content if not given
    #[arg(long, value_parser = format, value_name = "FORMAT")]
    pub format: Option<Format>,
    /// Checker options as JSON, such as '{"total":80}' for bank. For linearizable, '{"initial":0}' sets the
    /// value before the first write, which is absent by default; multi-register takes '{"initial":{"x":0}}'
    #[arg(long, value_name = "JSON")]
    pub options: Option<String>,
    /// Timeout for each checker
    #[arg(long, value_name = "TIME", default_value = "120s")]
    pub timeout: String,
    /// Memory limit for the whole command, in MiB; a check that needs more is unknown
    #[arg(long, value_name = "MIB", default_value_t = CHECK_MEMORY_MIB, value_parser = clap::value_parser!(u64).range(1..))]
    pub memory: u64,
    /// Verify each witness independently against the history (slow); exit 255 if one is wrong
    #[arg(long)]
    pub verify: bool,
    /// Write an HTML report with diagrams of the witnesses (one history file only)
    #[arg(long, value_name = "PAGE")]
    pub report: Option<PathBuf>,
    /// Do not rewrite verdict.json and the reports
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print results as JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args, Debug)]
pub struct ReportArgs {
    /// A run: its folder, a unique part of its id, or latest
    #[arg(default_value = "latest")]
    pub run: String,
    /// Output file [default: report.html in the run's folder]
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Memory limit for the whole command, in MiB; a run that needs more gets no HTML report
    #[arg(long, value_name = "MIB", default_value_t = CHECK_MEMORY_MIB, value_parser = clap::value_parser!(u64).range(1..))]
    pub memory: u64,
    #[command(flatten)]
    pub results: ResultsFolder,
}

#[derive(Args, Debug)]
pub struct ShowArgs {
    /// A run: its folder, a unique part of its id, or latest
    #[arg(default_value = "latest")]
    pub run: String,
    #[command(flatten)]
    pub results: ResultsFolder,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args, Debug)]
pub struct FaultsArgs {
    /// Faults to describe in full
    #[arg(value_name = "FAULT")]
    pub only: Vec<String>,
    /// Show which faults this system supports: its name, or the path of its YAML file
    #[arg(of_run_with_env(), default_value = default_system())]
    pub system: String,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// Selects functions of a binary.
#[derive(Args, Debug)]
pub struct PointChoice {
    /// The system whose binary is inspected [default: dqlite]
    #[arg(long, env = "HARNESS_SYSTEM", value_name = "NAME")]
    pub system: Option<String>,
    /// Another program or library, by its path on the node
    #[arg(long, value_name = "PATH")]
    pub binary: Option<PathBuf>,
    /// Only functions whose names match, such as 'cluster\.|revert'
    #[arg(
        long = "match",
        default_value = "",
        hide_default_value = true,
        value_name = "REGEX"
    )]
    pub pattern: String,
    /// The node; the first one if not given
    #[arg(long, value_name = "NODE")]
    pub node: Option<String>,
    #[command(flatten)]
    pub system_options: SystemOptions,
}

#[derive(Args, Debug)]
pub struct PointsArgs {
    #[command(flatten)]
    pub choice: PointChoice,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args, Debug)]
pub struct DoctorArgs {
    /// A lab.yaml to check [default: the running lab, else the built-in one]
    #[arg(long, env = "HARNESS_LAB", value_name = "FILE")]
    pub lab: Option<PathBuf>,
    /// Check the built-in lab of this provider: lxc or qemu
    #[arg(long, env = "HARNESS_PROVIDER", value_name = "NAME")]
    pub provider: Option<String>,
    /// Check the requirements of this system: its name, or the path of its YAML file
    #[arg(of_run_with_env(), default_value = default_system())]
    pub system: String,
    #[command(flatten)]
    pub system_options: SystemOptions,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub results: ResultsFolder,
}

#[derive(Args, Debug)]
pub struct SelftestArgs {
    /// Number of bug-free histories of each kind
    #[arg(long, default_value_t = 1000, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub clean: u64,
    /// Number of histories for each planted bug
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub bugs: u64,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Args, Debug)]
pub struct BenchArgs {
    #[command(subcommand)]
    pub command: BenchCommand,
}

#[derive(Subcommand, Debug)]
pub enum BenchCommand {
    /// Throughput of the interpreter with a no-op client
    Interpreter {
        /// Operations
        #[arg(long, default_value_t = 2_000_000, value_parser = clap::value_parser!(u64).range(1..))]
        operations: u64,
        /// Clients
        #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=CLIENTS_MAX))]
        concurrency: u32,
        /// Time limit in seconds
        #[arg(long, default_value_t = 60.0)]
        seconds: f64,
        /// Drive this client program, a shell command, instead of clients in the harness
        #[arg(long, value_name = "COMMAND")]
        client: Option<String>,
        /// Where to write the history; a temporary folder if not given
        #[arg(long, value_name = "DIR")]
        folder: Option<PathBuf>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Time and memory needed to read and check large histories
    Checkers {
        /// Only this row; may be given several times
        #[arg(long, value_name = "NAME")]
        row: Vec<String>,
        /// Include rows that take minutes to generate
        #[arg(long)]
        large: bool,
        /// Cache the generated histories here [default: a temporary folder]
        #[arg(long, value_name = "DIR")]
        folder: Option<PathBuf>,
        /// Print JSON
        #[arg(long)]
        json: bool,
        /// Judge a row's histories in this process
        #[arg(long, hide = true, value_name = "DIR")]
        measure: Option<PathBuf>,
    },
    /// Skew of a signal sent to all nodes of the running lab, by the agents and by plain ssh
    Simultaneity {
        /// Rounds
        #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=10_000))]
        rounds: u32,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Time and size of a report for a synthetic history
    Report {
        /// Operations
        #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
        operations: u64,
        /// Where to keep the report; thrown away if not given
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Args, Debug)]
pub struct GenerateArgs {
    /// Workload to simulate: register, cas-register, key-value, set, bank, list-append or rw-register
    #[arg(long, default_value = "register", value_name = "NAME")]
    pub workload: String,
    /// Operations
    #[arg(long, default_value_t = 1000, value_name = "N")]
    pub operations: u64,
    /// Concurrent processes
    #[arg(long, default_value_t = 10, value_name = "N")]
    pub processes: u64,
    /// Keys, or accounts; for list-append, keys in use at once
    #[arg(long, default_value_t = 10, value_name = "N")]
    pub keys: u64,
    /// The seed
    #[arg(long, default_value = "1")]
    pub seed: String,
    /// Fraction of operations (or of micro-operations in transactions) that are reads, 0 to 1
    #[arg(long, default_value_t = 0.5, value_name = "SHARE")]
    pub reads: f64,
    /// Number of distinct values written; 0 makes every write unique
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub values: u64,
    /// Fraction of operations that are indeterminate
    #[arg(long, default_value_t = 0.01, value_name = "SHARE")]
    pub info: f64,
    /// Fraction of operations that fail
    #[arg(long, default_value_t = 0.01, value_name = "SHARE")]
    pub fail: f64,
    /// Appends to a list before its key is retired
    #[arg(long, default_value_t = 32, value_name = "N")]
    pub appends_per_key: u64,
    /// Minimum micro-operations per transaction
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub transaction_min: u64,
    /// Maximum micro-operations per transaction
    #[arg(long, default_value_t = 4, value_name = "N")]
    pub transaction_max: u64,
    /// Nodes that processes are assigned to round-robin; 0 omits node names
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub nodes: u64,
    /// Anomaly to plant once: stale-read, lost-write, lost-element, duplicate-element, broken-total,
    /// lost-append or old-snapshot
    #[arg(long, value_name = "NAME")]
    pub plant: Option<String>,
    /// Output format: jsonl, edn or json; also plume for rw-register with --info 0
    #[arg(long, value_parser = format, default_value = "jsonl")]
    pub format: Format,
    /// Where to write; standard output if not given
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct ConvertArgs {
    /// The history to read; - for standard input
    pub input: PathBuf,
    /// Where to write; standard output if not given
    pub output: Option<PathBuf>,
    /// Format of the input; guessed if not given
    #[arg(long, value_parser = format, value_name = "FORMAT")]
    pub from: Option<Format>,
    /// Format of the output; guessed from its name, else JSON lines
    #[arg(long, value_parser = format, value_name = "FORMAT")]
    pub to: Option<Format>,
}

#[derive(Args, Debug)]
pub struct CompletionsArgs {
    /// The shell
    #[arg(value_enum)]
    pub shell: clap_complete::Shell,
    /// Used by the scripts: print candidates for the last word of this command line; exit 2 if files or flags
    /// may also fit
    #[arg(long, value_name = "TEXT")]
    pub line: Option<String>,
}

#[derive(Args, Debug)]
pub struct ManualArgs {
    /// Output folder; must exist
    pub folder: PathBuf,
    /// Write the reference of the manual as Markdown: commands, exit codes, faults, checkers, terms and files
    #[arg(long)]
    pub markdown: bool,
}

fn format(text: &str) -> Result<Format, String> {
    Format::from_name(text).ok_or_else(|| {
        let names: Vec<&str> = Format::ALL.iter().map(|(_, name)| *name).collect();
        format!("there are {}", names.join(", "))
    })
}
