//! The runs and campaigns of a results folder, and its `index.html`.
//!
//! Every run ends by writing the index, so what was read of finished runs is cached next to it. The cache is
//! only an aid: an entry is dropped when its run's files change, and all are when the program does.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use harness_core::{order::OrderBy, verdict::Verdict};
use harness_report::runs::index::{IndexedCampaign, IndexedRun, MARKER, ResultsIndex};
use harness_run::{
    files::{self, FileOwner},
    load::LoadedRun,
    store::{self, RunFolder, RunStore},
};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::{known::KnownSignatures, signatures::Signature};
use crate::failure::{Failure, chain, write_remedy};

pub const PAGE: &str = "index.html";
const CACHE: &str = ".index-cache.json";
/// An index of ours has its marker within this many bytes of its start.
const MARKER_WITHIN_BYTES: u64 = 512;
/// Writing an index takes far less, so a holder of the lock that needs longer is taken to be stopped.
const LOCK_WAIT: Duration = Duration::from_secs(5);
const LOCK_POLL: Duration = Duration::from_millis(20);

/// Size and time of the last change; `None` for a missing file.
type FileStamp = Option<(u64, i64, i64)>;

fn stamp(path: &Path) -> FileStamp {
    let metadata = fs::metadata(path).ok()?;
    Some((metadata.len(), metadata.ctime(), metadata.ctime_nsec()))
}

#[derive(Default, Serialize, Deserialize)]
struct RunCache {
    /// Of the program that wrote the cache. Another program may know other defects.
    program: FileStamp,
    /// By folder, each with the stamps that its files had when it was read.
    runs: BTreeMap<String, ([FileStamp; 4], IndexedRun)>,
    campaigns: BTreeMap<String, (FileStamp, IndexedCampaign)>,
}

pub struct Catalog {
    results: PathBuf,
    cache: RunCache,
}

impl Catalog {
    pub fn open(results: &Path) -> Self {
        let program = std::env::current_exe().ok().and_then(|path| stamp(&path));
        let stored = files::read(&results.join(CACHE)).ok();
        let cache = stored
            .and_then(|bytes| serde_json::from_slice::<RunCache>(&bytes).ok())
            .filter(|cache| cache.program == program);
        Self {
            results: results.to_owned(),
            cache: cache.unwrap_or(RunCache {
                program,
                ..RunCache::default()
            }),
        }
    }

    /// All runs as they are now, including broken ones, newest first.
    pub fn runs(&mut self) -> Result<Vec<IndexedRun>, Failure> {
        let folders = RunStore::new(&self.results, None).folders_with_points();
        let folders = folders.map_err(Failure::usage_of)?;
        let mut cached = std::mem::take(&mut self.cache.runs);
        let mut runs = Vec::new();
        for folder in folders {
            let relative = folder
                .folder()
                .strip_prefix(&self.results)
                .unwrap_or(folder.folder());
            let relative = relative.display().to_string();
            let stamps = [".", "meta.json", "verdict.json", "ledger.jsonl"]
                .map(|name| stamp(&folder.path(name)));
            let mut run = match cached.remove(&relative) {
                Some((then, run)) if then == stamps => run,
                _ => read_run(folder),
            };
            run.folder.clone_from(&relative);
            if !run.running && run.remarks.is_empty() {
                self.cache.runs.insert(relative, (stamps, run.clone()));
            }
            runs.push(run);
        }
        runs.order_by(|a, b| b.id.cmp(&a.id));
        Ok(runs)
    }

    /// The campaigns that have a readable summary, newest first.
    fn campaigns(&mut self) -> Vec<IndexedCampaign> {
        let mut cached = std::mem::take(&mut self.cache.campaigns);
        let entries = fs::read_dir(self.results.join("campaigns"))
            .into_iter()
            .flatten()
            .flatten();
        // This skips the link `latest`.
        let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        for entry in folders {
            let Ok(name) = entry.file_name().into_string() else {
                continue;
            };
            let folder = format!("campaigns/{name}");
            let file = entry.path().join("campaign.json");
            let now = stamp(&file);
            let campaign = match cached.remove(&folder) {
                Some((then, campaign)) if then == now => Some(campaign),
                _ => read_campaign(&file, &folder),
            };
            if let Some(campaign) = campaign {
                self.cache.campaigns.insert(folder, (now, campaign));
            }
        }
        let mut all: Vec<_> = self
            .cache
            .campaigns
            .values()
            .map(|(_, one)| one.clone())
            .collect();
        all.order_by_key(|campaign| std::cmp::Reverse(campaign.started_s));
        all
    }

    pub fn index(&mut self) -> Result<ResultsIndex, Failure> {
        Ok(ResultsIndex {
            runs: self.runs()?,
            campaigns: self.campaigns(),
        })
    }
}

fn read_campaign(summary_file: &Path, folder: &str) -> Option<IndexedCampaign> {
    let bytes = files::read(summary_file).ok()?;
    let summary = serde_json::from_slice(&bytes).ok()?;
    Some(IndexedCampaign::new(&summary, folder))
}

