//! `search.json` in an exploration's folder, and the file of `--kept`.

use std::{collections::BTreeMap, fs, path::Path};

use harness_checkers::raft::SITUATIONS;
use harness_core::{order::OrderBy, verdict::VerdictFile};
use harness_report::campaign::exploration::{
    Curve, ExplorationResult, FindingSummary, RunKind, Situation, Spending,
};
use harness_run::files::{self, FileOwner};
use serde::{Deserialize, Serialize};

use super::{
    STATE,
    episode::Episode,
    finding::Finding,
    knowledge::{FORMAT_VERSION, Knowledge},
    vocabulary::Vocabulary,
};
use crate::{
    campaign::stored::{StoredCampaign, read_json, unwritable},
    failure::Failure,
};

const MAX_FINDINGS: usize = 200;
const MAX_NOTES: usize = 20;
const MAX_FILE_BYTES: u64 = 64 << 20;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SearchState {
    #[serde(flatten)]
    pub knowledge: Knowledge,
    /// The episodes of the survey that have ended.
    pub surveyed: Vec<Episode>,
    /// The labels of the settings with which no cluster could be made.
    pub broken_settings: Vec<String>,
    pub findings: Vec<Finding>,
    /// Time that labs have spent on replays and shrinking.
    pub tries_ms: u64,
    pub notes: Vec<String>,
    #[serde(default)]
    pub spent: BTreeMap<RunKind, Spending>,
    /// How many runs reached each, by the name of its figure. Empty if no run could tell.
    #[serde(default)]
    pub situations: BTreeMap<String, u64>,
}

impl SearchState {
    /// Empty if there is no such file.
    pub fn read(path: &Path, system: &str) -> Result<Self, Failure> {
        let remedy = "move it away to start without it";
        let mut state = Self::default();
        match fs::metadata(path).map(|file| file.len()) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                system.clone_into(&mut state.knowledge.system);
            }
            Ok(MAX_FILE_BYTES..) => {
                let (path, mib) = (path.display(), MAX_FILE_BYTES >> 20);
                return Err(Failure::usage(format!(
                    "{path} has more than {mib} MiB; {remedy}"
                )));
            }
            _ => state = read_json(path, remedy)?,
        }
        state.knowledge.format_version = FORMAT_VERSION;
        if state.knowledge.system != system {
            return Err(Failure::usage(format!(
                "{} has the episodes of {:?}, not of {system}; name another file with --kept",
                path.display(),
                state.knowledge.system
            )));
        }
        Ok(state)
    }

    pub fn of(campaign: &StoredCampaign) -> Result<Self, Failure> {
        let system = campaign.plan.configurations.first().map(|it| &*it.system);
        Self::read(&campaign.folder.join(STATE), system.unwrap_or_default())
    }

    /// Keeps only what a later exploration can use.
    pub fn carried(knowledge: Knowledge) -> Self {
        Self {
            knowledge,
            ..Self::default()
        }
    }

    pub fn write(&self, path: &Path) -> Result<(), Failure> {
        let owner = FileOwner::from_sudo();
        let text = serde_json::to_vec(self).map_err(|error| Failure::because(STATE, &error))?;
        let folder = path.parent().filter(|it| !it.as_os_str().is_empty());
        let made = folder.map_or(Ok(()), |folder| files::make_folder(folder, owner));
        made.and_then(|()| files::write_atomic(path, &text, owner))
            .map_err(unwritable(path))
    }

    /// Returns whether the note is new.
    pub fn add_note(&mut self, note: &str) -> bool {
        let is_new = self.notes.len() < MAX_NOTES && self.notes.iter().all(|it| it != note);
        self.notes.extend(is_new.then(|| note.to_owned()));
        is_new
    }

    /// Returns whether the run was the first to reach one.
    pub fn add_situations(&mut self, verdict: &VerdictFile) -> bool {
        let mut is_first = false;
        for (figure, _) in SITUATIONS {
            if let Some(count) = verdict
                .results
                .iter()
                .find_map(|result| result.figures.get(figure)?.as_u64())
            {
                let runs = self.situations.entry(figure.to_owned()).or_default();
                is_first |= *runs == 0 && count > 0;
                *runs = runs.saturating_add(count.min(1));
            }
        }
        is_first
    }

    /// With a base, those that the change introduced.
    pub fn new_findings(&self) -> usize {
        self.findings
            .iter()
            .filter(|finding| {
                finding.is_introduced() || (finding.cases.is_empty() && !finding.is_known)
            })
            .count()
    }

    /// Adds the finding unless an earlier one covers it.
    pub fn add_finding(&mut self, new: Finding) {
        let covers = |it: &Finding| it.is_known == new.is_known && it.covers(&new.signature);
        if let Some(at) = self.findings.iter().position(covers) {
            self.findings[at].add_cases(new.cases);
        } else if self.findings.len() < MAX_FINDINGS {
            self.findings.push(new);
        }
    }

    /// Writes the state and the scenarios of the findings, and puts what the page shows into the plan.
    pub fn store(
        &self,
        campaign: &mut StoredCampaign,
        vocabulary: &Vocabulary,
    ) -> Result<(), Failure> {
        let mut findings = Vec::new();
        for finding in &self.findings {
            // A signature that is known in only some runs has two findings, and one file.
            let has_its_file = |other: &Finding| {
                other.signature.id == finding.signature.id && other.is_introduced()
            };
            if !finding.is_introduced() && self.findings.iter().any(has_its_file) {
                continue;
            }
            let progress = finding.progress(vocabulary);
            let Some(smallest) = progress.smallest.scenario(vocabulary) else {
                continue;
            };
            let mut scenario = finding.scenario(vocabulary, &progress);
            if let Some(scenario) = &mut scenario {
                scenario
                    .options
                    .extend(vocabulary.plain_run.portable_options(&campaign.folder)?);
            }
            let text = serde_yaml::to_string(&scenario);
            let text = text.map_err(|error| Failure::because("encode the scenario", &error))?;
            campaign.write(&finding.file(), &text)?;
            findings.push(FindingSummary {
                id: finding.signature.id.clone(),
                words: finding.signature.words.clone(),
                is_known: finding.is_known,
                found_ms: finding.found_ms,
                episode: smallest.title,
                checker: finding.signature.checker.clone(),
                rate: progress.rate,
                comparison: finding.comparison(),
                is_shrunk: progress.rate.seen > 0 && progress.next.is_none(),
                scenario: crate::results::display_path(&campaign.folder.join(finding.file())),
            });
        }
        findings.order_by_key(|finding| {
            (
                finding.answer(),
                finding.is_known,
                finding.rate.seen == 0,
                finding.found_ms,
            )
        });
        let knowledge = &self.knowledge;
        let curves = [
            ("states of membership", &knowledge.reached.states),
            ("functions", &knowledge.reached.functions),
        ]
        .into_iter();
        let never = knowledge
            .watched
            .iter()
            .filter(|it| !knowledge.reached.functions.contains_key(*it));
        let result = ExplorationResult {
            curves: curves
                .map(|(name, all)| Curve::new(name, all.values().copied()))
                .collect(),
            kept: knowledge.kept.len(),
            watched: knowledge.watched.len(),
            never_entered: never.cloned().collect(),
            findings,
            notes: self.notes.clone(),
            spent: self.spent.clone(),
            situations: Vec::from_iter(SITUATIONS.iter().filter_map(|(figure, words)| {
                Some(Situation::new(words, *self.situations.get(*figure)?))
            })),
        };
        if let Some(exploration) = &mut campaign.plan.exploration {
            exploration.result = result;
        }
        self.write(&campaign.folder.join(STATE))
    }
}
