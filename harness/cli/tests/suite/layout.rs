//! Checks the order of the crates in `harness/README.md` against `cargo metadata`. Dev-dependencies are exempt.
//! Also checks the order of the engine's modules, and that no test file is left out of its program, and that only one module sees the JSON of a run's record.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

use regex::Regex;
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

/// The engine's modules in the order of the table in its `lib.rs`.
fn engine_order(library: &str) -> Vec<&str> {
    let rows = library.lines().filter(|line| line.starts_with("//! |"));
    rows.flat_map(|row| row.split('`').skip(1).step_by(2))
        .collect()
}

/// The top modules of its crate that a file names outside comments and tests. `depth` is the number of `super::` that
/// lead from the file to the top of the crate.
fn named_modules(source: &str, depth: usize) -> BTreeSet<String> {
    let test_module = Regex::new(r"#\[cfg\(test\)\]\n.*mod \w+ \{").unwrap();
    let code: String = test_module
        .split(source)
        .take(1)
        .flat_map(str::lines)
        .filter(|line| !line.trim_start().starts_with("//"))
        .flat_map(|line| [line, "\n"])
        .collect();
    let top = Regex::new(&format!(r"(?-u:\b)(crate::|(super::){{{depth}}})")).unwrap();
    top.find_iter(&code)
        .flat_map(|found| first_segments(&code[found.end()..]))
        .filter(|name| name.starts_with(char::is_lowercase))
        .collect()
}

/// `a` for a text that starts with `a::b`; `a` and `d` for one that starts with `{a::{b, c}, d}`.
fn first_segments(path: &str) -> Vec<String> {
    let first_word = |text: &str| -> String {
        let is_of_word = |letter: &char| letter.is_alphanumeric() || *letter == '_';
        text.trim_start().chars().take_while(is_of_word).collect()
    };
    if !path.starts_with('{') {
        return vec![first_word(path)];
    }
    let (mut segments, mut open_braces) = (Vec::new(), 0);
    for (at, letter) in path.char_indices() {
        match letter {
            '{' => open_braces += 1,
            '}' if open_braces == 1 => break,
            '}' => open_braces -= 1,
            _ => {}
        }
        if open_braces == 1 && matches!(letter, '{' | ',') {
            segments.push(first_word(&path[at + 1..]));
        }
    }
    segments
}

/// The files of a module and of its submodules, without those of unit tests. Each has its depth below the crate's top.
fn files_of_module(parent: &Path, name: &str, depth: usize) -> Vec<(PathBuf, usize)> {
    let folder = parent.join(name);
    let own = [parent.join(format!("{name}.rs")), folder.join("mod.rs")];
    let mut files = Vec::from_iter(
        own.into_iter()
            .filter(|file| file.exists())
            .map(|file| (file, depth)),
    );
    let entries = fs::read_dir(&folder).into_iter().flatten();
    let inner: BTreeSet<String> = entries
        .map(|entry| {
            entry
                .unwrap()
                .path()
                .file_stem()
                .unwrap()
                .display()
                .to_string()
        })
        .filter(|inner| inner != "mod" && !inner.ends_with("tests"))
        .collect();
    for inner in inner {
        files.extend(files_of_module(&folder, &inner, depth + 1));
    }
    files
}

#[test]
fn a_module_of_the_engine_imports_only_those_before_it() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../engine/src");
    let library = fs::read_to_string(top.join("lib.rs")).unwrap();
    let order = engine_order(&library);
    let declaration = Regex::new(r"(?m)^(?:pub\S* )?mod (\w+);").unwrap();
    let declared = declaration.captures_iter(&library);
    let mut declared = Vec::from_iter(declared.map(|found| found.get(1).unwrap().as_str()));
    let mut listed = order.clone();
    declared.sort_unstable();
    listed.sort_unstable();
    assert_eq!(
        listed, declared,
        "list each module once in the table of lib.rs"
    );

    let (mut upward, mut checked) = (Vec::new(), 0);
    for (place, module) in order.iter().enumerate() {
        for (file, depth) in files_of_module(&top, module, 1) {
            checked += 1;
            for named in named_modules(&fs::read_to_string(&file).unwrap(), depth) {
                if order[place + 1..].contains(&named.as_str()) {
                    let file = file.strip_prefix(&top).unwrap().display();
                    upward.push(format!("{file} imports {named}"));
                }
            }
        }
    }
    assert!(checked > 100, "{checked}");
    assert!(
        upward.is_empty(),
        "move what these need into an earlier module of the table in engine/src/lib.rs: {upward:#?}"
    );
}

