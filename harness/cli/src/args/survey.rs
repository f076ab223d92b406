//! Arguments of `harness survey`. A survey is an exploration that makes no other runs, so they become those of
//! `harness explore`.

use clap::{Args, Command, builder::RangedU64ValueParser};
use harness_core::seed::Seed;
use harness_engine::{options::default_system, pool::MAX_JOBS};

use super::{
    LabFlags, SharedFlag,
    campaign::CampaignOutput,
    consent::ConsentArgs,
    explore::{ExploreArgs, KindChoice, StrategyChoice},
    flags::SystemOptions,
    headings::{Heading, with_headings, with_texts},
    shared::ChecksFlag,
};

const ABOUT: &str = "\
Try all checks, the built-in ones and your own, as a quick test

The built-in checks make an operator's requests on clusters of one to five members, through the leader and through a follower: with all \
members up, with one down, and after all were restarted. It lists how each situation ended, and writes each failure as \
a scenario. A search begins with the same survey.";

const HEADINGS: [Heading; 5] = [
    (
        "What to try",
        &[
            "system",
            "checks",
            "api_file",
            "only",
            "change_timeout",
            "budget",
            "stop_at_first",
            "seed",
        ],
    ),
    (
        "Testing a change",
        &["source", "base", "base_image", "bisect"],
    ),
    (
        "Labs",
        &["jobs", "nodes", "lab", "provider", "suite", "with_file"],
    ),
    ("Checking", &["known", "fail_on", "history"]),
    ("Output", &["dry_run", "json", "annotations", "results"]),
];

const TEXTS: [(&str, &str); 6] = [
    (
        "nodes",
        "Number of nodes in each built-in lab; situations that need more are left out [default: 5 to 7, as needed]",
    ),
    (
        "lab",
        "A lab.yaml that each of the labs is made from [default: the built-in containers]",
    ),
    (
        "known",
        "File of known signatures, which are not replayed [default: those that come with the harness]",
    ),
    (
        "fail_on",
        "Which signatures give exit code 1 [default: any]",
    ),
    (
        "history",
        "Signatures of earlier surveys and campaigns; this one's are added [default: campaigns/history.json in the results]",
    ),
    ("results", "Folder in whose campaigns/ the survey is stored"),
];

const EXAMPLES: &str = "\
Examples:
  harness survey --system microcluster
  harness survey --system microcluster --source . --base main
  harness survey --system microcluster --only tour-tokens
  harness survey --system ./mydb.yaml --dry-run

To go on with a survey that was interrupted: harness explore --resume latest";

/// Lays out the help of `survey`.
pub fn help(survey: Command) -> Command {
    with_headings(with_texts(survey, &TEXTS), &HEADINGS).long_about(ABOUT)
}

#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct SurveyArgs {
    #[arg(of_run_with_env(), default_value = default_system())]
    pub system: String,
    /// Try only these checks, separated by commas, or this one situation
    #[arg(of_run(), value_name = "CHECKS")]
    pub only: Option<String>,
    /// Deadline of each join, remove and procedure [default: 75s; 60s on virtual machines]
    #[arg(of_run())]
    pub change_timeout: Option<String>,
    /// The longest that the survey may take; what is left by then is listed as not reached [default: 30m]
    #[arg(long, value_name = "TIME")]
    pub budget: Option<String>,
    /// End at the first new failure
    #[arg(long)]
    pub stop_at_first: bool,
    /// Random seed of the clients, such as 7 or 0x5eed42 [default: random]
    #[arg(of_run())]
    pub seed: Option<Seed>,
    /// Compare with this commit of --source; only a failure or an outcome that the change introduced gives exit code 1
    #[arg(long, value_name = "REF")]
    pub base: Option<String>,
    /// Compare with this image in place of a commit; the change is the image of --image or of the system's file
    #[arg(long, value_name = "IMAGE", conflicts_with = "base")]
    pub base_image: Option<String>,
    /// For `git bisect run`: exit with 125, which skips the commit, if --source does not build or the result is unknown
    #[arg(long)]
    pub bisect: bool,
    /// Runs at once, each in its own lab [default: as in harness explore]
    #[arg(long, short, value_name = "N", value_parser = RangedU64ValueParser::<usize>::new().range(1..=MAX_JOBS as u64))]
    pub jobs: Option<usize>,
    /// Print the options and the situations, and exit
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub checks: ChecksFlag,
    #[command(flatten)]
    pub choice: LabFlags,
    #[command(flatten)]
    pub output: CampaignOutput,
    #[command(flatten)]
    pub system_options: SystemOptions,
}

impl SurveyArgs {
    pub fn into_exploration(self) -> ExploreArgs {
        ExploreArgs {
            kinds: vec![KindChoice::Survey],
            system: self.system,
            change_timeout: self.change_timeout,
            budget: self.budget,
            stop_at_first: self.stop_at_first,
            seed: self.seed,
            base: self.base,
            base_image: self.base_image,
            bisect: self.bisect,
            jobs: self.jobs,
            dry_run: self.dry_run,
            choice: self.choice,
            output: self.output,
            system_options: self.system_options,
            workload: None,
            rate: None,
            resume: None,
            overtime: None,
            strategy: StrategyChoice::Guided,
            nemesis: Vec::new(),
            faults: Vec::new(),
            only: self.only,
            checks: self.checks,
            fail_by: None,
            upgrade_to: None,
            model: None,
            checker_options: None,
            kept: None,
            no_shrink: false,
            max_episodes: None,
            shard: None,
            consent: ConsentArgs::default(),
        }
    }
}
