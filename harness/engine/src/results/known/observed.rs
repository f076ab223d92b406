//! What the entries ask about a run, and how that is found in the run's files.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use harness_core::{
    signature::{Group, grouped},
    verdict::VerdictFile,
};
use harness_run::{
    check::{LimitedBudget, Limits},
    load::LoadedRun,
    memory::MIB,
    scenario::pattern,
};

use super::{
    KnownSignature, needs::Needs, releases::InstalledVersion, scenario_of,
    symptom::WitnessedSymptom,
};
use crate::options::CHECK_MEMORY_MIB;

/// All that decides whether an entry applies to a signature of a run. It is small, so a campaign can keep it after the
/// run's folder is gone. It answers only for the entries that the run was examined for.
#[derive(Debug, Default, PartialEq)]
pub(super) struct ObservedRun {
    /// As `--scenario` names it.
    pub scenario: Option<String>,
    pub versions: Vec<InstalledVersion>,
    /// The entries' `log` patterns that were found in a log of the run.
    pub found_patterns: BTreeSet<String>,
    pub causes: Vec<ShownCause>,
}

/// Says that a signature of the run has what an entry `needs`. It holds the needs themselves, so it stops counting when
/// the entry is changed.
#[derive(Debug, PartialEq)]
pub(super) struct ShownCause {
    pub signature_id: String,
    pub needs: Needs,
    /// For a consequence, the title of the defect that it followed.
    pub defect: Option<String>,
}

impl ObservedRun {
    /// Looks in the run for what these entries ask. Patterns that were found earlier stay, as the logs may be gone.
    pub fn examine(
        &mut self,
        entries: &[&KnownSignature],
        stored: &LoadedRun,
        verdict: Option<&VerdictFile>,
    ) {
        self.scenario = scenario_of(stored);
        self.versions = InstalledVersion::all_of(&stored.meta);
        for text in entries.iter().filter_map(|entry| entry.log.as_ref()) {
            if !self.found_patterns.contains(text) && is_in_logs(text, stored) {
                self.found_patterns.insert(text.clone());
            }
        }
        self.causes = match verdict {
            Some(verdict) => {
                let reloaded = with_history_if_needed(entries, stored);
                self.find_causes(entries, reloaded.as_ref().unwrap_or(stored), verdict)
            }
            None => Vec::new(),
        };
    }

    fn find_causes(
        &self,
        entries: &[&KnownSignature],
        stored: &LoadedRun,
        verdict: &VerdictFile,
    ) -> Vec<ShownCause> {
        let groups = grouped(&stored.meta, verdict, &stored.faults);
        let mut search = CauseSearch {
            observed: self,
            entries,
            run: stored,
            verdict,
            defects: BTreeMap::new(),
        };
        // A consequence may come before its defect in the verdict. So the first pass collects the defects, and the
        // second finds the remaining consequences.
        let mut causes = Vec::new();
        for group in groups.iter().chain(&groups) {
            for cause in search.causes_of(group) {
                if !causes.contains(&cause) {
                    causes.push(cause);
                }
            }
        }
        causes
    }
}

fn is_in_logs(text: &str, stored: &LoadedRun) -> bool {
    pattern(text).is_ok_and(|regex| stored.logs.iter().any(|log| regex.is_match(&log.bytes)))
}

/// Loads the run again if it lacks its history, and an entry asks about operations. `None` also if that fails.
fn with_history_if_needed(entries: &[&KnownSignature], stored: &LoadedRun) -> Option<LoadedRun> {
    let mut needs = entries.iter().filter_map(|entry| entry.needs.as_ref());
    if stored.history_fits || !needs.any(Needs::reads_history) {
        return None;
    }
    let limits = Limits {
        time: Duration::MAX,
        memory_bytes: CHECK_MEMORY_MIB * MIB,
        memory_set_by: "the harness",
    };
    LoadedRun::load_within(stored.folder.clone(), &LimitedBudget::start(limits)).ok()
}

/// Compares the witnesses of one run with the needs of the entries.
struct CauseSearch<'a> {
    observed: &'a ObservedRun,
    entries: &'a [&'a KnownSignature],
    run: &'a LoadedRun,
    verdict: &'a VerdictFile,
    /// The witnesses that showed a defect itself, by the title of its entry.
    defects: BTreeMap<Option<&'a str>, Vec<WitnessedSymptom<'a>>>,
}

impl<'a> CauseSearch<'a> {
    /// The causes of a signature. There are none unless an entry explains each of its witnesses, because one of them
    /// may show a new defect.
    fn causes_of(&mut self, group: &'a Group<'a>) -> Vec<ShownCause> {
        let mut causes = Vec::new();
        let mut results = self.verdict.results.iter();
        let Some(result) = results.find(|result| result.checker == group.signature.checker) else {
            return causes;
        };
        let mut are_all_explained = true;
        for (witness, facts) in &group.own {
            let symptom = WitnessedSymptom {
                run: self.run,
                witness,
                facts,
                checker: &result.checker,
                figures: &result.figures,
            };
            let mut is_explained = false;
            for &entry in self.entries {
                if entry.fits(self.observed, &group.signature) && self.explains(entry, symptom) {
                    is_explained = true;
                    causes.extend(entry.cause_of(&group.signature));
                }
            }
            are_all_explained &= is_explained;
        }
        if are_all_explained {
            causes
        } else {
            Vec::new()
        }
    }

    /// Whether the witness has what the entry needs. If it shows the defect itself, it is kept for the consequences.
    fn explains(&mut self, entry: &'a KnownSignature, symptom: WitnessedSymptom<'a>) -> bool {
        let defects = self.defects.entry(entry.title.as_deref()).or_default();
        let needs = entry.needs.as_ref();
        let are_met = needs.is_none_or(|needs| needs.are_met(symptom, defects));
        if are_met && !entry.is_consequence() {
            defects.push(symptom);
        }
        are_met
    }
}
