//! In a Git checkout, sets `HARNESS_GIT_COMMIT` to the commit, with `-dirty` if there are changes.
//! Lists the built-in scenarios, so that adding one is adding a file.

use std::{path::Path, process::Command};

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn list_scenarios() -> std::io::Result<()> {
    const FOLDER: &str = "../../workloads/scenarios";
    println!("cargo:rerun-if-changed={FOLDER}");
    let mut entries = Vec::new();
    for entry in std::fs::read_dir(FOLDER)? {
        let file = entry?.file_name().to_string_lossy().into_owned();
        if let Some(name) = file
            .strip_suffix(".yaml")
            .filter(|name| !name.starts_with('.'))
        {
            let path = format!("/{FOLDER}/{file}");
            entries.push(format!(
                "({name:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?})))"
            ));
        }
    }
    entries.sort();
    let out = std::env::var_os("OUT_DIR").unwrap_or_default();
    std::fs::write(
        Path::new(&out).join("scenarios.rs"),
        format!("&[{}]", entries.join(",\n")),
    )
}

fn main() {
    list_scenarios().expect("workloads/scenarios is readable");
    // The index is not watched, because `git status` rewrites it.
    for file in ["../../.git/HEAD", "../../.git/logs/HEAD"] {
        // Cargo treats a missing file as changed on every build.
        if Path::new(file).exists() {
            println!("cargo:rerun-if-changed={file}");
        }
    }
    println!("cargo:rerun-if-changed=build.rs");
    let Some(commit) = git(&["rev-parse", "--short=12", "HEAD"]) else {
        return;
    };
    let dirty = git(&["status", "--porcelain", "--untracked-files=no"])
        .is_some_and(|changes| !changes.is_empty());
    let suffix = if dirty { "-dirty" } else { "" };
    println!("cargo:rustc-env=HARNESS_GIT_COMMIT={commit}{suffix}");
}
