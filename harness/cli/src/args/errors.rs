//! Improves clap's errors for malformed numbers, misspelt commands, and options that only `run` has.

use std::{
    error::Error as _,
    num::{IntErrorKind, ParseFloatError, ParseIntError},
};

use clap::{
    Command, Error,
    error::{ContextKind, ContextValue, ErrorKind},
};
use harness_core::suggest::nearest;

pub fn clarify(mut error: Error, root: &Command) -> Error {
    if let Some(name) = intended_command(&error, root) {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::String(name));
    }
    let clearer = number_error(&error, root).or_else(|| option_of_run_error(&error, root));
    clearer.unwrap_or(error)
}

/// Says what to use in place of an option of `run` that has no meaning for a sweep or an exploration.
fn option_of_run_error(error: &Error, root: &Command) -> Option<Error> {
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let mut words = std::env::args_os().skip(1);
    let command = words.find_map(|word| root.find_subcommand(word))?;
    let reason = match (command.get_name(), flag.as_str()) {
        ("sweep" | "trace", "--changes") => "it makes one change; name that with --only",
        ("explore", "--changes") => {
            "it tries every change that the system offers; limit it to one with --only"
        }
        ("sweep" | "trace", "--workload" | "--time-limit") => {
            "it has no load, only the change of --only; leave it out"
        }
        ("explore", "--workload") => {
            "it takes each of the system's workloads in turn; leave it out"
        }
        ("explore", "--time-limit") => "it makes many short runs; limit them all with --budget",
        ("explore", "--interval") => "it draws the duration of each fault; leave it out",
        _ => return None,
    };
    let message = format!(
        "{flag} is an option of run, and not of {}: {reason}\n",
        command.get_name()
    );
    Some(Error::raw(error.kind(), message).with_cmd(root))
}

/// clap's own similarity measure misses swapped letters in short names, such as `rnu`.
fn intended_command(error: &Error, root: &Command) -> Option<String> {
    if error.kind() != ErrorKind::InvalidSubcommand {
        return None;
    }
    let typed = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let parent = std::env::args_os()
        .skip(1)
        .take_while(|word| *word != *typed)
        .fold(root, |parent, word| {
            parent.find_subcommand(word).unwrap_or(parent)
        });
    nearest(&typed, parent.get_subcommands().map(Command::get_name)).map(str::to_owned)
}

/// Replaces Rust's wording, such as "invalid float literal", with the expected form.
fn number_error(error: &Error, root: &Command) -> Option<Error> {
    let source = error.source()?;
    let problem = if source.is::<ParseFloatError>() {
        "expected a number without a unit, such as 100 or 0.5".to_owned()
    } else if let Some(integer) = source.downcast_ref::<ParseIntError>() {
        match integer.kind() {
            IntErrorKind::PosOverflow => "the number is too large".to_owned(),
            _ => "expected a whole number in digits only, such as 5".to_owned(),
        }
    } else {
        // clap reports a range only as text: "0 is not in 1..=10000".
        let text = source.to_string();
        let (min, max) = text.split_once(" is not in ")?.1.split_once("..")?;
        match max.strip_prefix('=') {
            Some(max) => format!("expected a number from {min} to {max}"),
            None => format!("expected at least {min}"),
        }
    };
    let flag = error.get(ContextKind::InvalidArg)?;
    let value = error.get(ContextKind::InvalidValue)?.to_string();
    let message = format!(
        "invalid value '{}' for '{flag}': {problem}\n",
        value.escape_debug()
    );
    let mut clearer = Error::raw(error.kind(), message).with_cmd(root);
    clearer.insert(ContextKind::InvalidArg, flag.clone());
    Some(clearer)
}
