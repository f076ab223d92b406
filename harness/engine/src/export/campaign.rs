//! A copy of a campaign and its runs without secrets, which CI may publish.
//!
//! ```text
//! results.tar.gz             results/campaigns/ID and results/runs; it can be merged, and its runs replayed
//! report.html, summary.md    without links into the archive
//! finding-*.yaml, inputs-*/  the scenarios of an exploration, and the files that they name
//! ```
//!
//! As for one run, only the record is copied, and the reports are made again from the copy.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use harness_core::campaign::{CampaignPlan, CampaignRun};
use harness_report::{number, text};
use harness_run::{
    files,
    load::LoadedRun,
    scenario,
    store::{LATEST, RunFolder},
};
use serde::Serialize;

use super::{
    copy::{RunCopy, unreadable, write_copy},
    paths::{PublishedPaths, RESULTS},
    temporary_failure, write_archive,
};
use crate::{
    explore,
    failure::{Failure, unwritable},
    results::PAGE,
    secrets::{ConfigurationFiles, Secrets, tries_of},
    stored_campaign::{self, CAMPAIGNS, HISTORY, JOURNAL, KNOWN, PLAN, SOURCE, StoredCampaign},
};

const ARCHIVE: &str = "results.tar.gz";
const SUMMARY: &str = "summary.md";
/// How the names of a finding's scenario, and of the folder of its input files, begin.
const FINDING: &str = "finding-";
const INPUTS: &str = "inputs-";

/// What to export, and how.
#[non_exhaustive]
pub struct CampaignExport {
    /// The campaign's folder.
    pub folder: PathBuf,
    /// The folder by which commands are to name the checkout, if one was built.
    pub source: String,
    pub further_secrets: Vec<String>,
    /// Whether the nodes' data folders and cores are copied, with their keys.
    pub with_node_files: bool,
}

/// An export in the making.
struct Exporter<'a> {
    export: &'a CampaignExport,
    /// The original results folder, and that of the copy.
    results: &'a Path,
    copy: PathBuf,
    /// The campaign's folder in both.
    campaign: PathBuf,
    /// The secrets of the whole campaign.
    secrets: Secrets,
    paths: PublishedPaths,
    /// What the reader must know about the copy.
    notes: BTreeSet<String>,
}

impl CampaignExport {
    pub fn of(folder: PathBuf) -> Self {
        Self {
            folder,
            source: ".".to_owned(),
            further_secrets: Vec::new(),
            with_node_files: false,
        }
    }

    /// Writes the files into `output`, and returns the notes that end its summary. The campaign may be unfinished.
    pub fn write(&self, output: &Path) -> Result<Vec<String>, Failure> {
        if !files::paths_in(output).is_empty() {
            return Err(Failure::usage(format!(
                "{} is not empty, and what it holds would be published too; name a new folder with --output",
                output.display()
            )));
        }
        let plan: CampaignPlan =
            stored_campaign::read_json(&self.folder.join(PLAN), "restore the file")?;
        let runs = stored_campaign::read_journal(&self.folder.join(JOURNAL), &plan)?;
        let campaigns = self.folder.parent().filter(|it| it.ends_with(CAMPAIGNS));
        let results = campaigns.and_then(Path::parent).unwrap_or(&self.folder);
        let campaign = Path::new(CAMPAIGNS).join(self.folder.file_name().unwrap_or_default());

        // Each run with its place in the copy.
        let recorded = runs.values().filter_map(|run| run.folder.as_ref());
        let mut folders = Vec::from_iter(recorded.map(|it| (results.join(it), PathBuf::from(it))));
        for run in tries_of(&self.folder) {
            let inner = run.folder().strip_prefix(&self.folder);
            folders.extend(inner.map(|inner| (run.folder().to_owned(), campaign.join(inner))));
        }
        folders.retain(|(from, _)| has_stored_its_captures(from));

        let [mut of_plan, mut of_all] = <[ConfigurationFiles; 2]>::default();
        for files in [&mut of_plan, &mut of_all] {
            files.add_plan(&plan);
            files.add_file(SOURCE, &self.folder.join(SOURCE));
        }
        for (from, _) in &folders {
            of_all.add_run(from);
        }
        let temporary = tempfile::tempdir().map_err(temporary_failure)?;
        let mut exporter = Exporter {
            export: self,
            results,
            copy: temporary.path().join(RESULTS),
            campaign,
            secrets: of_all.secrets_with(&self.further_secrets)?,
            paths: PublishedPaths::new(results, Some(&plan), &self.source),
            notes: BTreeSet::new(),
        };
        for (from, place) in &folders {
            exporter.copy_run(from, place, &of_plan)?;
        }
        let started_s = plan.started_wall_ns / number::NS_PER_S;
        exporter.copy_record(plan, runs.values())?;
        let findings = exporter.copy_findings()?;
        let notes = exporter.write_reports(&findings, output)?;
        let archive = output.join(ARCHIVE);
        fs::File::create(&archive)
            .and_then(|file| write_archive(temporary.path(), started_s, file))
            .map_err(unwritable(&archive))?;
        Ok(notes)
    }
}

