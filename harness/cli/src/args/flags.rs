//! Declared options as flags, variables and `--help`.
//!
//! The flags of all systems and workloads are parsed, so that a flag of another system gets a specific
//! error. Help shows only those of the chosen system and workload.

use clap::{
    Arg, ArgMatches, Args, Command, FromArgMatches,
    builder::{BoolishValueParser, NonEmptyStringValueParser, StringValueParser, TypedValueParser},
    error::ErrorKind,
    parser::ValueSource,
};
use harness_config::options::{OptionOrigin, OptionSpec, Type, Values, unquoted, variable};
use harness_engine::{
    failure::Failure,
    options::{ChosenSystem, declared},
    request::RunRequest,
};
use harness_workloads::{systems, workload};
use serde_json::Value;

const OF_SYSTEM: &str = "Options of the system";
const OF_WORKLOAD: &str = "Options of the workload";

/// Values from flags and variables: the systems' options and, if `RUN` is set, all other run options.
#[derive(Clone, Debug, Default)]
pub struct Flags<const RUN: bool>(pub Values);

pub type RunOptions = Flags<true>;
pub type SystemOptions = Flags<false>;

impl SystemOptions {
    pub fn configure(&self, system: &str) -> Result<ChosenSystem, Failure> {
        ChosenSystem::new(system, &self.0)
    }

    /// Adds the options that `system` has, and refuses those of other systems.
    pub fn add_to(&self, mut request: RunRequest, system: &str) -> Result<RunRequest, Failure> {
        for option in self.configure(system)?.descriptor.options {
            request = request.with_given(option.name, self.0.get(option.name).cloned());
        }
        Ok(request)
    }
}

impl<const RUN: bool> Flags<RUN> {
    /// Each option with its heading in `--help`.
    fn options() -> impl Iterator<Item = (&'static OptionSpec, Option<&'static str>)> {
        let common = declared::COMMON.iter().map(|option| (option, None));
        let of_workloads = declared::of_workloads().map(|(_, option)| (option, Some(OF_WORKLOAD)));
        let of_systems = declared::of_systems().map(|(_, option)| (option, Some(OF_SYSTEM)));
        common.chain(of_workloads).filter(|_| RUN).chain(of_systems)
    }
}

