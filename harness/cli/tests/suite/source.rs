//! `--source`, `--base` and `run --fail-on`, as far as they need no lab.

use std::process::Command;

use crate::support::{Folder, expect_code, harness, stderr};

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
        ("run --source /usr", 254, "--system dqlite@app"),
        ("explore --base main", 254, "add --source"),
        ("explore --source . --base main", 254, "has no commit"),
    ] {
        let text = run(&folder, &format!("{line} --dry-run"), code);
        assert!(text.contains(expected), "{line}: {text}");
    }
}

fn write(folder: &Folder, name: &str, text: &str) {
    let path = folder.path().join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, text).unwrap();
}

#[track_caller]
fn expect_dry(folder: &Folder, line: &str, code: i32, expected: &str) {
    let text = run(folder, &format!("{line} --dry-run"), code);
    assert!(text.contains(expected), "{line}: {text}");
}

#[test]
fn a_build_whose_path_has_a_comma_or_a_blank_is_one_build() {
    let folder = Folder::new();
    // Explorations and campaigns make paths absolute, which brings in the name of the current folder.
    for build in ["x, y/plain", "x, y/a,b"] {
        write(&folder, &format!("{build}/opt/file"), build);
    }
    let campaign = r"matrix: {workload: set, with-file: 'plain,a\,b'}";
    write(&folder, "x, y/c.yaml", campaign);
    let dry_run = |line: &str| {
        let mut command = harness();
        command.args(line.split(' ')).arg("--dry-run");
        let output = command.current_dir(folder.path().join("x, y")).output();
        output.unwrap()
    };
    expect_code(&dry_run("campaign c.yaml"), 0);
    for command in [
        "run",
        "explore",
        "sweep --only join",
        "scenario run lxd-324-remove-crash",
    ] {
        expect_code(&dry_run(&format!(r"{command} --with-file plain,a\,b")), 0);
        let refused = dry_run(&format!("{command} --with-file a,b"));
        expect_code(&refused, 254);
        let refusal = stderr(&refused);
        assert!(refusal.contains(r"within a path as \,"), "{refusal}");
    }
}

#[test]
fn a_newer_major_version_gets_the_newest_program() {
    let folder = Folder::new();
    for (name, module) in [("m", "microcluster/v4"), ("d", "go-dqlite/v4")] {
        let text = format!("// A comment.\nmodule github.com/canonical/{module}\n");
        write(&folder, &format!("{name}/go.mod"), &text);
    }
    let newest = "--system microcluster@v3.1.0 --suite forky";
    for (line, code, expected) in [
        ("explore --system microcluster --source m", 0, "@v3.1.0"),
        ("run --system microcluster@v2.2.4 --source m", 254, newest),
        ("run --source m", 254, newest),
        ("run --source d", 0, "forky+dqlite@app"),
    ] {
        expect_dry(&folder, line, code, expected);
    }
}

#[test]
fn a_module_is_built_in_only_for_the_system_that_has_it() {
    let folder = Folder::new();
    write(&folder, "lxd/go.mod", "module github.com/canonical/lxd\n");
    let line = "run --system lxd --source lxd";
    expect_dry(&folder, line, 254, "say how it is built");
    let settings = "suite: trixie\nbuild-command: make\nbuild-packages: >\n  gcc\n  make\n";
    write(&folder, "harness.yaml", settings);
    expect_dry(&folder, line, 0, "containers of trixie+");
    write(&folder, "harness.yaml", &settings.replace("gcc", "-o"));
    expect_dry(
        &folder,
        line,
        254,
        "`-o` is not the name of a Debian package",
    );
}

