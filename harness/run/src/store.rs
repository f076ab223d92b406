//! The run store: a folder for each run under `results/runs/`, and how to find one again.
//!
//! ```text
//! results/runs/<system-workload-nemesis>/<UTC time>-<id>/meta.json, plan.json, verdict.json, history.jsonl, …
//! results/runs/latest -> the newest
//! results/sweeps/<sweep>/<UTC time>/runs/<point>/<UTC time>-<id>/
//! ```
//!
//! JSON files are replaced as a whole or not at all; `history.jsonl` and `ledger.jsonl` only grow. So a
//! killed run leaves a folder that can be read, listed and checked.

use std::{
    collections::hash_map::RandomState,
    fs,
    hash::{BuildHasher, Hasher},
    io,
    path::{Component, Path, PathBuf},
    sync::Arc,
};

use harness_core::{
    meta::{Meta, Plan},
    order::OrderBy,
    verdict::{Verdict, VerdictFile},
};
use serde_json::Value;
use thiserror::Error;

use crate::{
    clock::RunClock,
    files::{self, FileOwner},
    ledger::{LedgerOpenError, LedgerWriter},
    recorder::{RecordError, Recorder},
    running::{self, RunningMarker},
    utc,
};

/// The link to the newest run.
pub const LATEST: &str = "latest";
/// The folder of all sweeps, beside `runs`.
pub const SWEEPS: &str = "sweeps";
/// Starts the names of the runs in which a sweep traces its operation. They are not judged.
pub const TRACE_PREFIX: &str = "000-trace";
/// Attempts to find an unused name for a new run.
const NAME_TRIES: usize = 16;
/// Maximum length of a folder name; file systems allow 255.
const NAME_LIMIT_BYTES: usize = 120;
const CANDIDATES_SHOWN: usize = 5;
/// Hexadecimal digits of an id after its time.
const SUFFIX_DIGITS: usize = 4;
const SUFFIX_MASK: u64 = (1 << (4 * SUFFIX_DIGITS)) - 1;

/// Why a run cannot be stored or found.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StoreError {
    #[error("{action} {}", path.display())]
    Io {
        /// For example `create`, `write` or `read`.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// There is no such run.
    #[error("no run {which:?} in {}", root.display())]
    NotFound { which: String, root: PathBuf },
    /// Several runs match.
    #[error("{which:?} may be {}; give more of the id", first_candidates(.candidates))]
    Ambiguous {
        which: String,
        /// The matching ids.
        candidates: Vec<String>,
    },
    /// Every name tried already exists.
    #[error("found no free name for a run in {}", path.display())]
    NoName { path: PathBuf },
}

fn first_candidates(ids: &[String]) -> String {
    match ids.split_at_checked(CANDIDATES_SHOWN) {
        Some((first, more @ [_, ..])) => format!("{} or {} more", first.join(", "), more.len()),
        _ => ids.join(" or "),
    }
}

pub(crate) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    let path = path.to_owned();
    move |source| StoreError::Io {
        action,
        path,
        source,
    }
}

/// Where runs are kept.
#[derive(Clone, Debug)]
pub struct RunStore {
    root: PathBuf,
    owner: Option<FileOwner>,
}

/// One run in a list.
#[derive(Clone, Debug)]
pub struct RunEntry {
    pub folder: RunFolder,
    /// `<system-workload-nemesis>`.
    pub name: String,
    /// `None` if `meta.json` is missing or unreadable.
    pub meta: Option<Meta>,
    /// The verdict; none if it was never judged.
    pub verdict: Option<Verdict>,
    pub running: bool,
    /// Warnings about the folder.
    pub remarks: Vec<String>,
}

impl RunStore {
    /// Stores runs in `runs` under `results`. New files are given to `owner`, if any.
    pub fn new(results: &Path, owner: Option<FileOwner>) -> Self {
        Self {
            root: results.join("runs"),
            owner,
        }
    }