impl<const RUN: bool> Args for Flags<RUN> {
    fn augment_args(mut command: Command) -> Command {
        for (option, heading) in Self::options() {
            if command
                .get_arguments()
                .all(|known| known.get_id() != option.name)
            {
                command = command.arg(flag(option).help_heading(heading));
            }
        }
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<const RUN: bool> FromArgMatches for Flags<RUN> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut values = Values::default();
        for (option, _) in Self::options() {
            let origin = match matches.value_source(option.name) {
                Some(ValueSource::EnvVariable) => OptionOrigin::Variable,
                _ => OptionOrigin::Flag,
            };
            // A command's own flag of the same name has another type, and is not the system's.
            if let Ok(Some(given)) = matches.try_get_many::<Value>(option.name) {
                let given = Vec::from_iter(given.cloned());
                // After a comma, it would pass for the rest of the value before it.
                let bare = given
                    .iter()
                    .skip(1)
                    .find(|next| !unquoted(next).contains('='));
                if let Some(bare) = bare.filter(|_| option.name == "set") {
                    let message = format!("set: {bare} has no value; write NAME=VALUE\n");
                    return Err(clap::Error::raw(ErrorKind::InvalidValue, message));
                }
                let join = |list, next| format!("{},{}", unquoted(&list), unquoted(&next)).into();
                values.add(option.name, given.into_iter().reduce(join), origin);
            }
        }
        Ok(Self(values))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

fn flag(option: &OptionSpec) -> Arg {
    // clap takes static names only.
    let variable: &str = variable(option.name).leak();
    let flag = Arg::new(option.name)
        .long(option.name)
        .env(variable)
        .help(help(option))
        .value_name(placeholder(option))
        .allow_negative_numbers(true);
    let text = StringValueParser::new().map(Value::from);
    let path = NonEmptyStringValueParser::new().map(Value::from);
    let count = |text: &str| text.parse::<usize>().map(Value::from);
    let number = |text: &str| text.parse::<f64>().map(Value::from);
    match option.value {
        Type::Text(_) => flag.value_parser(text),
        Type::List => flag.value_parser(text).action(clap::ArgAction::Append),
        Type::Count(_) => flag.value_parser(count),
        Type::Number(_) => flag.value_parser(number),
        Type::Path(_) => flag.value_parser(path).value_hint(clap::ValueHint::AnyPath),
        Type::Paths(_) => flag
            .value_parser(path)
            .action(clap::ArgAction::Append)
            .value_hint(clap::ValueHint::AnyPath),
        Type::File => flag
            .value_parser(path)
            .value_hint(clap::ValueHint::FilePath),
        Type::Switch => flag
            .num_args(0..=1)
            .default_missing_value("true")
            .value_parser(BoolishValueParser::new().map(Value::from)),
    }
}

pub fn placeholder(option: &OptionSpec) -> &'static str {
    match option.value {
        Type::Text(name)
        | Type::Count(name)
        | Type::Number(name)
        | Type::Path(name)
        | Type::Paths(name) => name,
        Type::List => "LIST",
        Type::File => "FILE",
        Type::Switch => "BOOL",
    }
}

/// Whether a flag is an option of some system or workload.
pub fn belongs_to_choice(flag: &Arg) -> bool {
    matches!(flag.get_help_heading(), Some(OF_SYSTEM | OF_WORKLOAD))
}

pub fn help(option: &OptionSpec) -> String {
    match option.default {
        Some(default) => format!("{} [default: {default}]", option.help),
        None => option.help.to_owned(),
    }
}

/// The systems and workloads, for the end of `harness run --help`.
pub fn choices_help() -> String {
    let mut text = "Systems (the first is the default):\n".to_owned();
    for system in systems::SYSTEMS.all() {
        text += &format!("  {:<14}{}\n", system.name, system.description);
        for version in system.names().skip(1) {
            text += &format!("    {version}\n");
        }
    }
    text += "\nWorkloads (the first is the default):\n";
    for workload in workload::WORKLOADS.all() {
        text += &format!("  {:<14}{}\n", workload.name, workload.description);
    }
    text + "\nProcedures, for --changes and --only:\n" + &procedures_help()
}

/// One line for each procedure.
pub fn procedures_help() -> String {
    let mut text = String::new();
    for procedure in harness_workloads::procedures::all() {
        text += &format!("  {:<20}{}\n", procedure.name, procedure.summary);
    }
    text
}

/// Hides the options of systems and workloads other than the chosen ones from a subcommand's help.
pub fn hide_foreign(command: Command) -> Command {
    // Under `harness system`, the system is always one from a file, and those have the same options.
    let from_file = || {
        systems::from_file::built_in()
            .next()
            .map(|it| it.name.to_owned())
    };
    let system = chosen(&command, "system")
        .or_else(|| from_file().filter(|_| command.get_name() == "check"))
        .and_then(|name| systems::given(&name).ok())
        .unwrap_or(systems::SYSTEMS.all()[0]);
    let workload = chosen(&command, "workload")
        .and_then(|name| workload::named(&name).ok())
        .or(system.offered_workloads().first().copied());
    let command = match command.get_name() {
        "system" => command.mut_subcommands(hide_foreign),
        _ => command,
    };
    command.mut_args(|flag| {
        let own = match flag.get_help_heading() {
            Some(OF_SYSTEM) => system.options,
            Some(OF_WORKLOAD) => workload.map_or(&[][..], |workload| workload.options),
            _ => return flag,
        };
        match own.iter().find(|option| flag.get_id() == option.name) {
            Some(option) => flag.help(help(option)),
            None => flag.hide(true),
        }
    })
}

/// Finds an option's value in the arguments, environment or default. clap cannot, as it stops at `--help`.
fn chosen(command: &Command, option: &str) -> Option<String> {
    let flag = command
        .get_arguments()
        .find(|flag| flag.get_id() == option)?;
    let long = format!("--{option}");
    let arguments: Vec<String> = std::env::args_os()
        .filter_map(|argument| argument.into_string().ok())
        .collect();
    let words = arguments
        .iter()
        .flat_map(|argument| argument.splitn(2, '='));
    let typed = words.skip_while(|word| *word != long).nth(1);
    typed
        .map(str::to_owned)
        .or_else(|| std::env::var(variable(option)).ok())
        .or_else(|| Some(flag.get_default_values().first()?.to_str()?.to_owned()))
}
