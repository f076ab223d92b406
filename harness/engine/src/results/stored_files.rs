//! Which files make up a stored run, campaign, sweep or search.

use std::{fs, path::Path};

use harness_config::options::Type;
use harness_run::{node_files, scenario};
use harness_workloads::{check, systems};

use super::PAGE;
use crate::failure::Failure;

const RUN_FILES: [&str; 17] = [
    "meta.json",
    "plan.json",
    "history.jsonl",
    "views.jsonl",
    harness_checkers::raft::FILE,
    harness_checkers::processor::FILE,
    harness_checkers::revisions::FILE,
    "ledger.jsonl",
    "verdict.json",
    "steps.json",
    harness_run::collect::CAPTURED,
    harness_run::coverage::FILE,
    harness_run::coverage::lines::FILE,
    "lanes.yaml",
    "lab.yaml",
    "system.yaml",
    scenario::COPY,
];
/// Files that `harness report` makes from the others.
pub const REPORTS: [&str; 3] = [PAGE, "summary.md", "junit.xml"];
/// The files of other stored folders; the first of each identifies such a folder.
const OTHER_FOLDERS: [&[&str]; 3] = [
    &[
        "runs.jsonl",
        "plan.json",
        "campaign.json",
        "campaign.yaml",
        "known.yaml",
        crate::paths::SEARCH_STATE,
    ],
    &["sweep.jsonl", "sweep.json"],
    &["shrink.json", "shrunk.yaml"],
];

/// Whether a run records a file of this name, which is relative to its folder.
pub fn is_recorded_by_a_run(name: &Path) -> bool {
    if let Ok(log) = name.strip_prefix("logs") {
        let is_hidden = log
            .iter()
            .any(|part| part.as_encoded_bytes().starts_with(b"."));
        return log.iter().count() > 1 && !is_hidden;
    }
    if name
        .strip_prefix("system")
        .is_ok_and(|file| file != Path::new(""))
    {
        return true;
    }
    if [node_files::BACKTRACES, check::FOLDER]
        .iter()
        .any(|folder| name.parent() == Some(Path::new(folder)))
    {
        return true;
    }
    let mut options = systems::SYSTEMS
        .all()
        .iter()
        .flat_map(|system| system.options);
    RUN_FILES.iter().any(|file| name == Path::new(file))
        || options.any(|option| {
            matches!(option.value, Type::File)
                && name == Path::new(&format!("{}.yaml", option.name))
        })
}

/// A user's own folder of histories may have a `meta.json` too.
fn is_run(folder: &Path) -> bool {
    let meta = folder.join("meta.json");
    meta.is_file()
        && (folder.join("ledger.jsonl").is_file()
            || fs::read_to_string(meta).is_ok_and(|text| text.contains("\"harness_version\"")))
}

/// Whether the folder holds stored results, and `name` is one of their records or of these reports.
fn is_stored_in(folder: &Path, name: &Path, reports: &[&str]) -> bool {
    let is_among = |files: &[&str]| files.iter().any(|file| name == Path::new(file));
    let is_report = is_among(reports);
    let is_file_of_run =
        is_report || is_recorded_by_a_run(name) || name.starts_with(node_files::FOLDER);
    if is_file_of_run && is_run(folder) {
        return true;
    }
    OTHER_FOLDERS.iter().any(|files| {
        let identifying_file = folder.join(files[0]);
        (is_report || is_among(files)) && identifying_file.is_file()
    })
}

/// Refuses an output file that would replace a record of a stored folder, or one of its `reports`.
pub fn refuse_to_replace(output: &Path, reports: &[&str]) -> Result<(), Failure> {
    let in_real_folder = || {
        let folder = std::path::absolute(output).ok()?.parent()?.canonicalize();
        Some(folder.ok()?.join(output.file_name()?))
    };
    let Some(real) = output.canonicalize().ok().or_else(in_real_folder) else {
        return Ok(());
    };
    for folder in real.ancestors().skip(1) {
        let name = real.strip_prefix(folder).unwrap_or(&real);
        if is_stored_in(folder, name, reports) {
            return Err(Failure::usage(format!(
                "{}: this is {} of the results stored in {}; name another file",
                output.display(),
                name.display(),
                folder.display()
            )));
        }
    }
    Ok(())
}
