//! `harness prune`: removes the runs that no rule keeps.
//!
//! Whatever the rules say, it leaves a run in progress, a run whose ledger has faults to heal, and every
//! folder that is not a run's. It always removes the folder of a run that could not begin. Links are never
//! followed, and a run with a mount point in it stays.

mod mounts;

use std::{collections::BTreeSet, fs, io, path::Path, time::Duration};

use harness_core::{exit::Exit, fault::FaultRecord, length, verdict::Verdict};
use harness_engine::{
    failure::{Failure, chain, write_remedy},
    results::{
        self,
        catalog::{self, Catalog},
        origin, stored_files,
    },
};
use harness_report::{number, runs::index::IndexedRun, text::shell_word};
use harness_run::{
    clock, files,
    load::{load_faults, load_meta},
    running,
    store::RunFolder,
};
use serde_json::json;

use crate::{args::prune::PruneArgs, terminal};

enum KeepRule {
    Newest(usize),
    YoungerThan(Duration),
    Failed,
    NewestOfEachSignature,
}

impl KeepRule {
    fn parse(text: &str) -> Result<Self, Failure> {
        let rule = match text.trim() {
            "failed" => Some(Self::Failed),
            "signatures" => Some(Self::NewestOfEachSignature),
            // `3m` may be meant as months, and the mistake cannot be undone.
            time if time.ends_with(['m', 'M']) => None,
            time if time.contains(char::is_alphabetic) => {
                length::parse(time).map(Self::YoungerThan)
            }
            count => count.parse().ok().map(Self::Newest),
        };
        rule.ok_or_else(|| {
            Failure::usage(format!("keep: {text:?} is not a rule; write a number of runs (100), an age (30min, 12h, 14d), failed or signatures"))
        })
    }
}

/// The runs that no rule keeps. `runs` is ordered newest first.
fn unwanted<'a>(runs: &'a [IndexedRun], rules: &[KeepRule], now_s: u64) -> Vec<&'a IndexedRun> {
    let mut seen = BTreeSet::new();
    let mut unwanted = Vec::new();
    for (newer, run) in runs.iter().enumerate() {
        let seen_before = seen.len();
        seen.extend(run.signatures.iter().map(|signature| &signature.id));
        let keeps = |rule: &KeepRule| match rule {
            KeepRule::Newest(count) => newer < *count,
            KeepRule::YoungerThan(age) => run
                .started_s
                .is_none_or(|start_s| now_s.saturating_sub(start_s) < age.as_secs()),
            KeepRule::Failed => run.verdict == Some(Verdict::Invalid),
            KeepRule::NewestOfEachSignature => seen.len() > seen_before,
        };
        if !rules.iter().any(keeps) {
            unwanted.push(run);
        }
    }
    unwanted
}

/// Whether `meta.json` carries the folder's name, or was left empty in a folder that is named like a run.
fn is_run(folder: &RunFolder) -> bool {
    match load_meta(folder) {
        Ok(meta) => meta.id == folder.id(),
        Err(_) => {
            let meta = fs::symlink_metadata(folder.path("meta.json"));
            folder.started_s().is_some() && meta.is_ok_and(|file| file.is_file() && file.len() == 0)
        }
    }
}

/// Whether a run made the folder and then could not write `meta.json`, as on a full disk. Such a folder holds
/// at most its markers, the copies of the run's inputs, and unfinished files.
fn never_began(folder: &RunFolder) -> bool {
    let precedes_meta = |entry: io::Result<fs::DirEntry>| {
        entry.is_ok_and(|entry| {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_input =
                name.ends_with(".yaml") && stored_files::is_recorded_by_a_run(Path::new(&name));
            let is_marker = name == running::FILE || name == origin::FILE;
            let is_unfinished = name.starts_with('.') && name.ends_with(".tmp");
            entry.metadata().is_ok_and(|file| {
                file.is_file() && (is_input || is_unfinished || is_marker || file.len() == 0)
            })
        })
    };
    folder.started_s().is_some()
        && fs::read_dir(folder.folder()).is_ok_and(|mut entries| entries.all(precedes_meta))
}

