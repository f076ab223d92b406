//! Asks cargo for the test programs, and each program for its tests.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

use crate::needs::Need;

/// One set of features for everything, or else cargo builds the workspace again for each set.
const CARGO_TEST: [&str; 4] = ["test", "--workspace", "--all-features", "--locked"];
/// Starts the `ignore` reason of a function that only another test may run.
const HELPER: &str = "helper: ";

pub struct Workspace {
    pub target: PathBuf,
    pub tests: Vec<Test>,
}

pub struct Test {
    pub package: String,
    pub name: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    pub folder: PathBuf,
    pub needs: BTreeSet<Need>,
    /// The reason of an `ignore` that names no need.
    pub ignored: Option<String>,
}

impl Test {
    pub fn title(&self) -> String {
        format!("{} {}", self.package, self.name)
    }

    pub fn has(&self, need: Need) -> bool {
        self.needs.contains(&need)
    }
}

#[derive(Deserialize)]
struct CargoMetadata {
    packages: Vec<Package>,
    target_directory: PathBuf,
    workspace_root: PathBuf,
}

#[derive(Deserialize)]
struct Package {
    id: String,
    name: String,
    manifest_path: PathBuf,
}

/// A message of cargo about a program that it built.
#[derive(Deserialize)]
struct Artifact {
    package_id: String,
    target: CargoTarget,
    profile: CargoProfile,
    executable: String,
}

#[derive(Deserialize)]
struct CargoTarget {
    name: String,
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct CargoProfile {
    test: bool,
}

pub fn workspace() -> Result<Workspace> {
    let cargo = env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let metadata = stdout(&cargo, &["metadata", "--no-deps", "--format-version=1"])?;
    let metadata: CargoMetadata = serde_json::from_str(&metadata).context("cargo metadata")?;
    let build = [
        "--no-run",
        "--quiet",
        "--message-format=json-render-diagnostics",
    ];
    let messages = stdout(&cargo, &[&CARGO_TEST[..], &build].concat())?;
    let artifacts = messages
        .lines()
        .filter_map(|line| serde_json::from_str::<Artifact>(line).ok());
    let mut tests = Vec::new();
    for artifact in artifacts.filter(|artifact| artifact.profile.test) {
        let mut packages = metadata.packages.iter();
        let package = packages.find(|package| package.id == artifact.package_id);
        let package = package.with_context(|| format!("no package {}", artifact.package_id))?;
        tests.extend(tests_of(package, &artifact)?);
    }
    // rustdoc compiles and runs the examples in one step, so they count as one test.
    let examples = [&[&*cargo], &CARGO_TEST[..], &["--doc", "--no-fail-fast"]].concat();
    tests.push(Test {
        package: "documentation".to_owned(),
        name: "examples".to_owned(),
        command: examples.into_iter().map(str::to_owned).collect(),
        folder: metadata.workspace_root,
        needs: BTreeSet::new(),
        ignored: None,
    });
    tests.sort_by_key(Test::title);
    Ok(Workspace {
        target: metadata.target_directory,
        tests,
    })
}

fn tests_of(package: &Package, artifact: &Artifact) -> Result<Vec<Test>> {
    let program = &artifact.executable;
    let is_integration = artifact.target.kind == ["test"];
    let reasons = ignore_reasons(program)?;
    let mut tests = Vec::new();
    for path in list(program, &[])? {
        let reason = reasons.get(&path);
        if reason.is_some_and(|reason| reason.starts_with(HELPER)) {
            continue;
        }
        let name = match is_integration {
            true => format!("{}::{path}", artifact.target.name),
            false => path.clone(),
        };
        let declared = reason.and_then(|reason| Need::parse(reason)).transpose();
        let declared = declared.with_context(|| format!("{} {name}", package.name))?;
        let ignored = reason.filter(|_| declared.is_none()).cloned();
        let mut needs = declared.unwrap_or_default();
        if is_integration && is_live(&name) {
            needs.insert(Need::Lab);
        }
        let folder = package.manifest_path.parent().unwrap_or(Path::new("."));
        let arguments = [
            program,
            "--exact",
            &path,
            "--include-ignored",
            "--nocapture",
        ];
        tests.push(Test {
            package: package.name.clone(),
            name,
            command: arguments.map(str::to_owned).to_vec(),
            folder: folder.to_owned(),
            needs,
            ignored,
        });
    }
    Ok(tests)
}

/// Whether the name of the test's program or of one of its modules has the word `live`.
fn is_live(name: &str) -> bool {
    let modules = name.rsplit_once("::").map_or("", |(modules, _)| modules);
    modules.split([':', '_', '-']).any(|word| word == "live")
}

fn list(program: &str, more: &[&str]) -> Result<Vec<String>> {
    let listed = stdout(program, &[&["--list", "--format=terse"], more].concat())?;
    let names = listed.lines().filter_map(|it| it.strip_suffix(": test"));
    Ok(names.map(str::to_owned).collect())
}

/// A program prints the reasons only when it is asked to run its ignored tests and passes over them.
fn ignore_reasons(program: &str) -> Result<BTreeMap<String, String>> {
    let ignored = list(program, &["--ignored"])?;
    if ignored.is_empty() {
        return Ok(BTreeMap::new());
    }
    let mut arguments = vec!["--format=pretty", "--color=never", "--exact"];
    arguments.extend(ignored.iter().map(String::as_str));
    let printed = stdout(program, &arguments)?;
    let with_reason = |name: String| {
        let start = format!("test {name} ... ignored, ");
        let reason = printed.lines().find_map(|line| line.strip_prefix(&start));
        (name, reason.unwrap_or("ignored").to_owned())
    };
    Ok(ignored.into_iter().map(with_reason).collect())
}

fn stdout(program: &str, arguments: &[&str]) -> Result<String> {
    let line = || format!("{program} {}", arguments.join(" "));
    let mut command = Command::new(program);
    command.args(arguments).stderr(Stdio::inherit());
    let output = command.output().with_context(line)?;
    ensure!(output.status.success(), "{}: {}", line(), output.status);
    String::from_utf8(output.stdout).with_context(line)
}
