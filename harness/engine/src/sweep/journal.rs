//! `sweep.jsonl`, the journal of a sweep. A point counts as finished once its line is synced.

use std::{
    fs::{File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
};

use harness_core::sweep::{
    FORMAT_VERSION, JournalContents, PointResult, SweepHead, SweepLine, Trace,
};
use harness_run::files;
use thiserror::Error;

/// The journal's name in the folder of a sweep.
pub const NAME: &str = "sweep.jsonl";

#[derive(Debug, Error)]
#[non_exhaustive]
pub enum JournalError {
    #[error("{action} {}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// The journal is malformed.
    #[error("{}: {detail}", path.display())]
    Broken { path: PathBuf, detail: String },
}

/// A sweep's journal, open for appending.
#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    file: File,
    head: SweepHead,
    trace: Option<Trace>,
    results: Vec<PointResult>,
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> JournalError {
    let path = path.to_owned();
    move |source| JournalError::Io {
        action,
        path,
        source,
    }
}

impl Journal {
    /// Creates the journal in `folder`.
    /// Fails if it already exists, or on an I/O error.
    pub fn create(folder: &Path, head: SweepHead) -> Result<Self, JournalError> {
        let path = folder.join(NAME);
        let open = OpenOptions::new().append(true).create_new(true).open(&path);
        let mut journal = Self {
            file: open.map_err(failed("create", &path))?,
            path,
            head: head.clone(),
            trace: None,
            results: Vec::new(),
        };
        journal.write(&SweepLine::Head(Box::new(head)))?;
        Ok(journal)
    }

    /// Reopens the journal in `folder`. Truncates a torn last line, so that point runs again.
    /// Fails if it is missing or malformed, or on an I/O error.
    pub fn resume(folder: &Path) -> Result<Self, JournalError> {
        let path = folder.join(NAME);
        let bytes = files::read(&path).map_err(failed("read", &path))?;
        let broken = |detail: String| JournalError::Broken {
            path: path.clone(),
            detail,
        };
        let decoded = JournalContents::decode(&bytes)
            .map_err(|(line, why)| broken(format!("line {line}: {why}")))?;
        let JournalContents {
            head,
            trace,
            results,
        } = decoded.ok_or_else(|| broken("it has no head".to_owned()))?;
        if head.format_version != FORMAT_VERSION {
            return Err(broken(format!(
                "format_version {}, but this harness reads {FORMAT_VERSION}",
                head.format_version
            )));
        }
        let whole = bytes
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |at| at + 1);
        let file = OpenOptions::new()
            .append(true)
            .open(&path)
            .map_err(failed("open", &path))?;
        file.set_len(whole as u64).map_err(failed("cut", &path))?;
        Ok(Self {
            path,
            file,
            head,
            trace,
            results,
        })
    }

    pub fn head(&self) -> &SweepHead {
        &self.head
    }

    /// The crash points, once traced.
    pub fn trace(&self) -> Option<&Trace> {
        self.trace.as_ref()
    }

    /// Results of the finished points.
    pub fn results(&self) -> &[PointResult] {
        &self.results
    }

    pub(super) fn write_trace(&mut self, trace: &Trace) -> Result<(), JournalError> {
        self.write(&SweepLine::Trace(Box::new(trace.clone())))?;
        self.trace = Some(trace.clone());
        Ok(())
    }

    pub(super) fn write_point(&mut self, result: &PointResult) -> Result<(), JournalError> {
        self.write(&SweepLine::Point(Box::new(result.clone())))?;
        self.results.push(result.clone());
        Ok(())
    }

    fn write(&mut self, line: &SweepLine) -> Result<(), JournalError> {
        let put = |file: &mut File| {
            let mut bytes = serde_json::to_vec(line)?;
            bytes.push(b'\n');
            file.write_all(&bytes)?;
            file.sync_data()
        };
        put(&mut self.file).map_err(failed("write", &self.path))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use harness_core::sweep::{CrashPoint, SweepFault, SweepOp, Victim};

    use super::*;

    fn head() -> SweepHead {
        SweepHead {
            system_arguments: Vec::new(),
            system_config: serde_json::Value::Null,
            format_version: FORMAT_VERSION,
            system: "lxd".to_owned(),
            system_versions: [("lxd".to_owned(), "5.0.2".to_owned())].into(),
            suite: "bookworm".to_owned(),
            op: SweepOp::Join,
            fail_by: None,
            victim: Victim::Joiner,
            fault: SweepFault::Kill,
            members: 3,
            pattern: None,
            named: Vec::new(),
            started_wall_ns: 7,
            unchanged_ms: 11_000,
        }
    }

    #[test]
    fn a_journal_goes_on_where_it_was_torn() {
        let folder = tempfile::tempdir().unwrap();
        let trace = Trace {
            points: vec![CrashPoint {
                number: 1,
                function: "main.f".to_owned(),
                at_ns: Some(5),
                hits: 2,
                nth: 1,
                traced: None,
            }],
            watched: 3,
            ..Trace::default()
        };
        Journal::create(folder.path(), head())
            .unwrap()
            .write_trace(&trace)
            .unwrap();
        assert!(
            Journal::create(folder.path(), head()).is_err(),
            "there is one"
        );
        let path = folder.path().join(NAME);
        let mut torn = fs::read(&path).unwrap();
        let whole = torn.len();
        torn.extend_from_slice(b"{\"point\":{\"numb");
        fs::write(&path, &torn).unwrap();
        let journal = Journal::resume(folder.path()).unwrap();
        assert_eq!(
            (journal.head(), journal.trace(), journal.results()),
            (&head(), Some(&trace), &[][..])
        );
        assert_eq!(fs::read(&path).unwrap().len(), whole);
        fs::write(&path, b"{\"point\":1}\n").unwrap();
        assert!(matches!(
            Journal::resume(folder.path()),
            Err(JournalError::Broken { .. })
        ));
    }
}
