//! What leaves the machine: a copy of a run for a bug report, a copy of a campaign for CI, and a command's output.
//!
//! Only the files that a run records are copied, each without its secrets. The reports
//! are then made again from the copy, so they cannot show anything that was removed. Data folders and cores cannot be
//! redacted, and are copied only on request.

mod campaign;
mod copy;
mod output;
mod paths;
mod published;

use std::{collections::BTreeMap, fs, io, path::Path};

use flate2::{Compression, write::GzEncoder};
use harness_checkers::registry;
use harness_core::{membership::invariants::Invariant, text::escape_controls};
use harness_report::{
    number,
    runs::issue::{IssueInput, IssueText},
    text,
};
use harness_run::{files, load::LoadedRun, node_files};
use tempfile::TempDir;

use self::copy::RunCopy;
pub use self::{campaign::CampaignExport, output::OutputFilter};
use crate::{
    failure::Failure,
    options::CHECK_MEMORY_MIB,
    recorded::{RecordedRun, RecordedRunChoice},
    results::{self, signatures},
    run::{PreparedRun, relocated_as},
    secrets::{self, ConfigurationFiles},
};

pub const README: &str = "README.md";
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
        // Loading the original first makes errors name its files.
        let original = results::load(&store, which, CHECK_MEMORY_MIB, "this command")?;
        results::stored_verdict(&original)?;
        let name = folder_name(&original);
        let parent = tempfile::tempdir().map_err(temporary_failure)?;
        let folder = parent.path().join(&name);
        let copy = RunCopy {
            folder: &folder,
            configuration: &ConfigurationFiles::default(),
            further_secrets,
            with_node_files: is_wanted,
        };
        let (changes, secrets) = copy.copy_files(original.folder.folder())?;
        copy.record_lengths(&original)?;
        drop(original);

        let (run, model) = copy.write_reports(&name)?;
        let verdict = results::stored_verdict(&run)?;
        let repeat = relocated_as(&run.meta, Path::new(&name));
        let shortest = signatures::without_defaults(&run.meta, &repeat);
        let command = signatures::command_line(&results::without_files(&run, shortest));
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
        for line in changes
            .lines()
            .into_iter()
            .chain(secrets.inputs_to_supply())
        {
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
        write_archive(self.parent.path(), self.started_s, Vec::new()).map_err(temporary_failure)
    }
}

/// Writes all that is in `folder` as tar.gz. Each file gets the time `time_s`, and no owner.
fn write_archive<W: io::Write>(folder: &Path, time_s: u64, output: W) -> io::Result<W> {
    let mut archive = tar::Builder::new(GzEncoder::new(output, Compression::default()));
    for (name, metadata) in files::tree(folder)? {
        let (mut header, path) = (tar::Header::new_gnu(), folder.join(&name));
        header.set_metadata_in_mode(&metadata, tar::HeaderMode::Deterministic);
        header.set_mtime(time_s);
        if metadata.is_symlink() {
            archive.append_link(&mut header, &name, fs::read_link(path)?)?;
        } else {
            archive.append_data(&mut header, &name, fs::File::open(path)?)?;
        }
    }
    archive.into_inner()?.finish()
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
