//! Copies the folder of one run without its secrets, and makes its reports again from the copy.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use harness_report::Model;
use harness_run::{
    collect::CAPTURED, files, integrity, load::LoadedRun, map::Mapped, node_files, running,
    store::RunFolder,
};

use super::{CopyChanges, README, temporary_failure};
use crate::{
    failure::Failure,
    options::CHECK_MEMORY_MIB,
    results::{
        self, origin,
        stored_files::{self, REPORTS},
    },
    run::relocated_as,
    secrets::{ConfigurationFiles, Secrets},
};

/// Files beside the reports that are written anew, or mean nothing elsewhere.
const NOT_COPIED: [&str; 3] = [README, running::FILE, origin::FILE];

pub struct RunCopy<'a> {
    /// Where the copy is made.
    pub folder: &'a Path,
    /// Further files whose secrets the run may show.
    pub configuration: &'a ConfigurationFiles,
    pub further_secrets: &'a [String],
    pub with_node_files: bool,
}

pub fn unreadable(path: &Path, error: io::Error) -> Failure {
    Failure::usage(format!("{}: {error}; make it readable", path.display()))
}

pub fn write_copy(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    fs::create_dir_all(path.parent().unwrap_or(path))
        .and_then(|()| fs::write(path, bytes))
        .map_err(temporary_failure)
}

impl RunCopy<'_> {
    /// Copies the files that the run in `from` recorded. Also returns its secrets.
    pub fn copy_files(&self, from: &Path) -> Result<(CopyChanges, Secrets), Failure> {
        let mut changes = CopyChanges::default();
        let mut sources = self.select(from, &mut changes)?;
        let contents = sources
            .iter()
            .map(|(name, bytes)| (name.as_path(), &bytes[..]));
        let contents = contents.chain(self.configuration.iter());
        let secrets = Secrets::find(contents, self.further_secrets)?;
        sources.retain(|(name, _)| name != Path::new(CAPTURED));
        for (name, bytes) in &sources {
            let shown = name.display().to_string();
            if secrets.redact_marked(&shown) != shown {
                changes.leave_out(name, "its name has a secret");
                continue;
            }
            let Some(clean) = secrets.redact_file(name, bytes) else {
                let why = if name.starts_with("system") {
                    "secrets cannot be removed from this kind of file; put it back before a replay"
                } else {
                    "secrets cannot be removed from this kind of file"
                };
                changes.leave_out(name, why);
                continue;
            };
            if clean[..] != bytes[..] {
                changes.redacted.push(shown);
            }
            write_copy(&self.folder.join(name), &clean)?;
        }
        let left_out = std::mem::take(&mut changes.left_out).into_iter();
        changes.left_out = left_out
            .map(|(name, why)| (secrets.redact_marked(&name), why))
            .collect();
        Ok((changes, secrets))
    }

    /// Returns the files to redact. Copies the nodes' files if they are wanted, and notes what is left out.
    fn select(
        &self,
        from: &Path,
        changes: &mut CopyChanges,
    ) -> Result<Vec<(PathBuf, Mapped)>, Failure> {
        let to = self.folder;
        let mut sources = Vec::new();
        for (name, metadata) in files::tree(from).map_err(|error| unreadable(from, error))? {
            if let Some(store) = name
                .ancestors()
                .skip(1)
                .find(|folder| folder.ends_with("runs"))
            {
                changes.leave_out(store, "these are other runs");
            } else if !metadata.is_file() {
                changes.leave_out(&name, "it is a link or a special file");
            } else if name.starts_with(node_files::FOLDER) && self.with_node_files {
                let (source, copy) = (from.join(&name), to.join(&name));
                fs::File::open(&source).map_err(|error| unreadable(&source, error))?;
                fs::create_dir_all(copy.parent().unwrap_or(to))
                    .and_then(|()| fs::copy(&source, &copy))
                    .map_err(temporary_failure)?;
                changes.unredacted.push(name.display().to_string());
            } else if name.starts_with(node_files::FOLDER) {
                let why = "data folders and cores hold keys; export --with-node-files takes them";
                changes.leave_out(Path::new(node_files::FOLDER), why);
            } else if stored_files::is_recorded_by_a_run(&name) {
                let path = from.join(&name);
                sources.push((
                    name,
                    Mapped::open(&path).map_err(|error| unreadable(&path, error))?,
                ));
            } else if !REPORTS
                .iter()
                .chain(&NOT_COPIED)
                .any(|file| name == Path::new(file))
            {
                // A stray folder is named once.
                let top = name.iter().next().filter(|top| *top != "logs");
                let stray = top.map_or(name.as_path(), Path::new);
                changes.leave_out(stray, "it is not a file of a run");
            }
        }
        Ok(sources)
    }

    /// Lets the copy pass as undamaged, although redaction changed the lengths of its files.
    pub fn record_lengths(&self, original: &LoadedRun) -> Result<(), Failure> {
        integrity::record_copy(original, &RunFolder::at(self.folder))
            .map_err(|error| Failure::because("the copy cannot be completed", &error))
    }

    /// Writes the reports of a judged run. Their commands name the copy as `shown_folder`.
    pub fn write_reports(&self, shown_folder: &str) -> Result<(LoadedRun, Model), Failure> {
        let (store, which) = (results::store(self.folder), self.folder.to_string_lossy());
        let run = results::load(&store, &which, CHECK_MEMORY_MIB, "this command").map_err(|failure| {
            Failure::usage(format!("the run cannot be read without its secrets: {failure}; a marked value, or a text of --redact, must not be a word that the files' format uses"))
        })?;
        let verdict = results::stored_verdict(&run)?;
        let repeat = relocated_as(&run.meta, Path::new(shown_folder));
        let mut model = results::model_as(&run, &verdict, shown_folder, repeat);
        results::write_results(&run, None, &mut model)?;
        Ok((run, model))
    }
}
