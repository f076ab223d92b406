//! Flags that other commands share with `run`. The name and the placeholder come from the option's one declaration.

use std::path::Path;

use clap::{Arg, ArgGroup, Args, ValueHint};
use harness_config::options::{Values, variable};
use harness_engine::{
    builds::BuildPaths,
    campaign::absolute,
    failure::Failure,
    options::{declared, parse_time},
    request::RunRequest,
    sweep::SweepChoice,
};
use harness_workloads::{api, check, systems};

use super::flags;

/// For `#[arg(…)]`.
pub trait SharedFlag {
    /// The option of `run` that the field is named after. The field's comment is its help. Leave the comment out only
    /// where every word of the help of `run` is right for this command too.
    fn of_run(self) -> Self;
    /// The same, and it is also read from its variable.
    fn of_run_with_env(self) -> Self;
    /// A released flag, which only `--help` lists.
    fn older(self) -> Self;
}

impl SharedFlag for Arg {
    fn of_run(self) -> Self {
        let name = self.get_id().as_str().replace('_', "-");
        let option = declared::all().find(|option| option.name == name);
        let option = option.expect("the field is named after an option of run");
        let flag = self
            .long(option.name)
            .value_name(flags::placeholder(option));
        match flag.get_help() {
            Some(_) => flag,
            None => flag.help(option.help),
        }
    }

    fn of_run_with_env(self) -> Self {
        // clap takes static names only.
        let variable: &str = variable(self.get_id().as_str()).leak();
        self.of_run().env(variable)
    }

    fn older(self) -> Self {
        self.hide_short_help(true).help_heading("Older names")
    }
}

#[derive(Args, Debug, Default)]
pub struct ChecksFlag {
    #[arg(of_run_with_env(), num_args = 1, value_hint = ValueHint::DirPath)]
    checks: Vec<String>,
    #[arg(of_run_with_env(), value_hint = ValueHint::FilePath)]
    api_file: Option<String>,
}

impl ChecksFlag {
    const OPTION: &str = "checks";

    /// The value of the option, after the folder of this checkout. `None` if there is no folder.
    fn value(&self, checkout: Option<&str>) -> Option<String> {
        let own = checkout.map(|top| Path::new(top).join(check::FOLDER));
        let all = own
            .filter(|it| it.is_dir())
            .into_iter()
            .chain(BuildPaths::parse_all(&self.checks));
        let all = BuildPaths::from_iter(all.map(|folder| absolute(&folder)));
        (!all.is_empty()).then(|| all.to_string())
    }

    /// A request finds the checks of its checkout by itself.
    pub fn add_to(&self, request: RunRequest) -> RunRequest {
        request
            .with_given(Self::OPTION, self.value(None))
            .with_given(api::OPTION, self.api_file())
    }

    fn api_file(&self) -> Option<String> {
        Some(
            absolute(Path::new(self.api_file.as_ref()?))
                .display()
                .to_string(),
        )
    }

    /// For a command that makes no request from its flags.
    pub fn add_to_values(&self, values: &mut Values, system: &str, checkout: Option<&str>) {
        let of_checkout = || {
            api::file_in_checkout(
                systems::given(system).ok()?,
                &absolute(Path::new(checkout?)),
            )
        };
        if let Some(file) = self
            .api_file()
            .or_else(|| Some(of_checkout()?.display().to_string()))
        {
            values.set(api::OPTION, file);
        }
        if let Some(folders) = self.value(checkout) {
            values.set(Self::OPTION, folders);
        }
    }
}

// The one change of `sweep` and `trace`. The variables of these options are set for runs, and are not read.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("change").args(["only", "op"]))]
pub struct ChangeFlags {
    /// The change: join, failed-join, remove, form (a cluster's first start), restart, a procedure such as recover, or a check.
    /// join:NODE takes the token from that member, and restart:NODE restarts that member
    #[arg(of_run())]
    only: Option<String>,
    /// How a failed-join fails, such as name-clash; an unknown word lists the system's ways [default: the first of those]
    #[arg(of_run(), requires = "change")]
    fail_by: Option<String>,
    /// The suite, version or own build that --only upgrade installs
    #[arg(of_run(), requires = "change", value_name = "RELEASE")]
    upgrade_to: Option<String>,
    /// Number of members before the change [default: 3; 4 for remove; 1 for form]
    #[arg(of_run(), requires = "change")]
    initial: Option<usize>,
    /// Deadline of the change [default: 45s]
    #[arg(of_run(), conflicts_with = "op_timeout")]
    change_timeout: Option<String>,
    #[command(flatten)]
    pub checks: ChecksFlag,
    /// Now --only
    #[arg(long, older(), value_name = "CHANGE")]
    pub op: Option<String>,
    /// Now --initial
    #[arg(
        long,
        older(),
        requires = "change",
        conflicts_with = "initial",
        value_name = "N"
    )]
    members: Option<usize>,
    /// Now --change-timeout
    #[arg(long, older(), value_name = "TIME", default_value = "45s")]
    op_timeout: String,
}

impl ChangeFlags {
    pub fn name(&self) -> Option<&str> {
        match self.only.as_deref() {
            Some("join") if self.fail_by.is_some() => Some("failed-join"),
            only => only.or(self.op.as_deref()),
        }
    }

    pub fn choice(&self) -> SweepChoice<'_> {
        SweepChoice {
            op: self.name().unwrap_or_default(),
            fail_by: self.fail_by.as_deref(),
            upgrade_to: self.upgrade_to.as_deref(),
            members: self.initial.or(self.members),
            ..SweepChoice::default()
        }
    }

    pub fn timeout(&self) -> Result<std::time::Duration, Failure> {
        match &self.change_timeout {
            Some(text) => parse_time("change-timeout", text),
            None => parse_time("op-timeout", &self.op_timeout),
        }
    }
}
