//! Stored runs: loading them, writing their reports, and their index, signatures and known defects.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use harness_core::{exit::Exit, meta::Meta, verdict::VerdictFile};
use harness_report::{
    Model, ReportInput, RunFile, html,
    internal::model_with_known_defects,
    junit,
    model::warning::{self, Warning},
    summary, text,
};
use harness_run::{
    check::{LimitedBudget, Limits},
    files::FileOwner,
    integrity::{self, Damage},
    judge::{JudgeError, JudgedRun, Judging},
    load::LoadedRun,
    memory::MIB,
    node_files, running,
    store::{RunFolder, RunStore},
};

use crate::{
    failure::{Failure, chain, write_remedy},
    observer,
    options::{common_default, parse_time},
    paths::without_parents,
    secrets::ConfigurationFiles,
};

mod api_checks;
mod by_hand;
pub mod catalog;
pub mod known;
mod novelty;
pub mod origin;
pub(crate) mod page;
pub(crate) mod repeat;
mod scenario;
pub mod signatures;
pub mod stored_files;

use self::repeat::relocated;
pub use self::scenario::without_files;

/// File name of the HTML report.
pub const PAGE: &str = "report.html";

/// Opens the run store. Under sudo, new files belong to the invoking user.
pub fn store(results: &Path) -> RunStore {
    RunStore::new(results, FileOwner::from_sudo())
}

/// Loads a run and reports missing or torn files. A missing run exits with 254, one over the memory limit
/// with 2. A run whose `verdict.json` is malformed is judged again.
pub fn load(
    store: &RunStore,
    which: &str,
    memory_mib: u64,
    memory_set_by: &'static str,
) -> Result<LoadedRun, Failure> {
    let folder = store.open(which).map_err(Failure::usage_of)?;
    let folder = require_finished(folder)?;
    let limits = Limits {
        time: Duration::MAX,
        memory_bytes: memory_mib.saturating_mul(MIB),
        memory_set_by,
    };
    let loading = LimitedBudget::start(limits);
    let mut run =
        LoadedRun::load_within(folder, &loading).map_err(|error| match loading.refusal() {
            Some(refusal) => Failure {
                exit: Exit::Unknown,
                message: format!("{}: {refusal}", chain(&error)),
            },
            None => Failure::usage(chain(&error)),
        })?;
    print_remarks(&run, &integrity::damage(&run));
    if run.verdict_is_malformed {
        observer::note(&format!("{}: judging the run again", run.folder.id()));
        let time = parse_time(
            "timeout",
            common_default("check-timeout").unwrap_or_default(),
        )?;
        let folder = run.folder.clone();
        // Memory must not hold the history twice.
        drop(run);
        let judged = Judging::new(Limits { time, ..limits }).folder(folder)?;
        run = judged.run;
        run.verdict = Some(judged.verdict);
    }
    Ok(run)
}

/// Rejects a run in progress: its history is partial, and it will write its own verdict and reports.
pub fn require_finished(folder: RunFolder) -> Result<RunFolder, Failure> {
    match folder.process() {
        None => Ok(folder),
        Some(process) => Err(Failure::usage(format!(
            "{} is still running (process {process}); wait until it ends, or name another run: harness list{} shows them",
            folder.id(),
            harness_run::store::results_folder(folder.folder())
                .map(flag)
                .unwrap_or_default()
        ))),
    }
}

fn print_remarks(run: &LoadedRun, damage: &[Damage]) {
    let damage = damage.iter().map(|damage| &damage.text);
    let damage = damage.filter(|text| !run.remarks.contains(text));
    for remark in run.remarks.iter().chain(&run.history.remarks).chain(damage) {
        observer::note(&format!("{}: {remark}", run.folder.id()));
    }
}

/// The stored verdict, or an error that suggests `harness check`.
pub fn stored_verdict(run: &LoadedRun) -> Result<VerdictFile, Failure> {
    run.verdict.clone().ok_or_else(|| {
        Failure::usage(format!(
            "{} was never judged; harness check {} does it",
            run.folder.id(),
            path_word(run.folder.folder())
        ))
    })
}

/// The warnings of a stored run's checkers; none if it has no verdict that can be read.
pub fn warnings_of(folder: &Path) -> Vec<Warning> {
    let run = LoadedRun::load_without_history(RunFolder::at(folder)).ok();
    let verdict = run.and_then(|run| run.verdict);
    verdict.as_ref().map_or_else(Vec::new, warning::of_verdict)
}

