//! Compares the lines that would be reported as run with what `go build -cover` and gcov count on the same input.
//!
//! All lines of a small program count as changed. `trace.c` stands in for the probes, so that no root is needed.
//! `harness/manual/evidence.md` has the figures that these tests print.

use std::{collections::BTreeMap, process::Command};

use regex::Regex;
use tempfile::TempDir;

use super::*;

const PROGRAM: &str = "/program";

/// For lines that the other tool counts wholly as run or wholly as not run, which of the two.
type Reference = BTreeMap<u32, bool>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Answer {
    Ran,
    NeverRan,
    NotWatched,
    WithoutCode,
}

struct Sample {
    folder: TempDir,
    name: &'static str,
    text: &'static str,
}

impl Sample {
    fn new(name: &'static str, text: &'static str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [
            (name, text),
            ("go.mod", "module example.org/ledger\n\ngo 1.19\n"),
            ("tracer/trace.c", include_str!("accuracy/trace.c")),
        ] {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        Self { folder, name, text }
    }

    fn shell(&self, script: &str) -> String {
        let mut shell = Command::new("sh");
        let output = shell
            .args(["-ec", script])
            .current_dir(&self.folder)
            .output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// What the harness says of each line with code, after one run of the program.
    fn answers(&self) -> BTreeMap<u32, Answer> {
        let top = self.folder.path();
        let of_base = BTreeMap::from([(PathBuf::from("go.mod"), String::new())]);
        let mut of_change = of_base.clone();
        of_change.insert(self.name.into(), String::new());
        let binaries = [PROGRAM.to_owned()];
        let side = |digests| SideInputs {
            tree: SourceTree { top, digests },
            build: InstalledBuild {
                folder: top,
                binaries: &binaries,
            },
        };
        let (_, plan) = compare(side(&of_base), side(&of_change));
        let mut offsets = BTreeMap::new();
        for line in &plan.lines {
            let sites = line.on_change.iter().flat_map(|program| &program.sites);
            let of_line = BTreeSet::from_iter(sites.map(|site| site.offset.to_string()));
            offsets.insert(line.place.line, of_line);
        }
        let all = Vec::from_iter(offsets.values().flatten().map(String::as_str));
        fs::write(top.join("sites"), all.join("\n")).unwrap();
        let hits = self.shell("cc tracer/trace.c -o trace; ./trace sites ./program");
        let answer = |sites: &BTreeSet<String>| match hits.lines().any(|hit| sites.contains(hit)) {
            true => Answer::Ran,
            false if sites.is_empty() => Answer::NotWatched,
            false => Answer::NeverRan,
        };
        offsets
            .iter()
            .map(|(line, sites)| (*line, answer(sites)))
            .collect()
    }

    /// Prints how often each answer came for lines that ran and for the others, and returns the lines with wrong ones.
    fn errors(&self, reference: &Reference) -> Errors {
        let answers = self.answers();
        let mut lines: BTreeMap<(bool, Answer), Vec<u32>> = BTreeMap::new();
        for (line, has_run) in reference {
            let answer = answers.get(line).copied().unwrap_or(Answer::WithoutCode);
            lines.entry((*has_run, answer)).or_default().push(*line);
        }
        for ((has_run, answer), of_answer) in &lines {
            println!(
                "{}: has run {has_run}, {answer:?}: {}",
                self.name,
                of_answer.len()
            );
        }
        let of = |key| lines.get(&key).cloned().unwrap_or_default();
        let right = of((true, Answer::Ran)).len() + of((false, Answer::NeverRan)).len();
        Errors {
            wrongly_ran: of((false, Answer::Ran)),
            right_percent: 100 * right / reference.len(),
        }
    }
}

#[derive(Debug)]
struct Errors {
    wrongly_ran: Vec<u32>,
    right_percent: usize,
}

/// Reads a profile of Go, whose blocks are written as `FILE:LINE.COLUMN,LINE.COLUMN STATEMENTS COUNT`.
fn of_go_profile(profile: &str, source: &str) -> Reference {
    let block = Regex::new(r":(\d+)\.(\d+),(\d+)\.(\d+) [1-9]\d* (\d+)").unwrap();
    let lines = Vec::from_iter(source.lines());
    let mut states: BTreeMap<u32, BTreeSet<bool>> = BTreeMap::new();
    for found in block.captures_iter(profile) {
        let numbers = found
            .extract::<5>()
            .1
            .map(|text| text.parse::<usize>().unwrap());
        let [first, first_column, last, last_column, count] = numbers;
        for number in first..=last {
            let line = lines[number - 1];
            let start = if number == first { first_column - 1 } else { 0 };
            let end = if number == last {
                last_column - 1
            } else {
                line.len()
            };
            let part = line[start..end].trim_matches(|letter| "{}(), \t".contains(letter));
            if !part.is_empty() && !part.starts_with("//") {
                states
                    .entry(number.try_into().unwrap())
                    .or_default()
                    .insert(count > 0);
            }
        }
    }
    states.retain(|_, of_line| of_line.len() == 1);
    let has_run = |(line, of_line): (u32, BTreeSet<bool>)| (line, of_line.contains(&true));
    states.into_iter().map(has_run).collect()
}

/// Reads gcov's lines `COUNT:LINE:TEXT` of statements. A line that ran only in part has a star, and is left out.
fn of_gcov(listing: &str) -> Reference {
    let counted = Regex::new(r"(?m)^ *(\d+|#####): *(\d+):\t.*\w").unwrap();
    let lines = counted.captures_iter(listing);
    lines
        .map(|found| (found[2].parse().unwrap(), &found[1] != "#####"))
        .collect()
}

#[test]
#[ignore = "needs go"]
fn no_line_of_go_is_said_to_have_run_unless_it_has() {
    let sample = Sample::new("ledger.go", include_str!("accuracy/ledger.go"));
    // A test's profile has the same counters as that of `go build -cover`, which Debian 12's Go lacks.
    let test = r#"package main; import "testing"; func TestAll(*testing.T) { main() }"#;
    let profile = sample.shell(&format!(
        "go build -trimpath -ldflags=-w -o program .
         echo '{test}' >ledger_test.go
         go test -vet=off -coverprofile=profile . >&2
         cat profile"
    ));
    let errors = sample.errors(&of_go_profile(&profile, sample.text));
    assert!(
        errors.wrongly_ran.is_empty() && errors.right_percent >= 90,
        "{errors:?}"
    );
}

#[test]
#[ignore = "needs go"]
fn lines_of_c_are_exact_without_optimisation_and_mostly_right_with_it() {
    let sample = Sample::new("ledger.c", include_str!("accuracy/ledger.c"));
    let listing = sample.shell(
        "gcc --coverage -c ledger.c; gcc --coverage ledger.o; ./a.out >&2; gcov -t ledger.c",
    );
    let errors_with = |level: &str| {
        println!("{level}");
        sample.shell(&format!(
            "gcc -g {level} -fdebug-prefix-map=$PWD=/src ledger.c -o program"
        ));
        sample.errors(&of_gcov(&listing))
    };
    let plain = errors_with("-O0");
    assert!(
        plain.wrongly_ran.is_empty() && plain.right_percent >= 95,
        "{plain:?}"
    );
    let optimised = errors_with("-O2");
    assert!(optimised.right_percent >= 75, "{optimised:?}");
}
