//! Warnings about unknown `HARNESS_*` variables and misnamed `harness.yaml` files.

use std::{cell::LazyCell, collections::BTreeSet, path::Path};

use clap::{
    Command, CommandFactory,
    error::{ContextKind, ContextValue},
};
use harness_config::options::variable;
use harness_core::suggest::nearest;
use harness_engine::options::file::CONFIG_FILE;

use crate::args::Cli;

const PREFIX: &str = "HARNESS_";
/// Variables of the binary, tests and scripts that do not belong to an option.
const OTHERS: [&str; 18] = [
    "HARNESS_ACCELERATOR",
    "HARNESS_CONFORMANCE",
    "HARNESS_CORPORA",
    "HARNESS_DATA",
    "HARNESS_ELEVATED",
    "HARNESS_FILES",
    "HARNESS_GIT_COMMIT",
    "HARNESS_IMAGES",
    "HARNESS_LOG",
    "HARNESS_OUTPUT_PIPE",
    "HARNESS_OWNER",
    "HARNESS_PACKAGES",
    "HARNESS_PROCESS",
    "HARNESS_RELEASE",
    "HARNESS_RUN",
    "HARNESS_SLOT",
    "HARNESS_STATE",
    "HARNESS_STRESS_ROUNDS",
];
/// Prefix of variables that tests set for their helper programs.
const TEST_PREFIX: &str = "HARNESS_TEST_";

/// Likely misspellings of the configuration file's name.
const MISNAMED_FILES: [&str; 9] = [
    "harness.yml",
    "Harness.yaml",
    "Harness.yml",
    ".harness.yaml",
    ".harness.yml",
    "harness.yaml.txt",
    "harness.yml.txt",
    "harness.json",
    "harness.toml",
];

/// One warning for each unknown variable.
pub fn unknown_variables() -> Vec<String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    unknown(names)
}

fn unknown(names: impl Iterator<Item = String>) -> Vec<String> {
    // Listing them builds the whole command line again, and most environments have none to look up.
    let known = LazyCell::new(known);
    let strange = |name: &String| {
        name.starts_with(PREFIX) && !name.starts_with(TEST_PREFIX) && !known.contains(name)
    };
    let mut strange: Vec<String> = names.filter(strange).collect();
    strange.sort_unstable();
    strange
        .into_iter()
        .map(
            |name| match nearest(&name, known.iter().map(String::as_str)) {
                Some(near) => format!("{name} is ignored: no such variable; did you mean {near}?"),
                None => format!("{name} is ignored: no such variable"),
            },
        )
        .collect()
}

/// The variable that supplied a rejected value. clap's message names only the flag.
pub fn variable_at_fault(error: &clap::Error) -> Option<String> {
    let Some(ContextValue::String(argument)) = error.get(ContextKind::InvalidArg) else {
        return None;
    };
    let flag = argument.split([' ', '=', '[']).next()?;
    let variable = variable(flag.strip_prefix("--")?);
    let typed = std::env::args().any(|argument| argument.split('=').next() == Some(flag));
    (!typed && std::env::var_os(&variable).is_some()).then_some(variable)
}

/// All variables that the harness reads.
fn known() -> BTreeSet<String> {
    let mut known: BTreeSet<String> = OTHERS.map(ToOwned::to_owned).into();
    add(&Cli::command(), &mut known);
    known
}

fn add(command: &Command, known: &mut BTreeSet<String>) {
    let variables = command
        .get_arguments()
        .filter_map(|argument| argument.get_env());
    known.extend(variables.map(|name| name.to_string_lossy().into_owned()));
    for command in command.get_subcommands() {
        add(command, known);
    }
}

/// One warning for each file in `folder` that looks like a misnamed configuration file.
pub fn misnamed_files(folder: &Path) -> Vec<String> {
    let there: BTreeSet<_> = std::fs::read_dir(folder)
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .collect();
    let instead = if there.contains(CONFIG_FILE) {
        format!("{CONFIG_FILE} is")
    } else {
        format!("rename it to {CONFIG_FILE}, or name it with --config")
    };
    let ignored = MISNAMED_FILES.iter().filter(|name| there.contains(**name));
    ignored
        .map(|name| format!("{name} is not read; {instead}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warned(names: &[&str]) -> String {
        unknown(names.iter().map(|name| (*name).to_owned())).join("\n")
    }

    #[test]
    fn unknown_variables_get_a_suggestion() {
        assert_eq!(
            warned(&["HARNESS_WORKLOD", "PATH", "HARNESS_STATE", "HARNESS_TEST_X"]),
            "HARNESS_WORKLOD is ignored: no such variable; did you mean HARNESS_WORKLOAD?"
        );
        assert_eq!(
            warned(&["HARNESS_COLOUR_OF_TEA"]),
            "HARNESS_COLOUR_OF_TEA is ignored: no such variable"
        );
        for name in known() {
            assert_eq!(warned(&[&name]), "", "{name}");
        }
    }

    /// Scans code, tests, scripts and documents.
    #[test]
    fn every_variable_of_the_project_is_known() {
        let known = known();
        // Set for commands on nodes, and misspelt on purpose.
        let others = [
            "HARNESS_NODE",
            "HARNESS_ADDRESS",
            "HARNESS_DATA",
            "HARNESS_SYSTEM_LOGS",
            "HARNESS_THREAD",
            "HARNESS_ONE",
            "HARNESS_TWO",
            "HARNESS_DAEMON",
            "HARNESS_SUDO",
        ];
        let name = regex::Regex::new("HARNESS_[A-Z][A-Z_]*[A-Z]").unwrap();
        let mut open = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")];
        let mut found = 0;
        while let Some(path) = open.pop() {
            if path.is_dir() {
                let entries = std::fs::read_dir(&path).unwrap().flatten();
                open.extend(entries.map(|entry| entry.path()).filter(|path| {
                    let name = path.file_name().unwrap().to_string_lossy();
                    !["target", ".git", "results", "variables.rs"].contains(&&*name)
                }));
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            for name in name.find_iter(&text).map(|found| found.as_str()) {
                found += 1;
                let expected =
                    known.contains(name) || name.starts_with(TEST_PREFIX) || others.contains(&name);
                assert!(expected, "{name} in {} is not in OTHERS", path.display());
            }
        }
        assert!(found > known.len());
    }

    #[test]
    fn a_misnamed_file_gets_a_warning() {
        let folder = tempfile::tempdir().unwrap();
        let warnings = || misnamed_files(folder.path());
        assert!(warnings().is_empty());
        std::fs::write(folder.path().join("harness.yml"), "").unwrap();
        assert_eq!(
            warnings(),
            ["harness.yml is not read; rename it to harness.yaml, or name it with --config"]
        );
        std::fs::write(folder.path().join(CONFIG_FILE), "").unwrap();
        assert_eq!(warnings(), ["harness.yml is not read; harness.yaml is"]);
    }
}
