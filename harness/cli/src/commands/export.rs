//! `harness export` and `harness campaign export`: results without secrets, for a bug report or for CI.

use std::path::{Path, PathBuf};

use harness_core::exit::Exit;
use harness_engine::{
    campaign::stored,
    export::{CampaignExport, README, SharedCopy},
    failure::Failure,
    results::stored_files::{self, REPORTS},
};
use harness_report::number;
use harness_run::files::FileOwner;
use serde_json::json;

use super::convert;
use crate::{
    args::{campaign::CampaignExportArgs, export::ExportArgs},
    terminal,
};

pub fn export(args: ExportArgs) -> Result<Exit, Failure> {
    let copy =
        SharedCopy::with_node_files(&args.results, &args.run, &args.redact, args.with_node_files)?;
    let default_name = PathBuf::from(format!("{}.tar.gz", copy.name));
    let path = match args.output {
        Some(folder) if folder.is_dir() => folder.join(default_name),
        other => other.unwrap_or(default_name),
    };
    let archive = copy.archive()?;
    write_for_user(&path, &archive)?;
    let problem = copy.replay_problem();
    if let Some(problem) = &problem {
        terminal::eprint(&format!(
            "warning: the archive can be checked, but not replayed: {problem}"
        ));
    }
    if args.json {
        crate::json::print(json!({
            "run": copy.name,
            "archive": path.to_string_lossy(),
            "size_bytes": archive.len(),
            "redacted": copy.changes.redacted,
            "unredacted": copy.changes.unredacted,
            "replay_problem": problem,
            "left_out": copy.changes.left_out,
        }));
        return Ok(Exit::Valid);
    }
    for line in copy.changes.lines() {
        terminal::eprint(&line);
    }
    terminal::eprint(&format!(
        "{}; start with {}/{README} in it",
        number::bytes(archive.len() as u64),
        copy.name
    ));
    terminal::print(&path.display().to_string());
    Ok(Exit::Valid)
}

pub fn campaign(args: &CampaignExportArgs) -> Result<Exit, Failure> {
    let mut export = CampaignExport::of(stored::find(&args.campaign, &args.results)?);
    export.source.clone_from(&args.source);
    export.further_secrets.clone_from(&args.redact);
    export.with_node_files = args.with_node_files;
    for note in export.write(&args.output)? {
        terminal::eprint(&note);
    }
    let shown = args.output.display().to_string();
    if let Some(owner) = FileOwner::from_sudo() {
        owner
            .chown_tree(&args.output)
            .map_err(|error| Failure::because(&shown, &error))?;
    }
    terminal::print(&shown);
    Ok(Exit::Valid)
}

/// Writes an output file, which under sudo belongs to the invoking user.
pub fn write_for_user(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    stored_files::refuse_to_replace(path, &REPORTS)?;
    convert::write_file(path, bytes)?;
    match FileOwner::from_sudo().filter(|_| path.is_file() && !path.is_symlink()) {
        Some(owner) => owner
            .chown(path)
            .map_err(|error| Failure::because(&path.display().to_string(), &error)),
        None => Ok(()),
    }
}
