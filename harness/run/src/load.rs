//! Loads a stored run for checkers and reports.
//!
//! Missing and torn files are reported in `remarks`, so a killed run can be loaded. Malformed files are
//! errors, except `verdict.json`, which can be made again, and a file whose length shows that it is damaged.

use std::{
    fs, io,
    num::NonZero,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    thread::available_parallelism,
};

use harness_checkers::inputs::RunPart;
use harness_core::{
    fault::{self, FaultRecord, LedgerError},
    format::{self, Format, FormatError},
    history::History,
    lazy::HistoryText,
    meta::{Meta, Plan},
    verdict::{Budget, CheckInput, Exhausted, LogText, Unlimited, VerdictFile},
    view::{self, View, ViewError},
};
use thiserror::Error;

use crate::{
    integrity,
    map::Mapped,
    memory::space_limit_bytes,
    store::{RunFolder, StoreError, failed},
};

mod foreign_members;

/// Maximum number of log files; further ones are skipped with a remark.
pub const LOG_FILE_LIMIT: usize = 10_000;
/// Maximum directory depth under `logs`.
const LOG_DEPTH_LIMIT: usize = 16;
/// Maximum number of helper threads for parsing a history.
const READERS_LIMIT: usize = 4;

/// Why a run cannot be loaded.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LoadError {
    /// A file cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{} has no meta.json", path.display())]
    NoMeta { path: PathBuf },
    /// The history is malformed or exceeds the budget.
    #[error("read {}", path.display())]
    History { path: PathBuf, source: FormatError },
    /// The ledger is malformed.
    #[error("read {}", path.display())]
    Ledger { path: PathBuf, source: LedgerError },
    /// The membership views are malformed.
    #[error("read {}", path.display())]
    Views { path: PathBuf, source: ViewError },
}

/// A log of a node.
#[derive(Debug)]
pub struct LoadedLog {
    pub node: String,
    /// Its path under `logs/<node>/`.
    pub path: String,
    pub bytes: Mapped,
}

/// A stored run.
#[derive(Debug)]
pub struct LoadedRun {
    pub folder: RunFolder,
    pub meta: Meta,
    /// The faults as planned.
    pub plan: Plan,
    /// The faults recorded in the ledger.
    pub faults: Vec<FaultRecord>,
    pub history: History,
    /// False if the history did not fit into memory; then only the small files were loaded.
    pub history_fits: bool,
    /// Membership views; empty if the run had no sampler.
    pub views: Vec<View>,
    /// The stored verdict, if any.
    pub verdict: Option<VerdictFile>,
    /// Whether `verdict.json` exists, but does not hold a verdict.
    pub verdict_is_malformed: bool,
    /// Logs of the nodes, by node and path.
    pub logs: Vec<LoadedLog>,
    /// Warnings about missing or torn files.
    pub remarks: Vec<String>,
}

impl LoadedRun {
    /// Reads a run's folder.
    /// Fails if there is no `meta.json`, or a file is malformed.
    pub fn load(folder: RunFolder) -> Result<Self, LoadError> {
        Self::load_within(folder, &Unlimited)
    }

    /// Reads a run's folder within a memory budget.
    /// Fails if there is no `meta.json`, a file is malformed, or there are too many operations.
    pub fn load_within(folder: RunFolder, budget: &dyn Budget) -> Result<Self, LoadError> {
        let meta = load_meta(&folder)?;
        let mut remarks = Vec::new();
        let plan = match folder.read_json("plan.json")? {
            Some(plan) => plan,
            None => {
                remarks.push("plan.json is missing".to_owned());
                Plan::default()
            }
        };
        let (verdict, verdict_is_malformed) = load_verdict(&folder, &mut remarks)?;
        let changed = integrity::changed_files(&folder, &meta);
        let is_changed = |part| changed.iter().any(|damage| damage.part == Some(part));
        let history = load_history(&folder.path("history.jsonl"), budget, &mut remarks);
        let history = or_empty(history, is_changed(RunPart::History))?;
        // The faults of a malformed ledger may need healing, so that is never passed over.
        let faults = load_faults(&folder.path("ledger.jsonl"), &mut remarks)?;
        let views = load_views(&folder.path("views.jsonl"), &mut remarks);
        let mut views = or_empty(views, is_changed(RunPart::Views))?;
        foreign_members::limit(&meta, &mut views);
        let logs = load_logs(&folder.path("logs"), &mut remarks);
        Ok(Self {
            folder,
            meta,
            plan,
            faults,
            history,
            history_fits: true,
            views,
            verdict,
            verdict_is_malformed,
            logs,
            remarks,
        })
    }

