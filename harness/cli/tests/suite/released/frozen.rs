//! Reads the frozen files, runs their commands, and compares the results, allowing for listed corrections.

use std::{
    collections::BTreeMap,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use crate::support::golden;

/// Fixed, because the test's environment is not passed on.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Maximum number of differences that a failed test prints.
const SHOWN_MAX: usize = 20;
/// The folder of each release, below [`folder`].
pub const RELEASES: [&str; 6] = [
    ".", "ae00627", "b4ee8eed", "0d743728", "000a484e", "9210a16b",
];

pub fn folder() -> PathBuf {
    golden("released")
}

/// The lines of the frozen files of that name in all releases, each a JSON value.
pub fn lines<T: DeserializeOwned>(file: &str) -> Vec<T> {
    let paths = RELEASES.map(|release| folder().join(release).join(file));
    let text: String = paths
        .iter()
        .filter(|path| path.exists())
        .map(|path| fs::read_to_string(path).unwrap_or_else(|error| panic!("{file}: {error}")))
        .collect();
    let lines: Vec<T> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{file}: {error}")))
        .collect();
    assert!(!lines.is_empty(), "{file} is empty");
    lines
}

/// A command that was run with the released binary.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct CommandLine {
    pub arguments: Vec<String>,
    /// The current folder, below the copy of `inputs`.
    pub folder: PathBuf,
    pub environment: BTreeMap<String, String>,
    pub stdin: String,
    /// Whether the stored runs are in `results/runs`.
    pub runs: bool,
    /// Which folder of `states` is the state folder; an empty one if none.
    pub state: Option<String>,
    /// Archives that are unpacked into the copy of `inputs`.
    pub archives: Vec<String>,
}

impl CommandLine {
    pub fn of(arguments: &[&str]) -> Self {
        Self {
            arguments: arguments.iter().map(ToString::to_string).collect(),
            ..Self::default()
        }
    }

    /// The name of this case in differences and corrections.
    pub fn name(&self) -> String {
        let set = self.environment.iter();
        let mut words: Vec<String> = set.map(|(name, value)| format!("{name}={value}")).collect();
        words.extend(self.arguments.iter().cloned());
        if self.folder != Path::new("") {
            words.push(format!("(in {})", self.folder.display()));
        }
        words.extend(
            self.state
                .iter()
                .map(|state| format!("(with state {state})")),
        );
        words.join(" ")
    }

    /// Runs the command in a scratch folder with copies of the inputs and a clean environment.
    pub fn run(&self) -> Output {
        let scratch = tempfile::tempdir().expect("a temporary folder");
        let (work, state) = self.prepare(scratch.path());
        self.run_in(&work, &state)
    }

    /// Makes the command's current folder and state folder in `scratch`.
    pub fn prepare(&self, scratch: &Path) -> (PathBuf, PathBuf) {
        let work = scratch.join("work");
        copy(&folder().join("inputs"), &work);
        if self.runs {
            copy(&folder().join("runs"), &work.join("results/runs"));
        }
        for archive in &self.archives {
            let file = fs::File::open(folder().join(archive)).expect("an archive");
            let unpacked = tar::Archive::new(flate2::read::GzDecoder::new(file)).unpack(&work);
            unpacked.unwrap_or_else(|error| panic!("{archive}: {error}"));
        }
        let state = scratch.join("state");
        if let Some(stored) = &self.state {
            copy(&folder().join("states").join(stored), &state);
        }
        (work, state)
    }

    pub fn spawn_in(&self, work: &Path, state: &Path) -> Child {
        Command::new(env!("CARGO_BIN_EXE_harness"))
            .args(&self.arguments)
            .current_dir(work.join(&self.folder))
            .env_clear()
            .env("PATH", PATH)
            .env("HOME", work)
            .env("HARNESS_STATE", state)
            .envs(&self.environment)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts")
    }

