//! The folder of a search, and `shrink.json` in it: every finished try, from which the search is resumed.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use harness_report::text::slug;
use harness_run::{
    files::{self, FileOwner},
    shrink::{
        candidate::{Candidate, Dimension},
        search::Recurrence,
    },
};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{FailingRun, ShrinkOptions};
use crate::failure::{Failure, write_remedy};

const FILE: &str = "shrink.json";
const FORMAT_VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
pub struct ShrinkTry {
    pub dimension: Dimension,
    pub candidate: Candidate,
    pub outcome: Recurrence,
    /// The verdict with the ids of all failures, or why there is none.
    pub detail: String,
    pub folder: Option<PathBuf>,
    pub elapsed_s: u64,
}

#[derive(Deserialize)]
struct StoredSearch {
    format_version: u32,
    conditions: Value,
    tries: Vec<ShrinkTry>,
}

pub struct ShrinkJournal {
    pub folder: PathBuf,
    pub tries: Vec<ShrinkTry>,
    /// What must be the same for earlier tries to count.
    conditions: Value,
    _lock: File,
}

impl ShrinkJournal {
    pub(super) fn open(options: &ShrinkOptions, failing: &FailingRun) -> Result<Self, Failure> {
        let given = &options.recorded;
        let name = format!(
            "{}-{}",
            slug(&failing.recorded.run.meta.id),
            failing.signature.id
        );
        let folder = given.results.join("shrinks").join(name);
        let lock = files::make_folder(&folder, FileOwner::from_sudo())
            .and_then(|()| File::open(&folder))
            .map_err(|error| {
                Failure::usage(format!(
                    "results: create {}: {error}; name another folder with --results",
                    folder.display()
                ))
            })?;
        if flock(&lock, FlockOperation::NonBlockingLockExclusive)
            == Err(rustix::io::Errno::WOULDBLOCK)
        {
            return Err(Failure::usage(format!(
                "{}: another harness shrink is at work here; wait until it ends",
                folder.display()
            )));
        }
        let conditions = json!({
            "original": failing.original, "fresh": options.fresh,
            "lab": given.lab, "suite": given.suite, "with_file": given.with_file,
        });
        let path = folder.join(FILE);
        let tries = if options.restart {
            Vec::new()
        } else {
            read(&path, &conditions).map_err(|problem| {
                Failure::usage(format!(
                    "{}: {problem}; --restart begins a new search",
                    path.display()
                ))
            })?
        };
        Ok(Self {
            folder,
            tries,
            conditions,
            _lock: lock,
        })
    }

    pub(super) fn add(&mut self, finished: ShrinkTry) -> Result<(), Failure> {
        self.tries.push(finished);
        let stored = json!({"format_version": FORMAT_VERSION, "conditions": self.conditions, "tries": self.tries});
        self.write(FILE, &format!("{stored:#}\n")).map(drop)
    }

    /// Replaces a file of the folder, and returns its path.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<PathBuf, Failure> {
        let path = self.folder.join(name);
        files::write_atomic(&path, text.as_bytes(), FileOwner::from_sudo()).map_err(|error| {
            Failure::harness(format!(
                "write {}: {error}; {}, then resume with the same command",
                path.display(),
                write_remedy(&error)
            ))
        })?;
        Ok(path)
    }
}

fn read(path: &Path, conditions: &Value) -> Result<Vec<ShrinkTry>, String> {
    let bytes = match files::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        bytes => bytes.map_err(|error| error.to_string())?,
    };
    let text = harness_core::text::decode(&bytes).map_err(|error| error.to_string())?;
    let stored: StoredSearch = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    if stored.format_version != FORMAT_VERSION {
        return Err(format!(
            "format_version {}, but this harness reads {FORMAT_VERSION}",
            stored.format_version
        ));
    }
    let mut given = conditions.as_object().into_iter().flatten();
    match given.find(|(name, value)| stored.conditions[name.as_str()] != **value) {
        Some((name, value)) => Err(format!(
            "{name} was {} in these tries, and is {value} now",
            stored.conditions[name.as_str()]
        )),
        None => Ok(stored.tries),
    }
}
