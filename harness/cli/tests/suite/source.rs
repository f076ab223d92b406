//! `--source`, `--base` and `run --fail-on`, as far as they need no lab.

use crate::support::{Folder, expect_code, harness};

fn run(folder: &Folder, line: &str, code: i32) -> String {
    let mut command = harness();
    command.args(line.split(' ')).current_dir(folder.path());
    let output = command.output().unwrap();
    expect_code(&output, code);
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn a_module_or_its_version_chooses_the_program_and_the_suite() {
    let folder = Folder::new();
    let module = "module github.com/canonical/go-dqlite/v3";
    std::fs::write(folder.path().join("go.mod"), module).unwrap();
    for (line, code, expected) in [
        ("run --source .", 0, "forky+dqlite@app"),
        ("explore --system microcluster --source .", 0, "@v3.1.0"),
        (
            "run --system microcluster@v3.1.3",
            0,
            "forky+microcluster@v3.1.3",
        ),
        ("run --system dqlite@app@v2.0.1", 0, "trixie+dqlite@app@v2"),
        ("run --system microcluster@v9.0.0", 254, "no system"),
        ("run --source . --suite trixie", 254, "--suite forky"),
        ("run --source /usr", 254, "build-command"),
        ("explore --base main", 254, "add --source"),
        ("explore --source . --base main", 254, "has no commit"),
    ] {
        let text = run(&folder, &format!("{line} --dry-run"), code);
        assert!(text.contains(expected), "{line}: {text}");
    }
}

#[test]
fn a_known_failure_passes_only_with_fail_on_new() {
    let folder = Folder::new();
    let line = "run --system sim --workload set --plant lost-write --time-limit 1 --seed 1";
    run(&folder, &format!("{line} --fail-on new"), 1);
    std::fs::write(folder.path().join("k"), "known: [{words: e}]").unwrap();
    run(&folder, &format!("{line} --fail-on new --known k"), 0);
    run(&folder, &format!("{line} --fail-on any --known k"), 1);
}
