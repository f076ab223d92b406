//! Flags that other commands share with `run`. Name, placeholder and meaning come from the option's one declaration.

use clap::{Arg, ArgGroup, Args};
use harness_config::options::variable;
use harness_engine::{
    failure::Failure,
    options::{declared, parse_time},
    sweep::SweepChoice,
};

use super::flags;

/// For `#[arg(…)]`.
pub trait SharedFlag {
    /// The option of `run` that the field is named after. The field's comment follows the first clause of its help.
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
        let meaning = option
            .help
            .split([';', '['])
            .next()
            .unwrap_or_default()
            .trim_end();
        let help = match self.get_help().map(ToString::to_string) {
            None => option.help.to_owned(),
            Some(default) if default.starts_with('[') => format!("{meaning} {default}"),
            Some(detail) => format!("{meaning}. {detail}"),
        };
        self.long(option.name)
            .value_name(flags::placeholder(option))
            .help(help)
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

// The one change of `sweep` and `trace`. The variables of these options are set for runs, and are not read.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("change").args(["only", "op"]))]
pub struct ChangeFlags {
    /// One of join, remove, form (the first node's bootstrap, or the start of all fixed members), restart, failed-join, or a procedure such as upgrade or recover
    #[arg(of_run())]
    only: Option<String>,
    #[arg(of_run(), requires = "change")]
    fail_by: Option<String>,
    /// For --only upgrade
    #[arg(of_run(), requires = "change", value_name = "RELEASE")]
    upgrade_to: Option<String>,
    /// [default: 3; 4 for remove; 1 for form]
    #[arg(of_run(), requires = "change")]
    initial: Option<usize>,
    /// [default: 45s]
    #[arg(of_run(), conflicts_with = "op_timeout")]
    change_timeout: Option<String>,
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