/// The timeout for each checker and the memory limit for the whole command.
pub fn limits(timeout: &str, memory_mib: u64) -> Result<Limits, Failure> {
    Ok(Limits {
        time: parse_time("timeout", timeout)?,
        memory_bytes: memory_mib.saturating_mul(MIB),
        memory_set_by: "--memory",
    })
}

impl From<JudgeError> for Failure {
    fn from(error: JudgeError) -> Self {
        Self::usage(chain(&error))
    }
}

/// Judges a stored run, and reports what was missing or torn.
pub fn judge_run(folder: RunFolder, judging: &Judging<'_>) -> Result<JudgedRun, Failure> {
    let judged = judging.folder(folder)?;
    print_remarks(&judged.run, &judged.damage);
    Ok(judged)
}

/// A folder for display: relative if it is below the current directory, and otherwise absolute.
pub fn display_path(folder: &Path) -> PathBuf {
    let folder = &*without_parents(folder);
    let current = std::env::current_dir().and_then(std::fs::canonicalize);
    match current {
        Ok(current) if current == folder => ".".into(),
        Ok(current) => folder.strip_prefix(&current).unwrap_or(folder).to_owned(),
        Err(_) => folder.to_owned(),
    }
}

/// A path as one word of a printed command.
pub fn path_word(path: &Path) -> String {
    text::shell_word(&display_path(path).to_string_lossy())
}

/// What a printed command needs to find these results: ` --results DIR`, or nothing for the default folder.
pub fn flag(results: &Path) -> String {
    match path_word(results) {
        word if Some(word.as_str()) == common_default("results") => String::new(),
        word => format!(" --results {word}"),
    }
}

fn files_of(folder: &Path) -> Vec<(String, u64)> {
    let mut found = Vec::new();
    let mut open = vec![folder.to_owned()];
    while let Some(next) = open.pop() {
        for entry in std::fs::read_dir(next).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(meta) if meta.is_dir() => open.push(entry.path()),
                Ok(_) if entry.file_name() == origin::FILE => {}
                // This marker is removed when the run ends.
                Ok(_) if entry.file_name() == running::FILE => {}
                Ok(meta) => {
                    let path = entry.path();
                    let name = path.strip_prefix(folder).unwrap_or(&path);
                    found.push((name.display().to_string(), meta.len()));
                }
                Err(_) => {}
            }
        }
    }
    found.sort();
    found
}

/// What the run's reports show. `page` is set only if the HTML report exists.
pub fn model(run: &LoadedRun, verdict: &VerdictFile) -> Model {
    model_with_known(run, verdict, known::KnownSignatures::built_in())
}

/// As [`model`], with the list of the defects that it calls known.
pub(crate) fn model_with_known(
    run: &LoadedRun,
    verdict: &VerdictFile,
    known: &known::KnownSignatures,
) -> Model {
    let folder = display_path(run.folder.folder()).display().to_string();
    // The run's folder may have been moved.
    let repeat = relocated(&run.meta, run.folder.folder());
    let mut model = build_model(run, verdict, &folder, repeat, known);
    model.commands.extend(api_checks::command(run, verdict));
    model.depth_in_results = results_of(run).and_then(|results| {
        let folder = run.folder.folder().canonicalize().ok()?;
        Some(folder.strip_prefix(results).ok()?.iter().count())
    });
    model
}

fn results_of(run: &LoadedRun) -> Option<PathBuf> {
    let folder = run.folder.folder().canonicalize().ok()?;
    harness_run::store::results_folder(&folder).map(Path::to_owned)
}

/// As [`model`], with the folder and the repeat arguments that the output is to show.
pub fn model_as(
    run: &LoadedRun,
    verdict: &VerdictFile,
    folder: &str,
    repeat: Vec<String>,
) -> Model {
    let known = known::KnownSignatures::built_in();
    build_model(run, verdict, folder, repeat, known)
}