#[test]
fn every_way_to_name_another_module_is_seen() {
    let source = "//! [`crate::in_comment`]\n\
        use crate::{\n    first::{inner, other},\n    second, third::Type,\n    CONSTANT,\n};\n\
        use super::sibling;\n\
        fn f() { crate::fourth::call(a, b); super::super::fifth::call() }\n\
        #[cfg(test)]\nmod tests {\n    use crate::in_test;\n}\n";
    assert_eq!(
        Vec::from_iter(named_modules(source, 2)),
        ["fifth", "first", "fourth", "second", "third"]
    );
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

/// The module that reads and writes a run's record, and the other structured data of `meta.json`.
const RECORD_MODULE: &str = "harness/core/src/meta/record";

/// The ways to reach that JSON without the module's types.
const UNTYPED_RECORD: [&str; 5] = [
    r"workload_options",
    r"\.options\(\)(\[|\.get\()",
    r"meta\.config(\[\x22|\.get\(|\.pointer\()",
    r"setting\.from( [=!]= |\.starts_with|\.contains)",
    // The released constants that name its keys.
    r"(?-u:\b)(DRAINED|FRESH_READS|INTERVENTIONS|MAY_FAIL|NOT_RUNNING|READERS|WITHOUT_DATA|SingleStart::STORED_AS|raft::OBSERVED|observed::EXITED|(lost_writes|observed|procedure|shell)::OPTION)(?-u:\b)",
];

/// The released items that have the name of the field, as a path and a fragment of the line.
const RELEASED_NAMES: [(&str, &str); 5] = [
    ("harness/core/src/meta.rs", "pub workload_options: Value"),
    ("checkers/src/generate/mod.rs", "pub fn workload_options("),
    // The report's model keeps the record as text, which only the record's module makes and parses.
    (
        "harness/report/src/model/rest.rs",
        "pub workload_options: String",
    ),
    ("harness/report/src/model/rest.rs", "record::to_text("),
    ("harness/report/src/model/released.rs", "record::from_text("),
];

/// The lines of a file's production code that see the record as JSON, each with its place.
fn untyped_uses_of_the_record(path: &str, text: &str) -> Vec<String> {
    static UNTYPED: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&UNTYPED_RECORD.join("|")).unwrap());
    static TEST_MODULE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"#\[cfg\(test\)\]\n.*mod \w+ \{").unwrap());
    let is_released = |line: &str| {
        let mut names = RELEASED_NAMES.iter();
        let defines_key = line.starts_with("pub const ") && line.contains(" = keys::");
        defines_key || names.any(|(file, part)| path == *file && line.contains(part))
    };
    let code = TEST_MODULE.split(text).next().unwrap();
    let lines = code.lines().map(str::trim).zip(1..);
    lines
        .filter(|(line, _)| UNTYPED.is_match(line) && !is_released(line))
        .map(|(line, number)| format!("{path}:{number}: {line}"))
        .collect()
}

#[test]
fn only_one_module_sees_the_json_of_a_runs_record() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let (mut found, mut checked) = (Vec::new(), 0);
    for folder in ["checkers", "harness", "lab", "nemesis", "workloads"] {
        for file in crate::systems::sources(&top.join(folder)) {
            let path = file.strip_prefix(&top).unwrap().to_str().unwrap();
            if !path.starts_with(RECORD_MODULE) {
                let text = fs::read_to_string(&file).unwrap();
                found.extend(untyped_uses_of_the_record(path, &text));
                checked += 1;
            }
        }
    }
    assert!(checked > 100, "{checked}");
    assert!(
        found.is_empty(),
        "use the types of harness_core::meta::record instead:\n{}",
        found.join("\n")
    );
}

#[test]
fn each_untyped_use_of_the_record_is_noticed() {
    for line in [
        r#"let total = meta.workload_options["total"].as_i64();"#,
        r#"if workload.options().get("queue_drained").is_some() {"#,
        r#"let name = run.meta.config["scenario"]["name"].as_str();"#,
        r#"if setting.from == "default" {"#,
        "json!({ total_queue::DRAINED: false })",
    ] {
        let found = |text: &str| untyped_uses_of_the_record("a.rs", text).len();
        assert_eq!(found(line), 1, "{line}");
        assert_eq!(found(&format!("#[cfg(test)]\nmod tests {{\n{line}")), 0);
    }
}

/// The files that may list faults by name, each with the reason.
const LISTS_OF_FAULTS: [(&str, &str); 6] = [
    ("harness/core/src/fault/effects.rs", "the table itself"),
    ("harness/report/src/plot/hatch.rs", "colours of old ledgers"),
    ("workloads/src/judges.rs", "a released constant"),
    ("checkers/src/faults/planted.rs", "it makes up ledgers"),
    ("checkers/src/verify/", "it shares no code with checkers"),
    ("nemesis/src/plan/parse.rs", "its grammar has examples"),
];

/// The first place in a file's production code at which two faults' names stand in a list or a pattern.
fn list_of_faults(text: &str) -> Option<&str> {
    static LIST: LazyLock<Regex> = LazyLock::new(|| {
        let faults = harness_nemesis::faults::FAULTS.all().iter();
        let names: Vec<_> = faults.map(|fault| fault.name).collect();
        let name = format!("\"({})\"", names.join("|"));
        Regex::new(&format!(r"{name}\s*[,|]\s*{name}")).unwrap()
    });
    let code = text.split("#[cfg(test)]\nmod tests {").next()?;
    LIST.find(code).map(|found| found.as_str())
}

#[test]
fn only_the_table_of_effects_lists_faults_by_name() {
    assert!(list_of_faults(r#"["kill", "stop"].contains(&kind)"#).is_some());
    assert!(list_of_faults(r#""reboot" | "power-cut" => true,"#).is_some());

    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut found = Vec::new();
    for folder in ["checkers", "harness", "nemesis", "workloads"] {
        for file in crate::systems::sources(&top.join(folder)) {
            let path = file.strip_prefix(&top).unwrap().to_str().unwrap();
            let text = fs::read_to_string(&file).unwrap();
            let may_list = LISTS_OF_FAULTS.iter().any(|(own, _)| path.starts_with(own));
            let list = list_of_faults(&text).filter(|_| !may_list);
            found.extend(list.map(|list| format!("{path}: {list}")));
        }
    }
    assert!(
        found.is_empty(),
        "ask for the fault's effects instead: {found:#?}"
    );
}