    /// `results/runs`.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Creates a run's folder and points `latest` to it. The run counts as running until the last clone of
    /// the result is dropped. `kind` is `<system-workload-nemesis>`, with unsafe characters replaced by `-`.
    /// `wall_ns` is the start time in nanoseconds since 1970.
    pub fn create(&self, kind: &str, wall_ns: u64) -> Result<RunFolder, StoreError> {
        let kind = plain_name(kind);
        let parent = self.root.join(&kind);
        files::make_folder(&parent, self.owner).map_err(failed("create", &parent))?;
        for _ in 0..NAME_TRIES {
            let suffix = RandomState::new().build_hasher().finish() & SUFFIX_MASK;
            let id = format!("{}-{suffix:0SUFFIX_DIGITS$x}", utc::compact(wall_ns));
            let path = parent.join(&id);
            match fs::create_dir(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
                made => made.map_err(failed("create", &path))?,
            }
            let settle = || {
                files::own(self.owner, &path)?;
                let running = RunningMarker::begin(&path, self.owner)?;
                files::sync_folder(&parent)?;
                files::link_atomic(
                    &Path::new(&kind).join(&id),
                    &self.root.join(LATEST),
                    self.owner,
                )?;
                Ok(running)
            };
            let running = settle().map_err(|error| {
                // Nothing is in it yet. The first error is the one to report.
                let _ = fs::remove_dir_all(&path);
                failed("create", &path)(error)
            })?;
            return Ok(RunFolder {
                path,
                id,
                owner: self.owner,
                running: Some(Arc::new(running)),
            });
        }
        Err(StoreError::NoName { path: parent })
    }

    /// Finds a run by path, `latest`, or a part of its id. The whole id is tried first, then its start, its
    /// last digits, and any part.
    /// Fails if there is none, or several.
    pub fn open(&self, which: &str) -> Result<RunFolder, StoreError> {
        let not_found = || StoreError::NotFound {
            which: which.to_owned(),
            root: self.root.clone(),
        };
        if which == LATEST {
            let link = self.root.join(LATEST);
            let path = fs::canonicalize(link).map_err(|_| not_found())?;
            return Ok(self.at(path));
        }
        if which.is_empty() {
            return Err(not_found());
        }
        let path = Path::new(which);
        if is_run(path) {
            let path = fs::canonicalize(path).map_err(failed("read", path))?;
            return Ok(self.at(path));
        }
        let mut found: Vec<RunFolder> = self.folders_with_points()?;
        let rank = |run: &RunFolder| {
            let is_suffix = run.id.rsplit('-').next() == Some(which);
            [run.id.starts_with(which), is_suffix, run.id.contains(which)]
                .iter()
                .position(|fits| *fits)
        };
        let best = found.iter().filter_map(rank).min();
        found.retain(|run| best.is_some() && rank(run) == best);
        found.order_by(|a, b| b.id.cmp(&a.id));
        if let Some(at) = found.iter().position(|run| run.id == which) {
            found = vec![found.swap_remove(at)];
        }
        match found.len() {
            1 => Ok(found.remove(0)),
            0 => Err(not_found()),
            _ => Err(StoreError::Ambiguous {
                which: which.to_owned(),
                candidates: found.into_iter().map(|run| run.id).collect(),
            }),
        }
    }

    /// Lists all runs, newest first. Broken runs are included, with remarks.
    pub fn list(&self) -> Result<Vec<RunEntry>, StoreError> {
        let mut entries: Vec<RunEntry> = self.folders()?.into_iter().map(entry).collect();
        entries.order_by(|a, b| b.folder.id.cmp(&a.folder.id));
        Ok(entries)
    }

    fn at(&self, path: PathBuf) -> RunFolder {
        let name = path.file_name().unwrap_or_default();
        RunFolder {
            id: name.to_string_lossy().into_owned(),
            path,
            owner: self.owner,
            running: None,
        }
    }

    /// Points `latest` to the newest run if its own was removed, or deletes it if there is none.
    pub fn repair_latest(&self) -> Result<(), StoreError> {
        let link = self.root.join(LATEST);
        if link.exists() || !link.is_symlink() {
            return Ok(());
        }
        let folders = self.folders()?;
        let runs = folders.iter().filter(|run| is_run(&run.path));
        let newest = runs.max_by_key(|run| &run.id);
        match newest.and_then(|run| run.path.strip_prefix(&self.root).ok()) {
            Some(target) => files::link_atomic(target, &link, self.owner),
            None => fs::remove_file(&link),
        }
        .map_err(failed("replace", &link))
    }

    /// The folders of all runs below `runs`, in no order.
    pub fn folders(&self) -> Result<Vec<RunFolder>, StoreError> {
        let found = two_below(&self.root)?;
        Ok(found.into_iter().map(|path| self.at(path)).collect())
    }