fn build_model(
    run: &LoadedRun,
    verdict: &VerdictFile,
    folder: &str,
    repeat: Vec<String>,
    known: &known::KnownSignatures,
) -> Model {
    let logs = run.log_texts();
    let files = files_of(run.folder.folder());
    let files: Vec<RunFile<'_>> = files
        .iter()
        .map(|(path, size_bytes)| RunFile {
            path,
            size_bytes: *size_bytes,
        })
        .collect();
    let meta = Meta {
        repeat: without_files(run, repeat),
        ..run.meta.clone()
    };
    let input = ReportInput {
        meta: &meta,
        plan: &run.plan,
        faults: &run.faults,
        history: &run.history,
        views: &run.views,
        verdict,
        logs: &logs,
        folder,
        files: &files,
    };
    let matcher = known.matcher_for(run, verdict);
    let known_defect = |signature: &_| matcher.find(signature)?.title.clone();
    let interventions = scenario::interventions(run);
    let mut model = model_with_known_defects(&input, interventions.as_deref(), &known_defect);
    model.scenario = scenario::view(run, verdict, &model);
    scenario::name_failed_step(run, &mut model);
    scenario::name_skipped_phases(run, &mut model);
    for node in &mut model.nodes {
        let name = node_files::backtrace_file(&node.name);
        let path = run.folder.path(&name);
        // Neither the file nor its folder may be a link.
        if files.iter().any(|file| file.path == name)
            && path.symlink_metadata().is_ok_and(|file| file.is_file())
            && let Ok(text) = std::fs::read_to_string(path)
        {
            node.add_backtrace(name, &text);
        }
    }
    novelty::add(run, &matcher, &mut model);
    by_hand::add(&run.meta, &mut model);
    let shrunk = scenario::shrunk(run, &model);
    model.commands.extend(shrunk);
    if !run.history_fits {
        model = model.without_history();
    }
    if !run.folder.path(PAGE).is_file() {
        model.page = None;
    }
    model
}

/// Writes the verdict (if given or made again), the summary, the JUnit file and, if the history was loaded, the HTML
/// report. Every file is attempted. `model.page` is cleared if the HTML report was not written.
/// Errors: names the files that were not written, why, and what to do: exit 255.
pub fn write_results(
    run: &LoadedRun,
    verdict: Option<&VerdictFile>,
    model: &mut Model,
) -> Result<(), Failure> {
    let folder = &run.folder;
    let verdict = verdict.or(run.verdict.as_ref().filter(|_| run.verdict_is_malformed));
    let mut lacking: Vec<&str> = Vec::new();
    let mut first: Option<(String, &str)> = None;
    let mut note = |name: &'static str, error: &(dyn std::error::Error + 'static)| {
        lacking.push(name);
        first.get_or_insert_with(|| (chain(error), write_remedy(error)));
    };
    if let Some(Err(error)) = verdict.map(|verdict| folder.write_verdict(verdict)) {
        note("verdict.json", &error);
    }
    let secrets = ConfigurationFiles::of_run(folder.folder()).secrets()?;
    if let Some(Err(error)) = verdict
        .or(run.verdict.as_ref())
        .map(|verdict| api_checks::write(run, verdict, &secrets))
    {
        note(harness_workloads::check::FOLDER, &error);
    }
    let published = [
        (
            "summary.md",
            Ok(secrets.redact_markdown(&summary::render(model))),
        ),
        (
            "junit.xml",
            junit::render(model).map(|xml| secrets.redact_xml(&xml)),
        ),
    ];
    let render_page = || html::render(model).map(|page| secrets.redact_page(page));
    let page = model.history_read.then(|| (PAGE, render_page()));
    let has_page = page.is_some();
    for (name, rendered) in published.into_iter().chain(page) {
        match rendered {
            Err(error) => note(name, &error),
            Ok(text) => {
                if let Err(error) = folder.write(name, text.as_bytes()) {
                    note(name, &error);
                }
            }
        }
    }
    let path = display_path(folder.folder()).display().to_string();
    let has_page = has_page && !lacking.contains(&PAGE);
    model.page = has_page.then(|| format!("{path}/{PAGE}"));
    let Some((why, first_step)) = first else {
        return Ok(());
    };
    let target = text::shell_word(&path);
    let command = match verdict {
        Some(_) => format!("harness check {target}"),
        None => format!(
            "harness report {target}; or write the page elsewhere: harness report {target} --output FILE"
        ),
    };
    Err(Failure::harness(format!(
        "not written: {} ({why}); {first_step}, then {command}",
        lacking.join(", ")
    )))
}

/// The exit code of a judged run.
pub fn exit(meta: &Meta, verdict: &VerdictFile) -> Exit {
    let mut exit = Exit::from(verdict.verdict);
    if meta.lab_dirty {
        exit = exit.worst(Exit::LabDirty);
    }
    if meta.interrupted {
        exit = exit.worst(Exit::Interrupted);
    }
    if !meta.harness_failures.is_empty() {
        exit = exit.worst(Exit::HarnessFailure);
    }
    exit
}