fn read_run(folder: RunFolder) -> IndexedRun {
    let entry = store::entry(folder);
    let mut run = IndexedRun {
        id: entry.folder.id().to_owned(),
        name: entry.name,
        verdict: entry.verdict,
        running: entry.running,
        has_report: entry.folder.path("report.html").is_file(),
        remarks: entry.remarks,
        started_s: entry.folder.started_s(),
        ..IndexedRun::default()
    };
    // Known defects also match log lines. A run whose logs cannot be read still has its signatures.
    let loaded = if entry.verdict == Some(Verdict::Invalid) {
        LoadedRun::load_with_logs(entry.folder.clone())
            .or_else(|_| LoadedRun::load_without_history(entry.folder))
    } else {
        LoadedRun::load_without_history(entry.folder)
    };
    match loaded {
        Ok(loaded) => {
            run.describe(&loaded.meta, loaded.verdict.as_ref(), &loaded.faults);
            run.known = known_defects(&loaded, &run.signatures);
        }
        Err(error) => {
            if let Some(meta) = &entry.meta {
                run.describe(meta, None, &[]);
            }
            if run.remarks.is_empty() && !run.running {
                run.remarks.push(chain(&error));
            }
        }
    }
    run
}

/// The title of the known defect for each of these signatures that has one, by the signature's id.
fn known_defects(run: &LoadedRun, signatures: &[Signature]) -> BTreeMap<String, String> {
    let Some(verdict) = &run.verdict else {
        return BTreeMap::new();
    };
    let matcher = KnownSignatures::built_in().matcher_for(run, verdict);
    let titled = signatures.iter().filter_map(|signature| {
        let entry = matcher.find(signature)?;
        Some((signature.id.clone(), matcher.title(entry)))
    });
    titled.collect()
}

fn has_our_index(folder: &Path) -> bool {
    let mut start = Vec::new();
    let page = folder.join(PAGE);
    let read = files::refuse_endless(&page)
        .and_then(|()| File::open(&page))
        .and_then(|file| file.take(MARKER_WITHIN_BYTES).read_to_end(&mut start));
    read.is_ok() && String::from_utf8_lossy(&start).contains(MARKER)
}

fn has_other_index(folder: &Path) -> bool {
    folder.join(PAGE).exists() && !has_our_index(folder)
}

/// Orders runs that end at once, so that the last index has them all. Without the lock, an index is still
/// complete as a file, so a stopped holder is not waited for.
fn lock_store(results: &Path) -> Option<File> {
    let store = File::open(results.join("runs")).ok()?;
    let began = Instant::now();
    while flock(&store, FlockOperation::NonBlockingLockExclusive)
        == Err(rustix::io::Errno::WOULDBLOCK)
        && began.elapsed() < LOCK_WAIT
    {
        std::thread::sleep(LOCK_POLL);
    }
    Some(store)
}

/// Writes `index.html`, and returns its path. A page of that name from another program is never replaced.
pub fn write_index(results: &Path) -> Result<PathBuf, Failure> {
    let path = results.join(PAGE);
    if !results.is_dir() {
        return Err(Failure::usage(format!(
            "{}: no such folder; name the one that contains runs/ with --results DIR",
            results.display()
        )));
    }
    if has_other_index(results) {
        return Err(Failure::usage(format!(
            "{} is not an index of runs; move it away, or use harness serve{}",
            path.display(),
            super::flag(results)
        )));
    }
    let _lock = lock_store(results);
    let mut catalog = Catalog::open(results);
    let page = catalog
        .index()?
        .page(false)
        .map_err(|error| Failure::because("the index cannot be made", &error))?;
    let owner = FileOwner::from_sudo();
    let write = || -> io::Result<()> {
        files::write_atomic(&path, page.as_bytes(), owner)?;
        files::write_atomic(
            &results.join(CACHE),
            &serde_json::to_vec(&catalog.cache)?,
            owner,
        )
    };
    write().map_err(|error| {
        Failure::harness(format!(
            "write {}: {error}; {}, then harness list --write-index{}",
            path.display(),
            write_remedy(&error),
            super::flag(results)
        ))
    })?;
    Ok(path)
}

/// Brings the index up to date after a command changed the results. That command succeeds without it.
pub fn refresh_index(results: &Path) {
    if !has_other_index(results)
        && let Err(failure) = write_index(results)
    {
        tracing::warn!("the index is out of date: {failure}");
    }
}

/// Brings the index of the results folder that holds this run up to date.
pub(crate) fn refresh_index_of(run: &RunFolder) {
    if let Some(results) = store::results_folder(run.folder()) {
        refresh_index(results);
    }
}

/// Refreshes each existing index that lists one of these runs, once.
pub fn refresh_indexes_of(runs: impl IntoIterator<Item = RunFolder>) {
    let runs: Vec<_> = runs
        .into_iter()
        .filter_map(|run| fs::canonicalize(run.folder()).ok())
        .collect();
    let above = runs.iter().filter_map(|run| store::results_folder(run));
    for results in BTreeSet::from_iter(above) {
        if has_our_index(results) {
            refresh_index(results);
        }
    }
}