    /// Reads only the small files, for a run whose history does not fit into memory.
    /// Fails if there is no `meta.json`, or a file is malformed.
    pub fn load_without_history(folder: RunFolder) -> Result<Self, LoadError> {
        let mut remarks = Vec::new();
        let (verdict, verdict_is_malformed) = load_verdict(&folder, &mut remarks)?;
        Ok(Self {
            meta: load_meta(&folder)?,
            plan: folder.read_json("plan.json")?.unwrap_or_default(),
            faults: load_faults(&folder.path("ledger.jsonl"), &mut remarks)?,
            verdict,
            verdict_is_malformed,
            history: History::default(),
            history_fits: false,
            views: Vec::new(),
            logs: Vec::new(),
            remarks,
            folder,
        })
    }

    /// Reads the small files and the logs.
    pub fn load_with_logs(folder: RunFolder) -> Result<Self, LoadError> {
        let mut run = Self::load_without_history(folder)?;
        run.logs = load_logs(&run.folder.path("logs"), &mut run.remarks);
        Ok(run)
    }

    /// Logs as checkers take them.
    pub fn log_texts(&self) -> Vec<LogText<'_>> {
        self.logs
            .iter()
            .map(|log| LogText {
                node: &log.node,
                path: &log.path,
                bytes: &log.bytes,
            })
            .collect()
    }

    /// Builds the checker input. `logs` comes from [`Self::log_texts`].
    pub fn input<'a>(&'a self, logs: &'a [LogText<'a>]) -> CheckInput<'a> {
        CheckInput {
            history: &self.history,
            faults: &self.faults,
            logs,
            views: &self.views,
            meta: &self.meta,
        }
    }
}

/// Reads a run's `meta.json`.
/// Fails if there is no `meta.json`, or it is malformed.
pub fn load_meta(folder: &RunFolder) -> Result<Meta, LoadError> {
    let mut meta = folder
        .read_json("meta.json")?
        .ok_or_else(|| LoadError::NoMeta {
            path: folder.folder().to_owned(),
        })?;
    // Every reader of a run's files begins here.
    for path in crate::files::paths_in(folder.folder()) {
        crate::files::refuse_endless(&path).map_err(failed("read", &path))?;
    }
    harness_workloads::systems::complete(&mut meta);
    Ok(meta)
}

/// The number of helper threads for parsing. 0 if address space is limited, since each thread reserves some.
pub fn readers() -> usize {
    static PROCESSORS: OnceLock<usize> = OnceLock::new();
    if space_limit_bytes().is_some() {
        return 0;
    }
    let count = || available_parallelism().map_or(1, NonZero::get);
    (*PROCESSORS.get_or_init(count)).min(READERS_LIMIT)
}

/// Reports to the budget an allocation that the OS refused.
pub fn refused(budget: &dyn Budget, memory_bytes: u64) -> Exhausted {
    let _ = budget.spend(memory_bytes);
    Exhausted::Memory
}

/// The stored verdict, and whether its file is malformed.
fn load_verdict(
    folder: &RunFolder,
    remarks: &mut Vec<String>,
) -> Result<(Option<VerdictFile>, bool), StoreError> {
    Ok(match folder.read_verdict()? {
        Ok(verdict) => (verdict, false),
        Err(remark) => {
            remarks.push(remark);
            (None, true)
        }
    })
}

/// Loads a damaged file as empty if it cannot be parsed: no checker will read it.
fn or_empty<T: Default>(loaded: Result<T, LoadError>, is_damaged: bool) -> Result<T, LoadError> {
    match loaded {
        Err(LoadError::History {
            source: FormatError::Exhausted(_),
            ..
        }) => loaded,
        Err(_) if is_damaged => Ok(T::default()),
        _ => loaded,
    }
}

