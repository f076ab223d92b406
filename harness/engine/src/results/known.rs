//! The file of known signatures, and which runs its entries apply to.
//! The comments on the fields become the descriptions in its JSON Schema, and so the manual's reference.
//!
//! Matching has two steps. A stored run is first examined for what the entries ask, which gives a small `ObservedRun`.
//! An entry is then compared only with that. A campaign keeps it for each run, so the answer survives `prune` and a copy
//! of the campaign alone.
//!
//! | module | job |
//! | --- | --- |
//! | `entry`, `alternatives` | an entry's fields, their validation, and the comparison |
//! | `observed` | examines a stored run |
//! | `needs`, `needed_operation`, `faults`, `listing`, `symptom` | whether a witness has the cause that an entry needs |
//! | `loss`, `crash` | whether the lost data, or the stack of a crash, is that of the defect |
//! | `releases` | compares versions |
//! | `released` | how a campaign stores what was observed |

mod alternatives;
mod crash;
mod entry;
mod faults;
mod listing;
mod loss;
mod needed_operation;
mod needs;
mod observed;
mod released;
mod releases;
mod symptom;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, path::Path, sync::LazyLock};

use harness_config::yaml::{Document, YamlError};
use harness_core::{
    campaign::CampaignRun, meta::record::RecordedConfig, signature::signatures,
    verdict::VerdictFile, warning::Warning,
};
use harness_run::{load::LoadedRun, store::RunFolder};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::signatures::{Signature, of_run};
use crate::failure::Failure;
use alternatives::{Alternatives, items};
use entry::FieldProblem;
pub use entry::KnownSignature;
use observed::ObservedRun;
use releases::NewerRelease;
pub use releases::versions_of;

const BUILT_IN_FILE: &str = include_str!("../../../../workloads/campaigns/known.yaml");
/// The kind of the warning that a known defect showed on a release on which it was never seen.
const NEWER_RELEASE: &str = "known-on-newer-release";
/// Each pattern may be searched for in all logs of a run, so their number bounds the time of a match.
const MAX_LOG_PATTERNS: usize = 1_000;

/// Failures that do not fail a command under `--fail-on new`. A pattern in this file is a regular expression that may
/// match anywhere in its text. One that matches every text is refused.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KnownSignatures {
    /// The newest release of each package on which the defects were seen, such as `[lxd 6.9]`. On a later release or a
    /// checkout, a matching failure is still known, but the harness points it out.
    #[serde(default, rename = "last-seen", skip_serializing_if = "Option::is_none")]
    last_seen: Option<Alternatives>,
    /// The entries.
    #[serde(default)]
    known: Vec<KnownSignature>,
    /// About entries that seem mistyped.
    #[serde(skip)]
    pub warnings: Vec<String>,
}

impl KnownSignatures {
    pub fn read(file: &Path) -> Result<Self, Failure> {
        Document::read(file)
            .and_then(|document| Self::parse(&document))
            .map_err(|error| Failure::usage(error.to_string()))
    }

