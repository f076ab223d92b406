//! The runner on a small workspace of its own.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

use std::{fs, process::Command};

const TESTS: &str = r#"
#[test]
fn passes() {}
#[test]
fn fails_the_first_time() {
    let first = std::fs::create_dir("tried").is_ok();
    println!("what the test printed");
    assert!(!first);
}
#[test]
#[ignore = "needs HARNESS_CORPORA"]
fn compares() {}
#[test]
#[ignore = "needs --full"]
fn repeats() {
    assert!(std::env::var_os("HARNESS_TEST_FULL").is_some());
}
#[test]
#[ignore = "helper: not a test"]
fn child() {
    panic!();
}
mod live {
    #[test]
    fn on_nodes() {
        panic!();
    }
}"#;

struct Project(tempfile::TempDir);

impl Project {
    fn with(tests: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let package = "name = \"sample\"\nversion = \"0.1.0\"\n";
        for (file, text) in [
            ("Cargo.toml", &*format!("[package]\n{package}")),
            (
                "Cargo.lock",
                &format!("version = 3\n[[package]]\n{package}"),
            ),
            ("src/lib.rs", ""),
            ("tests/new.rs", tests),
        ] {
            let file = folder.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        Self(folder)
    }

    #[track_caller]
    fn expect(&self, arguments: &str, corpora: &str, code: i32, parts: &[&str]) {
        let output = Command::new(env!("CARGO_BIN_EXE_harness-test-runner"))
            .args(arguments.split(' '))
            .current_dir(self.0.path())
            .env("CARGO", env!("CARGO"))
            .env("CARGO_TARGET_DIR", self.0.path().join("target"))
            .env("HARNESS_CORPORA", corpora)
            .env_remove("HARNESS_TEST_FULL")
            .output()
            .unwrap();
        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8(printed).unwrap();
        assert_eq!(output.status.code(), Some(code), "{printed}");
        for part in parts {
            assert!(printed.contains(part), "no {part:?} in\n{printed}");
        }
    }
}

#[test]
fn a_new_file_runs_once_and_what_does_not_run_is_counted_with_its_reason() {
    let project = Project::with(TESTS);
    let first = [
        "---- sample new::fails_the_first_time (exit status: 101)",
        "what the test printed",
        "skipped sample, live",
        "skipped 1: no histories of Elle",
        "skipped 1: only --full",
        "skipped 1: --no-lab",
        "\n2 passed, 1 failed, 3 skipped in ",
    ];
    project.expect("--no-lab", "", 1, &first);
    let both = ["\n2 passed, 0 failed, 0 skipped in "];
    project.expect("--full compares repeats", "somewhere", 0, &both);
    project.expect("nothing", "", 254, &["no test has nothing"]);
    project.expect("--fast", "", 254, &["--fast"]);
}

#[test]
fn a_mistyped_need_is_refused() {
    let project = Project::with(&TESTS.replace("needs --full", "needs --ful"));
    let message = ["sample new::repeats: unknown need `--ful`; there are: --full"];
    project.expect("--no-lab", "", 255, &message);
}