    /// Those folders, and the ones of the points of sweeps.
    pub fn folders_with_points(&self) -> Result<Vec<RunFolder>, StoreError> {
        let mut found = self.folders()?;
        for sweep in two_below(&self.root.with_file_name(SWEEPS))? {
            let is_trace = |run: &Path| {
                let name = run.parent().and_then(Path::file_name).unwrap_or_default();
                name.to_string_lossy().starts_with(TRACE_PREFIX)
            };
            let points = two_below(&sweep.join("runs"))?.into_iter();
            found.extend(points.filter(|run| !is_trace(run)).map(|run| self.at(run)));
        }
        Ok(found)
    }
}

/// The results folder that holds a run, given the run's canonical path.
pub fn results_folder(run: &Path) -> Option<&Path> {
    let store = run.ancestors().nth(2).filter(|it| it.ends_with("runs"))?;
    let is_of_sweep = store.with_file_name("sweep.jsonl").is_file();
    let sweeps = store.ancestors().nth(3);
    let sweeps = sweeps.filter(|it| is_of_sweep && it.ends_with(SWEEPS));
    sweeps.unwrap_or(store).parent()
}

/// The folders two levels below this one.
fn two_below(root: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let mut found = Vec::new();
    for kind in subfolders(root).map_err(failed("read", root))? {
        found.extend(subfolders(&kind).map_err(failed("read", &kind))?);
    }
    Ok(found)
}

/// Lists subdirectories, without symbolic links. Empty if `path` does not exist.
fn subfolders(path: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            found.push(entry.path());
        }
    }
    Ok(found)
}

fn is_run(path: &Path) -> bool {
    path.is_dir() && (path.join("meta.json").is_file() || path.join("history.jsonl").is_file())
}

/// Reads what a list shows of one run.
pub fn entry(folder: RunFolder) -> RunEntry {
    let running = folder.process().is_some();
    let mut remarks = Vec::new();
    let mut note = |error: Option<StoreError>| {
        if let Some(error) = error {
            remarks.push(harness_lab::remedy::chain(&error));
        }
    };
    let (meta, meta_error) = split(folder.read_json::<Meta>("meta.json"));
    note(meta_error);
    let read = folder.read_verdict().unwrap_or_else(|error| {
        note(Some(error));
        Ok(None)
    });
    let verdict = read.unwrap_or_else(|malformed| {
        remarks.push(format!("{malformed}; `harness check` judges the run again"));
        None
    });
    if !folder.path("history.jsonl").is_file() {
        remarks.push("history.jsonl is missing".to_owned());
    }
    if verdict.is_none() && remarks.is_empty() {
        remarks.push("never judged; `harness check` does it".to_owned());
    }
    if running {
        // Missing files are expected while the run is in progress.
        remarks.clear();
    }
    let parent = folder.path.parent().and_then(Path::file_name);
    RunEntry {
        name: parent.unwrap_or_default().to_string_lossy().into_owned(),
        folder,
        meta,
        verdict: verdict.map(|file| file.verdict),
        running,
        remarks,
    }
}

fn split<T>(read: Result<Option<T>, StoreError>) -> (Option<T>, Option<StoreError>) {
    match read {
        Ok(value) => (value, None),
        Err(error) => (None, Some(error)),
    }
}

/// Sanitizes a file name: only letters, digits and `._+-`, limited in length, and never a reserved name.
pub(crate) fn plain_name(text: &str) -> String {
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() || "._+-".contains(c) {
            c
        } else {
            '-'
        }
    };
    let name: String = text.chars().map(plain).take(NAME_LIMIT_BYTES).collect();
    match name.as_str() {
        "" | "." | ".." | LATEST => format!("run-{name}"),
        _ => name,
    }
}

#[derive(Clone, Debug)]
pub struct RunFolder {
    path: PathBuf,
    id: String,
    owner: Option<FileOwner>,
    /// Set if this process is executing the run.
    running: Option<Arc<RunningMarker>>,
}

impl RunFolder {
    /// Refers to an existing run folder at any path.
    pub fn at(path: &Path) -> Self {
        let id = path.file_name().unwrap_or_default();
        Self {
            id: id.to_string_lossy().into_owned(),
            path: path.to_owned(),
            owner: None,
            running: None,
        }
    }

