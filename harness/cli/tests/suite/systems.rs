//! Tests that apply to every registered system and workload, including new ones.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::support::{Folder, expect_code, harness, stderr, stdout};
use harness_lab::image::Recipe;
use harness_workloads::{systems, workload};
use regex::Regex;
use serde_json::Value;

#[test]
fn help_shows_the_common_options_and_those_of_the_chosen_system_and_workload() {
    let of_systems = systems::SYSTEMS
        .all()
        .iter()
        .map(|it| (it.name, it.description, it.options));
    let of_workloads = workload::WORKLOADS
        .all()
        .iter()
        .map(|it| (it.name, it.description, it.options));
    for (flag, all) in [
        ("--system", of_systems.collect::<Vec<_>>()),
        ("--workload", of_workloads.collect()),
    ] {
        for (name, description, own) in &all {
            let help = stdout(
                &harness()
                    .args(["run", flag, name, "--help"])
                    .output()
                    .unwrap(),
            );
            let shows = |option: &str| help.contains(&format!("\n      --{option} "));
            assert!(shows("time-limit") && help.contains(description), "{help}");
            for option in all.iter().flat_map(|(_, _, options)| *options) {
                let is_own = own.iter().any(|own| own.name == option.name);
                assert_eq!(shows(option.name), is_own, "{name}: {}", option.name);
            }
        }
    }
}

#[test]
fn every_system_takes_its_workloads_and_is_restored_from_what_a_run_stores() {
    let folder = Folder::new();
    for system in systems::SYSTEMS.all() {
        for (name, workload) in system.names().flat_map(|name| {
            workload::WORKLOADS
                .all()
                .iter()
                .map(move |it| (name, it.name))
        }) {
            let output = harness()
                .args(["run", "--dry-run", "--json"])
                .args(["--system", name, "--workload", workload])
                .env("HARNESS_STATE", folder.path())
                .env_remove("HARNESS_LAB")
                .env_remove("HARNESS_SUITE")
                .output()
                .unwrap();
            if system.workloads.iter().all(|it| it.name != workload) {
                expect_code(&output, 254);
                assert!(stderr(&output).contains("does not offer"));
                continue;
            }
            expect_code(&output, 0);
            let config = &serde_json::from_slice::<Value>(&output.stdout).unwrap()["config"];
            assert_eq!(config["system"], system.name);
            if !system.simulated {
                let restored = (system.restore)(config).expect(name);
                assert_eq!(restored.on(&[]).name(), system.name);
                for (key, value) in restored.stored.as_object().unwrap() {
                    assert_eq!(&config[key], value, "{name}: {key}");
                }
            }
        }
    }
}

#[test]
fn images_of_released_systems_keep_their_names() {
    let name = |recipe: Recipe| recipe.resolve(systems::catalog()).unwrap().name();
    assert_eq!(name(Recipe::of("dqlite")), "bookworm-16109004a7ae");
    assert_eq!(
        name(Recipe::of("dqlite").with_system("lxd")),
        "bookworm-6c8d7044fdc2"
    );
}

/// Code that may name a system outside its folder, as a path prefix and a fragment of the line.
const EXEMPT: &[(&str, &str)] = &[
    // The list itself.
    ("workloads/src/systems/mod.rs", "::DESCRIPTOR"),
    ("workloads/src/systems/mod.rs", "::own_procedures()"),
    ("workloads/src/systems/mod.rs", "const NEWER"),
    // A released field of --lxd-options.
    (
        "workloads/src/systems/lxd_family/options.rs",
        "alias = \"lxd\"",
    ),
    // The released tours of `send` are files in this product's folder.
    ("workloads/src/sql/tour.rs", "Catalog::load_own("),
    // The name of a corpus.
    ("harness/cli/src/commands/bench_checkers/", "name: \"etcd\""),
    // LXD and Incus are providers of labs too.
    ("lab/src/", "lxd"),
    ("lab/src/provider/lxd/", "incus"),
    ("harness/engine/src/", "LabSpec::Lxd"),
    ("harness/engine/src/", "provider lxd"),
    // The released default of lab.yaml, and a released key of --json.
    ("lab/src/", "const DEFAULT_SYSTEM"),
    ("harness/engine/src/run/meta.rs", "\"lxd\": null"),
    // Nodes without a lab, for any simulation, and the label of a synthetic history.
    ("harness/engine/src/", "sim::nodes("),
    ("harness/cli/src/commands/bench.rs", "system: \"sim\""),
    // How programs take a password on their command line, whatever the system is.
    ("harness/engine/src/secrets/find.rs", "r\""),
];

/// A comparison needs the name as a string or a path into the system's module, so both are refused. The engine may not
/// have the name at all: in no message, no command and no name of an item.
#[test]
fn no_code_outside_its_folder_names_a_system() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let files: Vec<PathBuf> = ["checkers", "harness", "lab", "nemesis", "workloads"]
        .iter()
        .flat_map(|folder| sources(&top.join(folder)))
        .collect();
    assert!(files.len() > 100, "{files:?}");
    let test_module = Regex::new(r"#\[cfg\(test\)\]\n.*mod \w+ \{").unwrap();
    let mut found = Vec::new();
    for name in systems::SYSTEMS.all().iter().map(|system| system.name) {
        let spelt = Regex::new(&format!(r#""{name}["@]|(?-u:\b){name}::"#)).unwrap();
        let mentioned = Regex::new(&format!("(?i)(^|[^a-z]){name}($|[^a-z])")).unwrap();
        for file in &files {
            let path = file.strip_prefix(&top).unwrap().to_str().unwrap();
            if path.starts_with(&format!("workloads/src/systems/{name}/")) {
                continue;
            }
            let is_of_engine = path.starts_with("harness/engine/") && name != "sim";
            let spelt = if is_of_engine { &mentioned } else { &spelt };
            let text = fs::read_to_string(file).unwrap();
            let code = test_module.split(&text).next().unwrap();
            for (line, number) in code.lines().map(str::trim).zip(1..) {
                let is_exempt = || {
                    EXEMPT
                        .iter()
                        .any(|(start, part)| path.starts_with(start) && line.contains(part))
                };
                if !line.starts_with("//") && spelt.is_match(line) && !is_exempt() {
                    found.push(format!("{path}:{number}: {line}"));
                }
            }
        }
    }
    assert!(
        found.is_empty(),
        "ask the system's descriptor instead:\n{}",
        found.join("\n")
    );
}

/// Rust files below a path, without tests and examples.
pub fn sources(path: &Path) -> Vec<PathBuf> {
    let stem = path.file_stem().unwrap().to_string_lossy();
    if stem.ends_with("tests") || stem == "examples" || stem == "target" {
        return Vec::new();
    }
    match fs::read_dir(path) {
        Ok(entries) => entries
            .flat_map(|entry| sources(&entry.unwrap().path()))
            .collect(),
        Err(_) if path.extension().is_some_and(|it| it == "rs") => vec![path.to_owned()],
        Err(_) => Vec::new(),
    }
}
