//! A copy of a run, and one archive of it, for a bug report.
//!
//! Only the files that a run records are copied, each without its secrets. The reports
//! are then made again from the copy, so they cannot show anything that was removed. Data folders and cores cannot be
//! redacted, and are copied only on request.

mod encoded;
pub(crate) mod published;
pub(crate) mod secrets;
mod syntax;

use std::{collections::BTreeMap, fs, io, path::Path};

use flate2::{Compression, write::GzEncoder};
use harness_checkers::registry;
use harness_core::{membership::invariants::Invariant, text::escape_controls};
use harness_report::{
    number,
    runs::issue::{IssueInput, IssueText},
    text,
};
use harness_run::{
    collect::CAPTURED, files, integrity, load::LoadedRun, map::Mapped, node_files, running,
    store::RunFolder,
};
use tempfile::TempDir;

use crate::{
    failure::Failure,
    options::CHECK_MEMORY_MIB,
    recorded::{RecordedRun, RecordedRunChoice},
    results::{
        self, origin, signatures,
        stored_files::{self, REPORTS},
    },
    run::{PreparedRun, relocated_as},
};
use secrets::Secrets;

pub const README: &str = "README.md";
/// Files beside the reports that are written anew, or mean nothing elsewhere.
const NOT_COPIED: [&str; 3] = [README, running::FILE, origin::FILE];
/// Files that the text of a bug report quotes, up to this size, so that its reader needs no archive.
const QUOTED: [&str; 2] = ["scenario.yaml", "lanes.yaml"];
const QUOTED_BYTES: usize = 16 * 1024;

fn temporary_failure(error: io::Error) -> Failure {
    Failure::harness(format!(
        "cannot copy the run to {}: {error}; name another folder in TMPDIR",
        std::env::temp_dir().display()
    ))
}

/// How a copy differs from its run.
#[derive(Default)]
pub struct CopyChanges {
    pub redacted: Vec<String>,
    /// The reason, by file.
    pub left_out: BTreeMap<String, &'static str>,
    /// Data folders and cores, which are copied as they are.
    pub unredacted: Vec<String>,
}

impl CopyChanges {
    fn leave_out(&mut self, file: &Path, why: &'static str) {
        self.left_out.insert(file.display().to_string(), why);
    }

    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![if self.redacted.is_empty() {
            "no secrets were found".to_owned()
        } else {
            format!(
                "secrets were replaced by {} in {}",
                secrets::PLACEHOLDER,
                self.redacted.join(", ")
            )
        }];
        lines.extend(
            self.left_out
                .iter()
                .map(|(file, why)| format!("left out {file}: {why}")),
        );
        if !self.unredacted.is_empty() {
            lines.push(format!("{}/ is not redacted: its data folders and cores hold keys and data, so do not publish this archive", node_files::FOLDER));
        }
        lines
    }
}

/// A temporary copy of a run without secrets, with its reports.
pub struct SharedCopy {
    parent: TempDir,
    /// The name of the copy's folder.
    pub name: String,
    started_s: u64,
    pub changes: CopyChanges,
    pub issue: IssueText,
}

impl SharedCopy {
    pub fn new(results: &Path, which: &str, further_secrets: &[String]) -> Result<Self, Failure> {
        Self::with_node_files(results, which, further_secrets, false)
    }