/// Why a run must stay although no rule keeps it.
fn protection(runs: &Path, folder: &RunFolder) -> Option<String> {
    if folder.process().is_some() {
        return Some("it is running".to_owned());
    }
    match mounts::crossed(runs, folder.folder()) {
        Ok(None) => {}
        Ok(Some(point)) => {
            return Some(format!(
                "{} is a mount point; unmount it, and prune again",
                point.display()
            ));
        }
        Err(error) => return Some(format!("its mount points cannot be listed: {error}")),
    }
    match load_faults(&folder.path("ledger.jsonl"), &mut Vec::new()) {
        Err(error) => Some(format!("its faults may need healing: {}", chain(&error))),
        Ok(faults) => faults.iter().any(FaultRecord::blocks_a_run).then(|| {
            let path = shell_word(&folder.folder().to_string_lossy());
            format!("its ledger has faults to heal; harness lab heal --run {path}, or delete the folder if its lab is gone")
        }),
    }
}

/// Removes `meta.json` last, so that the next prune recognizes what an interrupted one left.
fn remove(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else if entry.file_name() != "meta.json" {
            fs::remove_file(entry.path())?;
        }
    }
    fs::remove_dir_all(folder)
}

pub fn prune(args: PruneArgs) -> Result<Exit, Failure> {
    let rules: Vec<_> = args
        .keep
        .iter()
        .map(|text| KeepRule::parse(text))
        .collect::<Result<_, _>>()?;
    let folder_of = |run: &IndexedRun| RunFolder::at(&args.results.join(&run.folder));
    let (stubs, stored): (Vec<_>, Vec<_>) = Catalog::open(&args.results)
        .runs()?
        .into_iter()
        // The points of a sweep stay with it.
        .filter(|run| !Path::new(&run.folder).starts_with(harness_run::store::SWEEPS))
        .partition(|run| !run.running && never_began(&folder_of(run)));
    let (runs, others): (Vec<_>, Vec<_>) = stored
        .into_iter()
        .partition(|run| run.running || is_run(&folder_of(run)));
    let not_a_run = "it has no meta.json with the folder's name as id";
    let mut protected: Vec<_> = others
        .iter()
        .map(|other| (folder_of(other), not_a_run.to_owned()))
        .collect();
    let (mut removed, mut freed_bytes, mut exit) = (Vec::new(), 0, Exit::Valid);
    for folder in unwanted(&runs, &rules, clock::wall_ns() / number::NS_PER_S)
        .into_iter()
        .chain(&stubs)
        .map(folder_of)
    {
        if let Some(why) = protection(results::store(&args.results).root(), &folder) {
            protected.push((folder, why));
            continue;
        }
        let path = folder.folder();
        let contents = files::tree(path).unwrap_or_default();
        if !args.dry_run
            && let Err(error) = remove(path)
        {
            terminal::eprint(&format!(
                "harness: remove {}: {error}; {}, and prune again",
                path.display(),
                write_remedy(&error)
            ));
            exit = Exit::HarnessFailure;
            continue;
        }
        freed_bytes += contents.iter().map(|(_, file)| file.len()).sum::<u64>();
        removed.push(path.display().to_string());
    }
    print(
        &args,
        &removed,
        &protected,
        runs.len() + stubs.len() - removed.len(),
        freed_bytes,
    );
    if !args.dry_run && !removed.is_empty() {
        catalog::refresh_index(&args.results);
        results::store(&args.results)
            .repair_latest()
            .map_err(Failure::harness_of)?;
    }
    Ok(exit)
}

fn print(
    args: &PruneArgs,
    removed: &[String],
    protected: &[(RunFolder, String)],
    kept: usize,
    freed_bytes: u64,
) {
    if args.json {
        let protected = protected
            .iter()
            .map(|(folder, why)| json!({"folder": folder.folder().to_string_lossy(), "why": why}));
        return crate::json::print(json!({
            "dry_run": args.dry_run,
            "removed": removed,
            "protected": Vec::from_iter(protected),
            "kept": kept,
            "freed_bytes": freed_bytes,
        }));
    }
    let verb = if args.dry_run {
        "would remove"
    } else {
        "removed"
    };
    for folder in removed {
        terminal::print(&format!("{verb} {folder}"));
    }
    for (folder, why) in protected {
        terminal::print(&format!("kept {}: {why}", folder.folder().display()));
    }
    terminal::print(&format!(
        "{verb} {} ({}), leaving {kept}",
        number::counted(removed.len() as u64, "run"),
        number::bytes(freed_bytes)
    ));
}
