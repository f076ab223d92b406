//! A user who collects the commands that the harness prints, and types them into a shell in another folder.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use super::extract::{self, PrintedCommand};
use crate::support::{Folder, expect_code, stderr, stdout};

/// These need no lab, so they are typed as they are.
const READING: [&str; 11] = [
    "convert",
    "system schema",
    "check",
    "show",
    "list",
    "report",
    "issue",
    "export",
    "compare",
    "explain",
    "campaign report",
];
const WITH_DRY_RUN: [&str; 10] = [
    "campaign",
    "prune",
    "scenario matrix",
    "run",
    "replay",
    "scenario run",
    "survey",
    "explore",
    "sweep",
    "system check",
];

pub struct Desk {
    top: Folder,
    commands: BTreeSet<PrintedCommand>,
}

impl Desk {
    /// Has the empty folders `project` and `elsewhere`.
    pub fn new() -> Self {
        let desk = Self {
            top: Folder::new(),
            commands: BTreeSet::new(),
        };
        for name in ["project", "elsewhere"] {
            fs::create_dir(desk.path(name)).unwrap();
        }
        desk
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.top.path().join(name)
    }

    /// Runs a script in which `harness` is the binary under test.
    pub fn shell(&self, folder: &str, script: &str) -> Output {
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("harness() {{ \"$0\" \"$@\"; }}\n{script}")]);
        shell.arg(env!("CARGO_BIN_EXE_harness"));
        shell.current_dir(self.path(folder)).stdin(Stdio::null());
        shell.env_remove("HARNESS_RESULTS").output().unwrap()
    }

    /// Runs a script in `project`, and collects the commands in its output.
    #[track_caller]
    pub fn collect(&mut self, script: &str, code: i32) -> String {
        let output = self.shell("project", script);
        expect_code(&output, code);
        let text = stdout(&output) + &stderr(&output);
        self.commands.extend(extract::in_text(&text));
        text
    }

    pub fn add(&mut self, commands: impl IntoIterator<Item = PrintedCommand>) {
        self.commands.extend(commands);
    }

    /// Collects the commands of the pages and summaries in a folder, and returns how many files had one.
    pub fn collect_files(&mut self, folder: &Path) -> usize {
        let mut count = 0;
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let commands = match path.extension().and_then(|it| it.to_str()) {
                Some("html") => extract::in_page(&fs::read_to_string(&path).unwrap()),
                Some("md") => extract::in_text(&fs::read_to_string(&path).unwrap()),
                _ => continue,
            };
            count += usize::from(!commands.is_empty());
            self.commands.extend(commands);
        }
        count
    }

    /// Types each collected command in `folder`, and fails if one is refused or if none has a name of `expected`.
    /// Returns the output of the dry runs.
    #[track_caller]
    pub fn type_all(&mut self, folder: &str, expected: &[&str]) -> Vec<String> {
        let commands = std::mem::take(&mut self.commands);
        for name in expected {
            let is_it = |command: &PrintedCommand| command.name == *name && command.is_complete;
            assert!(commands.iter().any(is_it), "no {name} in {commands:#?}");
        }
        let (mut refused, mut dry_runs) = (Vec::new(), Vec::new());
        for command in commands {
            let script = without_lab(&command);
            let output = self.shell(folder, &script);
            if !matches!(output.status.code(), Some(0..=2)) {
                refused.push(format!("{}\n{}", command.line(), stderr(&output)));
            } else if script.ends_with(" --dry-run") {
                dry_runs.push(stdout(&output));
            }
        }
        assert!(refused.is_empty(), "refused:\n{}", refused.join("\n"));
        dry_runs
    }

    /// Exports a run, unpacks the archive, and types there the commands of its files and of the run's bug report.
    #[track_caller]
    pub fn type_shared(&mut self, run: &Path) -> Vec<String> {
        let run = run.display();
        self.collect(&format!("harness issue '{run}'"), 0);
        let export = format!("harness export '{run}' --output ../run.tar.gz");
        self.collect(&export, 0);
        let unpack = "rm -rf received; mkdir received; tar -xf run.tar.gz -C received; ls received";
        let name = stdout(&self.shell("", unpack));
        let copy = self.path("received").join(name.trim());
        assert_eq!(self.collect_files(&copy), 3, "README, summary and page");
        self.type_all("received", &["run", "check", "replay"])
    }
}

/// As much of the command as runs without a lab. Its last resort is `--help`, which still refuses an unknown flag.
fn without_lab(command: &PrintedCommand) -> String {
    let (name, arguments) = (command.name.as_str(), command.arguments.join(" "));
    let before_dashes = arguments.split(" -- ").next().unwrap_or_default();
    let flags_only = format!("harness {name} {before_dashes} --help");
    if !command.is_complete || arguments.contains("--resume") {
        flags_only
    } else if READING.contains(&name) || arguments.contains("--dry-run") {
        command.line()
    } else if WITH_DRY_RUN.contains(&name) {
        match command.line().split_once(" -- ") {
            Some((own, of_run)) => format!("{own} --dry-run -- {of_run}"),
            None => format!("{} --dry-run", command.line()),
        }
    } else if name == "shrink" {
        // It has no dry run, and opens its run as `replay` does.
        format!("{flags_only} >/dev/null\nharness replay {arguments} --dry-run")
    } else {
        flags_only
    }
}