    /// If `is_wanted`, the copy also has the nodes' data folders and cores, with their keys.
    pub fn with_node_files(
        results: &Path,
        which: &str,
        further_secrets: &[String],
        is_wanted: bool,
    ) -> Result<Self, Failure> {
        let store = results::store(results);
        let load = |which: &str| results::load(&store, which, CHECK_MEMORY_MIB, "this command");
        // Loading the original first makes errors name its files.
        let original = load(which)?;
        results::stored_verdict(&original)?;
        let name = folder_name(&original);
        let parent = tempfile::tempdir().map_err(temporary_failure)?;
        let folder = parent.path().join(&name);
        let changes = copy_redacted(
            original.folder.folder(),
            &folder,
            further_secrets,
            is_wanted,
        )?;
        integrity::record_copy(&original, &RunFolder::at(&folder))
            .map_err(|error| Failure::because("the copy cannot be completed", &error))?;
        drop(original);

        let run = load(&folder.to_string_lossy()).map_err(|failure| {
            Failure::usage(format!("the run cannot be read without its secrets: {failure}; give --redact only text that the files' format does not use"))
        })?;
        let verdict = results::stored_verdict(&run)?;
        let repeat = relocated_as(&run.meta, Path::new(&name));
        let shortest = signatures::without_defaults(&run.meta, &repeat);
        let command = signatures::command_line(&results::without_files(&run, shortest));
        let mut model = results::model_as(&run, &verdict, &name, repeat);
        results::write_results(&run, None, &mut model)?;
        let mut issue = IssueText::new(&IssueInput {
            model: &model,
            meta: &run.meta,
            verdict: &verdict,
            faults: &run.faults,
            command: &command,
            rule,
        });
        issue.body.extend(QUOTED.iter().filter_map(|file| {
            let path = format!("{name}/{file}");
            let text = fs::read_to_string(folder.join(file)).ok();
            let text = text.filter(|it| command.contains(&path) && it.len() <= QUOTED_BYTES)?;
            let lines = text
                .lines()
                .map(|line| format!("    {}\n", escape_controls(line)));
            let head = format!("\nThe first command reads {}:\n\n", text::markdown(&path));
            Some(head + &lines.collect::<String>())
        }));
        let mut readme = issue.document()
            + "\n## This archive\n\n- `report.html` opens in a browser and needs no other file\n";
        for line in changes.lines() {
            readme += &format!("- {}\n", text::markdown(&line));
        }
        fs::write(folder.join(README), readme).map_err(temporary_failure)?;
        Ok(Self {
            parent,
            name,
            started_s: run.meta.started_wall_ns / number::NS_PER_S,
            changes,
            issue,
        })
    }

    /// Why `harness replay` would refuse the copy, if it would.
    pub fn replay_problem(&self) -> Option<String> {
        let parent = self.parent.path();
        let choice = RecordedRunChoice {
            run: parent.join(&self.name).display().to_string(),
            results: parent.to_owned(),
            lab: None,
            suite: None,
            with_file: Vec::new(),
        };
        let prepared = RecordedRun::open(&choice).and_then(|copy| {
            let mut request = copy.request(copy.options.clone(), &copy.run.plan.faults, parent);
            request.in_pool = true;
            PreparedRun::new(&request)
        });
        let temporary = format!("{}/", parent.display());
        Some(prepared.err()?.message.replace(&temporary, ""))
    }

    /// The same run gives the same bytes, without the user's name or id.
    /// As tar.gz.
    pub fn archive(&self) -> Result<Vec<u8>, Failure> {
        self.pack().map_err(temporary_failure)
    }

    fn pack(&self) -> io::Result<Vec<u8>> {
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        for (name, metadata) in files::tree(self.parent.path())? {
            let mut header = tar::Header::new_gnu();
            header.set_metadata_in_mode(&metadata, tar::HeaderMode::Deterministic);
            header.set_mtime(self.started_s);
            archive.append_data(
                &mut header,
                &name,
                fs::File::open(self.parent.path().join(&name))?,
            )?;
        }
        archive.into_inner()?.finish()
    }
}

/// The run's id, unless `meta.json` holds one that is not a plain file name.
fn folder_name(run: &LoadedRun) -> String {
    let (id, plain) = (&run.meta.id, text::slug(&run.meta.id));
    if plain.eq_ignore_ascii_case(id) {
        id.clone()
    } else {
        plain
    }
}

fn rule(checker: &str) -> Option<&'static str> {
    let invariant = Invariant::named(checker).map(|invariant| invariant.says);
    invariant.or_else(|| registry::info(checker).map(|info| info.about))
}

fn copy_redacted(
    from: &Path,
    to: &Path,
    further_secrets: &[String],
    with_node_files: bool,
) -> Result<CopyChanges, Failure> {
    let unreadable = |path: &Path, error: io::Error| {
        Failure::usage(format!("{}: {error}; make it readable", path.display()))
    };
    let mut changes = CopyChanges::default();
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
        } else if name.starts_with(node_files::FOLDER) && with_node_files {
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
    let contents = sources
        .iter()
        .map(|(name, bytes)| (name.as_path(), &bytes[..]));
    let secrets = Secrets::find(contents, further_secrets)
        .map_err(|error| Failure::because("the secrets cannot be searched for", &error))?;
    sources.retain(|(name, _)| name != Path::new(CAPTURED));
    for (name, bytes) in &sources {
        let Some(clean) = secrets.redact_file(name, bytes) else {
            changes.leave_out(name, "secrets cannot be removed from this kind of file");
            continue;
        };
        if clean[..] != bytes[..] {
            changes.redacted.push(name.display().to_string());
        }
        let path = to.join(name);
        fs::create_dir_all(path.parent().unwrap_or(to))
            .and_then(|()| fs::write(&path, clean))
            .map_err(temporary_failure)?;
    }
    Ok(changes)
}