    /// `<UTC time>-<id>`.
    pub fn id(&self) -> &str {
        &self.id
    }

    pub fn folder(&self) -> &Path {
        &self.path
    }

    /// The start in seconds since 1970, if the folder is named like a run.
    pub fn started_s(&self) -> Option<u64> {
        let (time, suffix) = self.id.split_once('-')?;
        let is_suffix =
            suffix.len() == SUFFIX_DIGITS && suffix.bytes().all(|digit| digit.is_ascii_hexdigit());
        utc::parse_compact_s(time).filter(|_| is_suffix)
    }

    /// The pid of another process that is still executing this run, if any.
    pub fn process(&self) -> Option<String> {
        if self.running.is_some() {
            return None;
        }
        running::process(&self.path)
    }

    /// The path of a file in the folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Creates `history.jsonl`. Call once per run.
    pub fn recorder(&self, clock: RunClock) -> Result<Recorder, RecordError> {
        let path = self.path("history.jsonl");
        let recorder = Recorder::create(&path, clock)?;
        // A wrong owner is not worth failing the run.
        if let Err(error) = files::own(self.owner, &path) {
            tracing::warn!(%error, "cannot change the owner of the history");
        }
        Ok(recorder)
    }

    /// Creates `ledger.jsonl`, mirrored to the active ledger.
    pub fn ledger(
        &self,
        active: Option<&Path>,
        config: &Value,
    ) -> Result<LedgerWriter, LedgerOpenError> {
        LedgerWriter::create(&self.path("ledger.jsonl"), active, self.owner, config)
    }

    /// Replaces `meta.json`.
    pub fn write_meta(&self, meta: &Meta) -> Result<(), StoreError> {
        self.write_json("meta.json", meta)
    }

    /// Replaces `plan.json`.
    pub fn write_plan(&self, plan: &Plan) -> Result<(), StoreError> {
        self.write_json("plan.json", plan)
    }

    /// Replaces `verdict.json`.
    pub fn write_verdict(&self, verdict: &VerdictFile) -> Result<(), StoreError> {
        self.write_json("verdict.json", verdict)
    }

    /// Replaces a file, such as `report.html`.
    pub fn write(&self, name: &str, bytes: &[u8]) -> Result<(), StoreError> {
        let path = self.path(name);
        files::write_atomic(&path, bytes, self.owner).map_err(failed("write", &path))
    }

    pub(crate) fn write_json(
        &self,
        name: &str,
        value: &impl serde::Serialize,
    ) -> Result<(), StoreError> {
        let path = self.path(name);
        files::write_json(&path, value, self.owner).map_err(failed("write", &path))
    }

    /// Returns `logs/<node>/<file>` and creates its parents. `file` may contain directories; `..` and a
    /// leading `/` are dropped.
    pub fn log_path(&self, node: &str, file: &str) -> Result<PathBuf, StoreError> {
        let mut path = self.path("logs").join(plain_name(node));
        let inside = |part| match part {
            Component::Normal(name) => Some(name),
            _ => None,
        };
        path.extend(Path::new(file).components().filter_map(inside));
        let folder = files::folder_of(&path);
        files::make_folder(folder, self.owner).map_err(failed("create", folder))?;
        Ok(path)
    }

    /// Gives all files in the folder to the owner, if any, including those written by other code.
    pub fn hand_over(&self) -> Result<(), StoreError> {
        let owner = self.owner.map(|owner| owner.chown_tree(&self.path));
        owner
            .unwrap_or(Ok(()))
            .map_err(failed("hand over", &self.path))
    }

    /// Reads `verdict.json`. It can be made again, so malformed content is returned as a remark.
    pub(crate) fn read_verdict(&self) -> Result<Result<Option<VerdictFile>, String>, StoreError> {
        match self.read_json("verdict.json") {
            Err(StoreError::Io { source, .. })
                if matches!(
                    source.kind(),
                    io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
                ) =>
            {
                Ok(Err(format!("verdict.json is malformed: {source}")))
            }
            read => read.map(Ok),
        }
    }

    /// Reads a JSON file; `None` if it does not exist.
    pub(crate) fn read_json<T: serde::de::DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<Option<T>, StoreError> {
        let path = self.path(name);
        match files::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed("read", &path)(error)),
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|error| failed("read", &path)(error.into())),
        }
    }
}