    /// The defects that the project lists. A test fails if the file is not valid.
    pub fn built_in() -> &'static Self {
        static PARSED: LazyLock<KnownSignatures> = LazyLock::new(|| {
            let document = Document::from_text("known.yaml", BUILT_IN_FILE);
            let parsed = document.and_then(|document| KnownSignatures::parse(&document));
            parsed.unwrap_or_default()
        });
        &PARSED
    }

    /// The entries that name this id, whatever else they ask of a run.
    pub fn with_id<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a KnownSignature> {
        let entries = self.known.iter();
        entries.filter(move |entry| entry.all_ids().any(|own| own == id))
    }

    fn parse(document: &Document) -> Result<Self, YamlError> {
        let mut file: Self = document.parse()?;
        let with_log = file.known.iter().filter(|entry| entry.searches_logs());
        if with_log.count() > MAX_LOG_PATTERNS {
            let reason = format!("at most {MAX_LOG_PATTERNS} entries may have log; remove some");
            return Err(document.error(&["known".into()], reason));
        }
        if !items(&file.last_seen).all(releases::is_release) {
            return Err(document.error(&["last-seen".into()], releases::RELEASE_REMEDY));
        }
        let defect_titles: BTreeSet<&String> = file
            .known
            .iter()
            .filter(|entry| !entry.is_consequence())
            .filter_map(|entry| entry.title.as_ref())
            .collect();
        for (index, entry) in file.known.iter().enumerate() {
            let placed = |FieldProblem { field, text }| {
                document.error(&["known".into(), index.into(), field.into()], text)
            };
            entry.check().map_err(placed)?;
            let title = entry.title.as_ref();
            let has_defect = title.is_some_and(|title| defect_titles.contains(title));
            if entry.is_consequence() && !has_defect {
                let text =
                    "a consequence needs the title of its defect's entry; copy it from there";
                return Err(placed(FieldProblem::new("needs", text)));
            }
            if let Some(doubt) = entry.doubt() {
                file.warnings.push(placed(doubt).to_string());
            }
        }
        Ok(file)
    }

    /// The first entry that applies to this signature of a campaign's run. Call [`Self::observe`] before.
    pub fn find(&self, run: &CampaignRun, signature: &Signature) -> Option<&KnownSignature> {
        self.matcher(ObservedRun::read_from(run)).find(signature)
    }

    /// The first entry that applies to this signature of a run that was loaded with its logs.
    pub fn find_in(&self, stored: &LoadedRun, signature: &Signature) -> Option<&KnownSignature> {
        // The entries for the run's other signatures may know the defect of which this one is a consequence.
        let mut all = of_run(stored);
        all.push(signature.clone());
        self.examine(stored, stored.verdict.as_ref(), &all)
            .find(signature)
    }

    /// The signatures that no entry applies to, of a run that was loaded with its logs.
    pub fn new_signatures(&self, stored: &LoadedRun) -> Vec<Signature> {
        let mut all = of_run(stored);
        let matcher = self.examine(stored, stored.verdict.as_ref(), &all);
        all.retain(|signature| matcher.find(signature).is_none());
        all
    }

    /// Examines a run once for all its signatures. The verdict need not be stored yet.
    pub(super) fn matcher_for(&self, stored: &LoadedRun, verdict: &VerdictFile) -> Matcher<'_> {
        let all = signatures(&stored.meta, verdict, &stored.faults);
        self.examine(stored, Some(verdict), &all)
    }

    /// Adds to the record of a campaign's run what the entries for its signatures ask about, and the warnings about
    /// newer releases. A run whose folder is gone keeps its record.
    pub fn observe(&self, run: &mut CampaignRun, results: &Path) {
        let mut observed = ObservedRun::read_from(run);
        let entries = self.entries_naming(&run.signatures);
        if let Some(folder) = &run.folder
            && !entries.is_empty()
            && let Ok(stored) = LoadedRun::load_with_logs(RunFolder::at(&results.join(folder)))
        {
            observed.examine(&entries, &stored, stored.verdict.as_ref());
            observed.write_to(run);
        }
        let matcher = self.matcher(observed);
        run.warnings.retain(|warning| warning.kind != NEWER_RELEASE);
        for signature in &run.signatures {
            let warning = matcher.warning_of_newer_release(signature);
            run.warnings.extend(warning);
        }
    }

    fn examine(
        &self,
        stored: &LoadedRun,
        verdict: Option<&VerdictFile>,
        signatures: &[Signature],
    ) -> Matcher<'_> {
        let mut observed = ObservedRun::default();
        observed.examine(&self.entries_naming(signatures), stored, verdict);
        self.matcher(observed)
    }

    fn entries_naming(&self, signatures: &[Signature]) -> Vec<&KnownSignature> {
        let entries = self.known.iter();
        entries
            .filter(|entry| signatures.iter().any(|signature| entry.names(signature)))
            .collect()
    }

    fn matcher(&self, run: ObservedRun) -> Matcher<'_> {
        Matcher { file: self, run }
    }
}

/// Compares the entries of a file with the signatures of one run.
pub(super) struct Matcher<'a> {
    file: &'a KnownSignatures,
    run: ObservedRun,
}

impl<'a> Matcher<'a> {
    /// The first entry that applies.
    pub fn find(&self, signature: &Signature) -> Option<&'a KnownSignature> {
        let mut entries = self.file.known.iter();
        entries.find(|entry| entry.applies_to(&self.run, signature))
    }

    /// The entry's title, with a remark if the run has a newer release than any on which its defect was seen.
    pub fn title(&self, entry: &KnownSignature) -> String {
        match self.newer_release(entry) {
            Some(newer) => format!("{} ({newer})", entry.name()),
            None => entry.name(),
        }
    }

    fn newer_release(&self, entry: &KnownSignature) -> Option<NewerRelease> {
        let last_seen = items(&entry.last_seen).chain(items(&self.file.last_seen));
        NewerRelease::find(&Vec::from_iter(last_seen), &self.run.versions)
    }

    fn warning_of_newer_release(&self, signature: &Signature) -> Option<Warning> {
        let entry = self.find(signature)?;
        let newer = self.newer_release(entry)?;
        let text = format!(
            "{} is known as {:?}, which was {newer}; if that defect was fixed, it is back",
            signature.id,
            entry.name()
        );
        Some(Warning::new(NEWER_RELEASE, text))
    }
}

/// The scenario that the run tried, with its variant, as `--scenario` names it.
pub fn scenario_of(stored: &LoadedRun) -> Option<String> {
    let scenario = RecordedConfig::of(&stored.meta).scenario;
    scenario.map(|scenario| scenario.name)
}