/// A run stores what it captured when it collects its logs. The secrets of one that was killed before are unknown.
fn has_stored_its_captures(run: &Path) -> bool {
    run.join("logs").is_dir() || run.join("verdict.json").is_file()
}

impl Exporter<'_> {
    fn copy_run(
        &mut self,
        from: &Path,
        place: &Path,
        configuration: &ConfigurationFiles,
    ) -> Result<(), Failure> {
        // Outside the results, making a report does not read all other runs.
        let apart = tempfile::tempdir().map_err(temporary_failure)?;
        let copy = RunCopy {
            folder: &apart.path().join(from.file_name().unwrap_or_default()),
            configuration,
            further_secrets: &self.export.further_secrets,
            with_node_files: self.export.with_node_files,
        };
        let shown = Path::new(RESULTS).join(place).display().to_string();
        let made = copy.copy_files(from).and_then(|_| {
            let original = LoadedRun::load_without_history(RunFolder::at(from));
            let original = original.map_err(Failure::usage_of)?;
            // Only a run that reached its end has lengths, and the others would need their history for it.
            if !original.meta.files.is_empty() {
                copy.record_lengths(&original)?;
            }
            if original.verdict.is_some() {
                copy.write_reports(&shown)?;
            }
            Ok(())
        });
        // One damaged run must not cost the results of all others.
        if let Err(failure) = made {
            self.notes.insert(format!("left out {shown}: {failure}"));
            return Ok(());
        }
        let to = self.copy.join(place);
        fs::create_dir_all(to.with_file_name(""))
            .and_then(|()| fs::rename(copy.folder, &to))
            .map_err(temporary_failure)
    }

    /// A record as one line of JSON, without secrets and paths. `name` is the file that it belongs to.
    fn line_of(&self, name: &str, record: &impl Serialize) -> Vec<u8> {
        let mut value = serde_json::json!(record);
        self.paths.in_json(&mut value);
        let line = format!("{value}\n");
        let clean = self.secrets.redact_file(Path::new(name), line.as_bytes());
        clean.unwrap_or_default().into_owned()
    }

    /// Copies the files from which the campaign's reports are made.
    fn copy_record<'a>(
        &self,
        mut plan: CampaignPlan,
        runs: impl Iterator<Item = &'a CampaignRun>,
    ) -> Result<(), Failure> {
        let (from, to) = (&self.export.folder, self.copy.join(&self.campaign));
        let history = stored_campaign::read_history(&plan, self.results)?;
        write_copy(
            &to.with_file_name(HISTORY),
            &self.line_of(HISTORY, &history),
        )?;
        plan.history = None;
        let explorations = plan.exploration.iter_mut();
        for finding in explorations.flat_map(|it| &mut it.result.findings) {
            let file = finding.scenario.file_name().unwrap_or_default();
            finding.scenario = Path::new(RESULTS).join(&self.campaign).join(file);
        }
        write_copy(&to.join(PLAN), &self.line_of(PLAN, &plan))?;
        let journal = Vec::from_iter(runs.flat_map(|run| self.line_of(JOURNAL, run)));
        write_copy(&to.join(JOURNAL), &journal)?;
        for name in [KNOWN, SOURCE, explore::STATE] {
            let path = from.join(name);
            if !path.is_file() {
                continue;
            }
            let bytes = fs::read(&path).map_err(|error| unreadable(&path, error))?;
            if let Some(clean) = self.secrets.redact_file(Path::new(name), &bytes) {
                write_copy(&to.join(name), &clean)?;
            }
        }
        let id = Path::new(to.file_name().unwrap_or_default());
        files::link_atomic(id, &to.with_file_name(LATEST), None).map_err(temporary_failure)
    }

    /// Copies the scenarios of findings and their input files, and returns their names.
    fn copy_findings(&mut self) -> Result<Vec<PathBuf>, Failure> {
        let (from, mut copied) = (&self.export.folder, Vec::new());
        let all = files::tree(from).map_err(|error| unreadable(from, error))?;
        for (name, _) in all.into_iter().filter(|(_, file)| file.is_file()) {
            let mut parts = name.iter();
            let top = parts.next().unwrap_or_default().to_string_lossy();
            // Each file is redacted as its like in a run's folder is.
            let name_in_run = if top.starts_with(FINDING) {
                Path::new(scenario::COPY)
            } else if top.starts_with(INPUTS) {
                parts.as_path()
            } else {
                continue;
            };
            let path = from.join(&name);
            let mut bytes = fs::read(&path).map_err(|error| unreadable(&path, error))?;
            if top.starts_with(FINDING)
                && let Some(portable) = self.paths.in_scenario(&bytes)
            {
                bytes = portable.into_bytes();
            }
            let shown = name.display();
            let Some(clean) = self.secrets.redact_file(name_in_run, &bytes) else {
                self.notes.insert(format!(
                    "left out {shown}, from which secrets cannot be removed; put it back before a replay"
                ));
                continue;
            };
            if clean[..] != bytes[..] {
                self.notes
                    .insert(format!("secrets were removed from {shown}"));
            }
            write_copy(&self.copy.join(&self.campaign).join(&name), &clean)?;
            copied.push(name);
        }
        Ok(copied)
    }

    /// Makes the reports of the copy, and writes all but the archive into `output`. Returns the notes.
    fn write_reports(&self, findings: &[PathBuf], output: &Path) -> Result<Vec<String>, Failure> {
        let folder = self.copy.join(&self.campaign);
        let known = Some(folder.join(KNOWN)).filter(|file| file.is_file());
        let copy = StoredCampaign::open(&folder, known.as_deref()).map_err(|failure| {
            Failure::usage(format!("the campaign cannot be read without its secrets: {failure}; a marked value, or a text of --redact, must not be a word that the files' format uses"))
        })?;
        let summary = copy.write_reports_with("")?;
        let page = copy.page(&summary, &|_| None, "")?;
        let notes = self.all_notes();
        let mut markdown = fs::read_to_string(folder.join(SUMMARY)).map_err(temporary_failure)?;
        markdown += "\n### The exported files\n\n";
        markdown.extend(notes.iter().map(|it| format!("- {}\n", text::markdown(it))));
        let write = |name: &Path, bytes: &[u8]| {
            let path = output.join(name);
            fs::create_dir_all(path.with_file_name(""))
                .and_then(|()| fs::write(&path, bytes))
                .map_err(unwritable(&path))
        };
        write(Path::new(PAGE), page.as_bytes())?;
        write(Path::new(SUMMARY), markdown.as_bytes())?;
        for name in findings {
            write(
                name,
                &fs::read(folder.join(name)).map_err(temporary_failure)?,
            )?;
        }
        Ok(notes)
    }

    fn all_notes(&self) -> Vec<String> {
        let node_files = if self.export.with_node_files {
            "the archive has the data folders and cores of failed runs, which hold keys and are not redacted"
        } else {
            "data folders and cores hold keys, and were left out"
        };
        let unpack = format!(
            "the commands need the folder {RESULTS}: unpack the archive with tar -xf in a checkout of the same commit, and type them there"
        );
        // The reason why a run was left out may quote its files.
        let own = self.notes.iter();
        let own = own.map(|note| self.secrets.redact_string(&self.paths.in_text(note), true));
        [unpack, node_files.to_owned()]
            .into_iter()
            .chain(self.secrets.inputs_to_supply())
            .chain(own)
            .collect()
    }
}