fn load_history(
    path: &Path,
    budget: &dyn Budget,
    remarks: &mut Vec<String>,
) -> Result<History, LoadError> {
    let mapped = match Mapped::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            remarks.push("history.jsonl is missing".to_owned());
            return Ok(History::default());
        }
        // Address space is limited.
        Err(error) if error.kind() == io::ErrorKind::OutOfMemory => {
            let needed = fs::metadata(path).map_or(0, |metadata| metadata.len());
            return Err(LoadError::History {
                path: path.to_owned(),
                source: FormatError::Exhausted(refused(budget, needed)),
            });
        }
        mapped => mapped.map_err(failed("read", path))?,
    };
    let text = Arc::new(HistoryText::new(Box::new(mapped), Format::Ours));
    let history = format::open(&text, readers(), budget).map_err(|source| LoadError::History {
        path: path.to_owned(),
        source,
    })?;
    let file_remarks = history.remarks.iter();
    remarks.extend(file_remarks.map(|remark| format!("history.jsonl: {remark}")));
    Ok(history)
}

/// Reads a ledger's fault records.
pub fn load_faults(path: &Path, remarks: &mut Vec<String>) -> Result<Vec<FaultRecord>, LoadError> {
    let bytes = match crate::files::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            remarks.push("ledger.jsonl is missing".to_owned());
            return Ok(Vec::new());
        }
        bytes => bytes.map_err(failed("read", path))?,
    };
    let lines = fault::decode(&bytes).map_err(|source| LoadError::Ledger {
        path: path.to_owned(),
        source,
    })?;
    Ok(fault::fold(&lines))
}

/// Only membership runs have views, so a missing file needs no remark. An empty one, left by a controller
/// that was killed before writing the header, is not an error either.
fn load_views(path: &Path, remarks: &mut Vec<String>) -> Result<Vec<View>, LoadError> {
    let bytes = match crate::files::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        bytes => bytes.map_err(failed("read", path))?,
    };
    if bytes.is_empty() {
        remarks.push("views.jsonl is empty".to_owned());
        return Ok(Vec::new());
    }
    let (views, file_remarks) = view::decode(&bytes).map_err(|source| LoadError::Views {
        path: path.to_owned(),
        source,
    })?;
    remarks.extend(
        file_remarks
            .iter()
            .map(|remark| format!("views.jsonl: {remark}")),
    );
    Ok(views)
}

/// Returns logs sorted by node and path. Unreadable ones are skipped with a remark.
fn load_logs(root: &Path, remarks: &mut Vec<String>) -> Vec<LoadedLog> {
    let mut paths = Vec::new();
    collect(root, LOG_DEPTH_LIMIT, &mut paths, remarks);
    paths.sort();
    if paths.len() > LOG_FILE_LIMIT {
        let count = paths.len() - LOG_FILE_LIMIT;
        remarks.push(format!(
            "{count} logs beyond {LOG_FILE_LIMIT} were left out"
        ));
        paths.truncate(LOG_FILE_LIMIT);
    }
    let mut logs = Vec::new();
    for path in paths {
        let Ok(inside) = path.strip_prefix(root) else {
            continue;
        };
        let mut parts = inside.components();
        let node = parts.next().map(|part| part.as_os_str().to_string_lossy());
        let rest = parts.as_path().to_string_lossy();
        let (Some(node), false) = (node, rest.is_empty()) else {
            continue;
        };
        match Mapped::open(&path) {
            Ok(bytes) => logs.push(LoadedLog {
                node: node.into_owned(),
                path: rest.into_owned(),
                bytes,
            }),
            Err(error) => remarks.push(format!("logs/{}: {error}", inside.display())),
        }
    }
    logs
}

fn collect(folder: &Path, depth: usize, paths: &mut Vec<PathBuf>, remarks: &mut Vec<String>) {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return,
        Err(error) => {
            remarks.push(format!("{}: {error}", folder.display()));
            return;
        }
        Ok(entries) => entries,
    };
    for entry in entries.flatten() {
        let path = entry.path();
        match entry.file_type() {
            Ok(kind) if kind.is_dir() && depth > 0 => collect(&path, depth - 1, paths, remarks),
            // Collect one more than the limit, so that the caller detects the overflow.
            Ok(kind) if kind.is_file() && paths.len() <= LOG_FILE_LIMIT => paths.push(path),
            _ => {}
        }
    }
}
