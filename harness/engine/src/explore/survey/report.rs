//! The result of a survey as a user reads it: `survey.json` in the exploration's folder, and lines for a terminal.

use std::{collections::BTreeMap, path::Path};

use harness_report::{campaign::text::duration, number::counted, text::clip};
use serde::{Deserialize, Serialize};

use super::{
    Survey,
    outcome::SituationOutcome,
    progress::{SurveyProgress, TriedSituation},
};
use crate::{
    failure::Failure,
    paths::SURVEY_REPORT as FILE,
    stored_campaign::{StoredCampaign, read_json},
};

const FORMAT_VERSION: u32 = 1;
/// How much of a step's answer a line shows. The run has all of it.
const ANSWER_CHARS: usize = 400;

/// What became of each situation of an exploration's survey.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SurveyReport {
    format_version: u32,
    situations: Vec<SituationReport>,
    left_out: Vec<LeftOutSituation>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct SituationReport {
    name: String,
    status: SituationStatus,
    /// `None` if no walk got to it.
    tried: Option<TriedSituation>,
    /// `None` if the base did not try it.
    on_base: Option<SituationOutcome>,
    /// Whether the base should have tried it, and has not.
    awaits_base: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct LeftOutSituation {
    name: String,
    reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum SituationStatus {
    Passed,
    /// The product answered with an error, and no checker objects to that.
    Refused,
    /// A signature belongs to it.
    Breached,
    /// It stopped in another way, and no checker objects.
    Unclear,
    NotReached,
}

impl SituationStatus {
    fn of(tried: Option<&TriedSituation>) -> Self {
        let Some(tried) = tried else {
            return Self::NotReached;
        };
        match tried.outcome {
            _ if !tried.signatures.is_empty() => Self::Breached,
            SituationOutcome::Completed => Self::Passed,
            SituationOutcome::NotReached => Self::NotReached,
            stopped if stopped.is_refusal() && !tried.is_at_assertion => Self::Refused,
            SituationOutcome::Stopped { .. } => Self::Unclear,
        }
    }

    fn words(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Refused => "refused",
            Self::Breached => "breached",
            Self::Unclear => "unclear",
            Self::NotReached => "not reached",
        }
    }
}

impl SurveyReport {
    pub(in crate::explore) fn new(
        survey: &Survey,
        progress: &SurveyProgress,
        has_base: bool,
    ) -> Self {
        let situations = survey.situations().map(|situation| {
            let name = situation.name();
            let tried = progress.with_change.get(&name);
            let on_base = progress.on_base.get(&name).copied();
            SituationReport {
                status: SituationStatus::of(tried),
                tried: tried.cloned(),
                on_base,
                awaits_base: (has_base && progress.awaits_base(survey, situation))
                    || on_base == Some(SituationOutcome::NotReached),
                name,
            }
        });
        let left_out = survey
            .left_out
            .iter()
            .map(|(situation, reason)| LeftOutSituation {
                name: situation.name(),
                reason: reason.clone(),
            });
        Self {
            format_version: FORMAT_VERSION,
            situations: situations.collect(),
            left_out: left_out.collect(),
        }
    }

    /// The report in an exploration's folder. `None` if the exploration has made no survey.
    pub fn read(folder: &Path) -> Result<Option<Self>, Failure> {
        let path = folder.join(FILE);
        let read = || read_json(&path, "delete it, and resume the search");
        path.is_file().then(read).transpose()
    }

    pub(in crate::explore) fn write(&self, campaign: &StoredCampaign) -> Result<(), Failure> {
        let text =
            serde_json::to_string_pretty(self).map_err(|error| Failure::because(FILE, &error))?;
        campaign.write(FILE, &text)
    }

    /// Whether a situation was not reached or is unclear, or has not been compared with the base.
    pub fn has_gaps(&self) -> bool {
        self.situations.iter().any(|situation| {
            let is_open = matches!(
                situation.status,
                SituationStatus::Unclear | SituationStatus::NotReached
            );
            is_open || situation.awaits_base
        })
    }

    /// One line, such as `survey: 96 situations: 94 passed, 2 refused; 12 others do not apply`.
    pub(in crate::explore) fn totals(&self) -> String {
        let mut counts: BTreeMap<SituationStatus, usize> = BTreeMap::new();
        for situation in &self.situations {
            *counts.entry(situation.status).or_default() += 1;
        }
        let counts = counts
            .iter()
            .map(|(status, count)| format!("{count} {}", status.words()));
        let all = counted(self.situations.len() as u64, "situation");
        let mut text = format!("survey of {all}: {}", Vec::from_iter(counts).join(", "));
        let awaiting = self
            .situations
            .iter()
            .filter(|situation| situation.awaits_base);
        if let count @ 1.. = awaiting.count() {
            text += &format!("; {count} not compared with the base");
        }
        if let count @ 1.. = self.left_out.len() {
            text += &format!("; {count} left out");
        }
        text
    }

    /// Every situation with its status, and how many were left out for which reason. The worst come last, where they
    /// stay on the screen.
    pub fn lines(&self) -> Vec<String> {
        let mut reasons: BTreeMap<&str, u64> = BTreeMap::new();
        for left_out in &self.left_out {
            *reasons.entry(&left_out.reason).or_default() += 1;
        }
        let left_out = reasons.iter().map(|(reason, count)| {
            format!(
                "{:11}  {}: {reason}",
                "left out",
                counted(*count, "situation")
            )
        });
        let mut lines = self.lines_of(&[SituationStatus::Passed]);
        lines.extend(left_out);
        lines.extend(self.lines_of(&[SituationStatus::Refused, SituationStatus::NotReached]));
        lines.extend(self.lines_of_problems());
        lines
    }

    /// The situations that are unclear or have breached. A search that stops early leaves dozens of others not reached,
    /// so the totals only counts those.
    pub fn lines_of_problems(&self) -> Vec<String> {
        self.lines_of(&[SituationStatus::Unclear, SituationStatus::Breached])
    }

    fn lines_of(&self, statuses: &[SituationStatus]) -> Vec<String> {
        let with_status = |status: &SituationStatus| {
            let status = *status;
            self.situations
                .iter()
                .filter(move |situation| situation.status == status)
        };
        let chosen = statuses.iter().flat_map(with_status);
        chosen.flat_map(SituationReport::lines).collect()
    }
}

impl SituationReport {
    /// A line with its status, and below it what stopped it, and how the base differs.
    fn lines(&self) -> Vec<String> {
        let mut heading = format!("{:11}  {}", self.status.words(), self.name);
        let Some(tried) = &self.tried else {
            return vec![heading];
        };
        heading += &format!(" · {} · run {}", duration(tried.duration_ms), tried.run);
        if !tried.signatures.is_empty() {
            heading += &format!(" · {}", tried.signatures.join(", "));
        }
        let why = tried.why.iter().flat_map(|why| why.lines());
        let why = why.map(|line| clip(line, ANSWER_CHARS));
        let other = self.on_base.filter(|on_base| *on_base != tried.outcome);
        let on_base = other.map(|on_base| format!("on the base, {}", on_base.words()));
        let shared = tried.shared_signatures.iter().map(|id| {
            format!("{id} came about here, or in another situation of this run that has it")
        });
        let details = why.chain(shared).chain(on_base);
        let details = details.map(|detail| format!("{:11}    {detail}", ""));
        [heading].into_iter().chain(details).collect()
    }
}
