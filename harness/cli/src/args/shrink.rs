//! Arguments of `harness shrink`.

use super::replay::RecordedRunArgs;

#[derive(clap::Args, Debug)]
#[command(after_help = "The same command resumes an unfinished search.\n\
    Exit codes: 0 the search is finished, 2 the budget ended first or the failure did not come again.")]
pub struct ShrinkArgs {
    /// The failure to keep, as `harness show` prints it [default: the run's first]
    #[arg(long, value_name = "ID")]
    pub signature: Option<String>,
    /// Stop after this long, with the smallest run so far
    #[arg(long, value_name = "TIME", default_value = "30m")]
    pub budget: String,
    /// How sure to be, in percent, that each part of the result is needed
    #[arg(long, value_name = "PERCENT", default_value = "95", value_parser = percent)]
    pub confidence: f64,
    /// Reject a smaller run after this many misses, even below that confidence
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub max_tries: u16,
    /// Repeat the result at least this often, on newly formed clusters
    #[arg(long, value_name = "N", default_value_t = 2)]
    pub confirm: u16,
    /// Tries at once, each in a lab of its own [default: 2, if the machine and the lab allow it]
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Form a new cluster for every try instead of restoring a saved one
    #[arg(long)]
    pub fresh: bool,
    /// Ignore the tries of an earlier search of this run
    #[arg(long)]
    pub restart: bool,
    #[command(flatten)]
    pub recorded: RecordedRunArgs,
}

fn percent(text: &str) -> Result<f64, &'static str> {
    let number = text.trim_end_matches('%').parse().ok();
    number
        .filter(|number| (50.0..100.0).contains(number))
        .ok_or("write a percentage of at least 50 and below 100, such as 95")
}