#[test]
fn a_module_that_go_would_build_from_other_files_is_refused() {
    let module = "module github.com/canonical/go-dqlite/v3\n";
    let replacing = |path| format!("{module}replace (\n\tx.org/y => {path} // mine\n)\n");
    let dry_run = |name, text: &str, variables: &[(&str, &str)]| {
        let folder = Folder::new();
        write(&folder, "db/go.mod", module);
        write(&folder, name, text);
        let mut command = harness();
        command.env_remove("GOWORK").env_remove("GOFLAGS");
        command.envs(variables.iter().copied());
        command.args(["run", "--source", "db", "--dry-run"]);
        command.current_dir(folder.path()).output().unwrap()
    };
    for (name, text, remedy) in [
        ("go.work", "use (\n./db\n./y\n)\n", ("GOWORK", "off")),
        ("db/vendor/modules.txt", "", ("GOFLAGS", "-mod=mod")),
    ] {
        let refused = dry_run(name, text, &[]);
        expect_code(&refused, 254);
        assert!(stderr(&refused).contains(&format!("set {}={}", remedy.0, remedy.1)));
        expect_code(&dry_run(name, text, &[remedy]), 0);
    }
    expect_code(&dry_run("db/go.work", "go 1.26\nuse .\n", &[]), 0);
    for (path, code) in [("./y", 0), ("../y", 254), ("./a/../../y", 254), ("/y", 254)] {
        expect_code(&dry_run("db/go.mod", &replacing(path), &[]), code);
    }
}

#[test]
fn an_exploration_says_which_of_the_typed_faults_it_cannot_take() {
    let folder = Folder::new();
    expect_dry(&folder, "explore --nemesis kill:leader", 0, "kill:leader");
    let remedy = "write kill in place of kill@join";
    expect_dry(&folder, "explore --nemesis kill@join", 254, remedy);
    let text = run(&folder, "explore --nemesis kil --dry-run", 254);
    assert!(text.contains("kil") && !text.contains(":one"), "{text}");
}

#[test]
fn bisection_skips_a_commit_that_fails_in_another_way() {
    let folder = Folder::new();
    let scenario = "title: t\noptions: {system: sim, workload: set, time-limit: 1s, rate: 1000, seed: 1}\n\
         reproduced: [{signature: '00000000'}]\nvariants: [{name: other, options: {plant: lost-write}}]\n";
    write(&folder, "s.yaml", scenario);
    run(&folder, "scenario run s.yaml --bisect", 0);
    let text = run(&folder, "scenario run s.yaml:other --bisect", 125);
    assert!(text.contains("another failure in 1 try"), "{text}");
}

#[test]
fn a_pipe_in_the_folder_of_a_run_is_refused_at_once() {
    let folder = Folder::new();
    let line = "run --system sim --workload set --time-limit 1 --results .";
    run(&folder, line, 0);
    let stored = folder.path().join("runs/latest");
    for name in [
        "history.jsonl",
        "ledger.jsonl",
        "meta.json",
        "scenario.yaml",
    ] {
        let (path, aside) = (stored.join(name), folder.path().join(name));
        let existed = std::fs::rename(&path, &aside).is_ok();
        assert!(
            Command::new("mkfifo")
                .arg(&path)
                .status()
                .unwrap()
                .success()
        );
        for command in ["check", "report"] {
            let text = run(&folder, &format!("{command} runs/latest"), 254);
            assert!(text.contains(name) && text.contains("a pipe"), "{text}");
        }
        std::fs::remove_file(&path).unwrap();
        if existed {
            std::fs::rename(&aside, &path).unwrap();
        }
    }
}

#[test]
fn a_known_failure_passes_only_with_fail_on_new() {
    let folder = Folder::new();
    let line = "run --system sim --workload set --plant lost-write --time-limit 1 --seed 1";
    run(&folder, &format!("{line} --fail-on new"), 1);
    std::fs::write(folder.path().join("k"), "known: [{title: Mine, words: e}]").unwrap();
    let printed = run(&folder, &format!("{line} --fail-on new --known k"), 0);
    assert!(printed.contains("known: Mine"), "{printed}");
    run(&folder, &format!("{line} --fail-on any --known k"), 1);
}
