//! Checks the dependency table in `harness/development.md` against `cargo metadata`. Dev-dependencies are exempt.
//! Also checks that no test file is left out of its program.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use serde_json::Value;

/// Each workspace crate with the workspace crates it may depend on, without their prefix `harness-`.
const ALLOWED: [(&str, &str); 15] = [
    ("core", ""),
    ("dqlite-wire", ""),
    ("test-runner", ""),
    ("checkers", "core"),
    ("report", "core"),
    ("config", "core"),
    ("agent", "core"),
    ("lab", "core config"),
    ("capabilities", "core lab"),
    ("nemesis", "core config lab capabilities"),
    (
        "workloads",
        "core config lab capabilities checkers dqlite-wire",
    ),
    ("interpreter", "core lab nemesis workloads"),
    (
        "run",
        "core config lab capabilities checkers nemesis workloads interpreter",
    ),
    (
        "engine",
        "core config lab capabilities checkers nemesis workloads run report",
    ),
    (
        "harness",
        "core config lab capabilities checkers nemesis workloads run report engine dqlite-wire",
    ),
];

fn short_name(package: &Value) -> &str {
    let name = package["name"].as_str().unwrap_or_default();
    name.trim_start_matches("harness-")
}

/// Crates without I/O or a clock. They must not depend on `IMPURE`.
const PURE: [&str; 3] = ["core", "checkers", "report"];
const IMPURE: [&str; 4] = ["tokio", "ssh2", "rustix", "memmap2"];

#[test]
fn crates_depend_on_each_other_as_the_design_says() {
    let output = Command::new(env!("CARGO"))
        .args([
            "metadata",
            "--format-version",
            "1",
            "--no-deps",
            "--offline",
        ])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("cargo metadata");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let packages = metadata["packages"].as_array().expect("packages");
    let ours: BTreeSet<&str> = packages.iter().map(short_name).collect();
    assert_eq!(
        ours,
        ALLOWED.iter().map(|(name, _)| *name).collect(),
        "a crate is missing in this table, or gone"
    );
    for package in packages {
        let name = short_name(package);
        let (_, allowed) = ALLOWED
            .iter()
            .find(|(known, _)| *known == name)
            .expect("listed above");
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let on = short_name(dependency);
            if dependency["kind"] == "dev" {
                continue;
            }
            assert!(
                !ours.contains(on) || allowed.split(' ').any(|one| one == on),
                "{name} must not depend on {on}"
            );
            assert!(
                !PURE.contains(&name) || !IMPURE.contains(&on),
                "{name} is pure and must not depend on {on}"
            );
        }
    }
}

/// Cargo finds a new file in `tests`, but a new file in a program's folder runs only with a `mod` line.
#[test]
fn every_file_of_a_test_program_is_one_of_its_modules() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let manifest = fs::read_to_string(top.join("Cargo.toml")).unwrap();
    let members = manifest.split(['[', ']']).nth(3).unwrap();
    let mut checked = 0;
    for member in members.split('"').skip(1).step_by(2) {
        let programs = fs::read_dir(top.join(member).join("tests"));
        for program in programs.into_iter().flatten() {
            checked += assert_declared(&program.unwrap().path().join("main.rs"));
        }
    }
    assert!(checked > 100, "{checked}");
}

/// Checks the files beside and below `parent`, and returns their number.
fn assert_declared(parent: &Path) -> usize {
    let Ok(text) = fs::read_to_string(parent) else {
        return 0;
    };
    let mut checked = 0;
    for entry in fs::read_dir(parent.parent().unwrap()).unwrap() {
        let path = entry.unwrap().path();
        let is_source = path.extension().is_some_and(|it| it == "rs");
        if path != parent && (is_source || path.join("mod.rs").exists()) {
            let line = format!("mod {};", path.file_stem().unwrap().display());
            assert!(text.contains(&line), "add `{line}` to {}", parent.display());
            checked += 1 + assert_declared(&path.join("mod.rs"));
        }
    }
    checked
}
