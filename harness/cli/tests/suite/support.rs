//! Runs the binary and reads its results.

use std::{
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use serde_json::Value;

/// The binary under test.
pub fn harness() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_harness"));
    command.stdin(Stdio::null()).env_remove("HARNESS_RESULTS");
    command
}

/// A temporary results folder.
pub struct Folder(pub tempfile::TempDir);

impl Folder {
    pub fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary folder"))
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn latest(&self) -> PathBuf {
        std::fs::canonicalize(self.path().join("runs/latest")).expect("a run was stored")
    }

    pub fn json(&self, file: &str) -> Value {
        let path = self.latest().join(file);
        let bytes =
            std::fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        serde_json::from_slice(&bytes).expect("JSON")
    }

    /// `harness run` with results here.
    pub fn run(&self, arguments: &[&str]) -> Output {
        harness()
            .args(["run", "--results"])
            .arg(self.path())
            .args(arguments)
            .output()
            .expect("the binary starts")
    }
}

impl Drop for Folder {
    /// Keeps the runs of a failed test.
    fn drop(&mut self) {
        if std::thread::panicking() && self.path().join("runs").exists() {
            self.0.disable_cleanup(true);
            eprintln!("the results are kept in {}", self.path().display());
        }
    }
}

/// The top folder of the repository.
pub fn top() -> PathBuf {
    std::fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).unwrap()
}

/// A file or folder of `tests/golden`.
pub fn golden(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(path)
}

pub fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

pub fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

pub fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Asserts the exit code, and prints all output on a mismatch.
#[track_caller]
pub fn expect_code(output: &Output, code: i32) {
    assert_eq!(
        output.status.code(),
        Some(code),
        "stdout:\n{}\nstderr:\n{}",
        stdout(output),
        stderr(output)
    );
}

/// The result of one checker in a verdict file.
#[track_caller]
pub fn checker<'a>(verdict: &'a Value, name: &str) -> &'a Value {
    verdict["results"]
        .as_array()
        .expect("results")
        .iter()
        .find(|result| result["checker"] == name)
        .unwrap_or_else(|| panic!("no checker {name} in {verdict}"))
}