    pub fn run_in(&self, work: &Path, state: &Path) -> Output {
        let mut child = self.spawn_in(work, state);
        let mut stdin = child.stdin.take().expect("a pipe");
        // A command that reads no input may have ended already.
        let _ = stdin.write_all(self.stdin.as_bytes());
        drop(stdin);
        child.wait_with_output().expect("it ends")
    }

    /// Standard output as JSON.
    pub fn json(&self) -> Value {
        let output = self.run();
        serde_json::from_slice(&output.stdout).unwrap_or_else(|error| {
            let message = String::from_utf8_lossy(&output.stderr);
            panic!("{}: {error} ({message})", self.name())
        })
    }
}

/// Copies a folder recursively.
pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a folder");
    for entry in fs::read_dir(from).unwrap_or_else(|error| panic!("{}: {error}", from.display())) {
        let entry = entry.expect("an entry");
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type().expect("a type");
        if kind.is_dir() {
            copy(&source, &target);
        } else if kind.is_symlink() {
            let to = fs::read_link(source).expect("a link");
            std::os::unix::fs::symlink(to, target).expect("a link");
        } else {
            fs::copy(source, target).expect("a copy");
        }
    }
}

/// A deviation from the released behaviour.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct Difference {
    /// The command, or the stored file.
    pub case: String,
    /// Path within the output: `exit`, `plan.faults[0].order[2]`.
    pub place: String,
    pub released: Value,
    pub now: Value,
}

/// An entry of `corrections.yaml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Correction {
    frozen: String,
    case: String,
    place: String,
    released: Value,
    now: Value,
    reason: String,
}

/// Asserts that the differences are exactly the corrections listed for the file `frozen`.
#[track_caller]
pub fn only_corrections(frozen: &str, found: Vec<Difference>) {
    let text = fs::read_to_string(folder().join("corrections.yaml")).expect("corrections.yaml");
    let listed: Vec<Correction> = serde_yaml::from_str(&text).expect("a list of corrections");
    let mut unlisted = found;
    for correction in listed.iter().filter(|listed| listed.frozen == frozen) {
        assert!(!correction.reason.trim().is_empty(), "{correction:?}");
        let same = |difference: &Difference| {
            difference.case == correction.case
                && difference.place == correction.place
                && difference.released == correction.released
                && difference.now == correction.now
        };
        let before = unlisted.len();
        unlisted.retain(|difference| !same(difference));
        assert!(
            unlisted.len() < before,
            "corrections.yaml lists a difference that does not occur: {correction:?}\nothers: {unlisted:#?}"
        );
    }
    let count = unlisted.len();
    unlisted.truncate(SHOWN_MAX);
    assert!(
        unlisted.is_empty(),
        "{count} differences from the released binary in {frozen}. Users rely on the released answer: restore it, \
         or list a correction with its reason in harness/cli/tests/golden/released/corrections.yaml.\n{unlisted:#?}"
    );
}

/// Whether an object may have keys that the released one lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NewKeys {
    Allowed,
    Refused,
}

/// Appends every difference between two JSON values to `found`.
pub fn compare(
    case: &str,
    place: &str,
    released: &Value,
    now: &Value,
    new_keys: NewKeys,
    found: &mut Vec<Difference>,
) {
    let missing = Value::String("(missing)".to_owned());
    match (released, now) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in old {
                let now = new.get(key).unwrap_or(&missing);
                compare(case, &format!("{place}.{key}"), value, now, new_keys, found);
            }
            if new_keys == NewKeys::Refused {
                for (key, value) in new.iter().filter(|(key, _)| !old.contains_key(*key)) {
                    found.push(Difference {
                        case: case.to_owned(),
                        place: format!("{place}.{key}"),
                        released: missing.clone(),
                        now: value.clone(),
                    });
                }
            }
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            for (at, (old, new)) in old.iter().zip(new).enumerate() {
                compare(case, &format!("{place}[{at}]"), old, new, new_keys, found);
            }
        }
        (old, new) if old == new => {}
        (old, new) => found.push(Difference {
            case: case.to_owned(),
            place: place.to_owned(),
            released: old.clone(),
            now: new.clone(),
        }),
    }
}
