//! Records the runs of a campaign as they end, and keeps its page and its time.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use harness_checkers::internal::CAUGHT_EXCEPTION;
use harness_core::{campaign::CampaignRun, exit::Exit, length, verdict::Verdict, warning::Warning};
use harness_report::campaign::text::duration;
use harness_run::{load::LoadedRun, store::RunFolder};

use super::{StoredCampaign, copy_verdict};
use crate::{
    failure::Failure,
    observer,
    pool::{Finished, Labs},
    results::repeat::relocated,
    results::signatures::{Signature, command_line, without_defaults},
};

/// The page is written again only after this many times the time that writing it took. A large campaign thereby
/// spends at most about a tenth of its time on its page.
const PAGE_PAUSE_FACTOR: u32 = 10;
/// After this many errors in a row, the machine is taken to be broken.
const MAX_ERRORS_IN_A_ROW: usize = 10;
/// How many episodes are kept as examples of a signature or of a kind of warning. Further ones are only counted, so
/// that a frequent failure does not fill the disk.
const EXAMPLES: usize = 10;

pub struct CampaignRecorder<'a> {
    pub campaign: &'a mut StoredCampaign,
    errors_in_a_row: usize,
    started: Instant,
    spent_before_ms: u64,
    page_due: Instant,
    labs: Labs,
}

impl<'a> CampaignRecorder<'a> {
    pub fn new(campaign: &'a mut StoredCampaign, labs: Labs) -> Self {
        Self {
            errors_in_a_row: 0,
            started: Instant::now(),
            spent_before_ms: campaign.spent_ms(),
            page_due: Instant::now(),
            labs,
            campaign,
        }
    }

    pub fn spent_ms(&self) -> u64 {
        self.spent_before_ms
            .saturating_add(length::ms(self.started.elapsed()))
    }

    /// Takes this much of the time since the start out of the spent time.
    pub(crate) fn exclude(&mut self, time: Duration) {
        self.started += time;
    }

    pub fn left_ms(&self) -> Option<u64> {
        let budget_ms = self.campaign.plan.budget_ms?;
        Some(budget_ms.saturating_sub(self.spent_ms()))
    }

    /// Stores and shows a run. `heading` follows its outcome. An episode that is `routine`, and fails or warns only as enough
    /// others did, is counted and deleted.
    pub fn add(
        &mut self,
        mut run: CampaignRun,
        heading: &str,
        routine: bool,
        end: &Finished,
    ) -> Result<(), Failure> {
        run.spent_ms = self.spent_ms();
        let results = self.campaign.results();
        self.campaign.known.observe(&mut run, results);
        match run.verdict {
            Some(_) => self.errors_in_a_row = 0,
            None => self.errors_in_a_row += 1,
        }
        let description = self.describe(&run, heading);
        if routine && self.shows_nothing_new(&run) {
            self.campaign.omit(&run)?;
        } else {
            self.campaign.append(run)?;
        }
        observer::note(&description);
        if self.errors_in_a_row == MAX_ERRORS_IN_A_ROW {
            return Err(Failure::harness(format!(
                "{MAX_ERRORS_IN_A_ROW} runs in a row ended with an error; fix its cause (harness doctor may find it), then resume"
            )));
        }
        self.require_healed(end)
    }

    /// A line with the run's outcome, followed by one for its reason and for each signature and warning.
    fn describe(&self, run: &CampaignRun, heading: &str) -> String {
        let label = &self.campaign.plan.configurations[run.configuration].label;
        let mut lines = vec![format!(
            "{:7}  {heading}  {} · seed {} · {}",
            run.outcome(),
            run.episode.as_ref().unwrap_or(label),
            run.seed,
            duration(run.duration_ms)
        )];
        lines.extend(run.reason.clone());
        for signature in &run.signatures {
            let status = if self.is_known(run, signature) {
                "known"
            } else {
                "new"
            };
            lines.push(format!("{status} {} {}", signature.id, signature.words));
        }
        lines.extend(run.warnings.iter().map(ToString::to_string));
        lines.join("\n")
    }

    fn is_known(&self, run: &CampaignRun, signature: &Signature) -> bool {
        self.campaign.known.find(run, signature).is_some()
    }

    /// The errors so far may be the product's, so they do not count against the machine.
    pub(crate) fn forget_errors(&mut self) {
        self.errors_in_a_row = 0;
    }

    /// Whether enough recorded runs show everything that this run shows.
    fn shows_nothing_new(&self, run: &CampaignRun) -> bool {
        let is_unexplained = run.verdict == Some(Verdict::Invalid) && run.signatures.is_empty();
        if run.reason.is_some() || is_unexplained {
            return false;
        }
        // A signature can be a known defect in one run and new in another, and each case needs its examples.
        let is_signature_covered = |signature: &Signature| {
            self.has_enough_examples(|other| {
                other.signatures.iter().any(|its| its.id == signature.id)
                    && self.is_known(other, signature) == self.is_known(run, signature)
            })
        };
        let is_warning_covered = |warning: &Warning| {
            self.has_enough_examples(|other| {
                other.warnings.iter().any(|its| is_alike(its, warning))
            })
        };
        run.warnings.iter().all(is_warning_covered)
            && run.signatures.iter().all(is_signature_covered)
    }

    fn has_enough_examples(&self, is_example: impl Fn(&CampaignRun) -> bool) -> bool {
        let recorded = self.campaign.runs.values();
        recorded.filter(|run| is_example(run)).count() >= EXAMPLES
    }

    /// Fails if the run left faults in a lab that the pool cannot replace.
    pub fn require_healed(&self, end: &Finished) -> Result<(), Failure> {
        if end.exit == Exit::LabDirty && !matches!(self.labs, Labs::PerSlot { .. }) {
            return Err(Failure {
                exit: Exit::LabDirty,
                message: "faults are left on the nodes; harness lab heal, then resume".to_owned(),
            });
        }
        Ok(())
    }

    /// Writes the page and the summaries, unless that was done a short while ago. `prepare` is called just before.
    pub fn write_page_if_due(
        &mut self,
        prepare: impl FnOnce(&mut StoredCampaign) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let now = Instant::now();
        if now >= self.page_due {
            prepare(self.campaign)?;
            self.campaign.write_reports()?;
            self.page_due = now + now.elapsed() * PAGE_PAUSE_FACTOR;
        }
        Ok(())
    }
}

/// Whether a run with one of the warnings is an example of the other. Each exception may be a bug of its own.
fn is_alike(one: &Warning, other: &Warning) -> bool {
    let without_numbers = |warning: &Warning| {
        warning
            .text
            .replace(|letter: char| letter.is_ascii_digit(), "")
    };
    one.kind == other.kind
        && (one.kind != CAUGHT_EXCEPTION || without_numbers(one) == without_numbers(other))
}

/// Completes the record of a run from how its process ended, and from its folder if it has one.
pub fn completed(mut run: CampaignRun, end: &Finished) -> CampaignRun {
    run.duration_ms = length::ms(end.elapsed);
    if let Some(folder) = &end.folder
        && let Ok(stored) = LoadedRun::load_without_history(RunFolder::at(folder))
    {
        copy_verdict(&stored, &mut run);
        run.command = repeat_command(&stored);
        run.folder = Some(within_results(folder).display().to_string());
    }
    // A witness stands even if the harness failed afterwards; no other verdict does.
    if !end.is_judged() || run.verdict.is_none() {
        run.verdict = run.verdict.filter(|verdict| *verdict == Verdict::Invalid);
        run.reason = Some(end.error.clone());
    }
    run
}

/// The command names the copies of files in the run's folder, so it works in any folder and in an export.
pub fn repeat_command(stored: &LoadedRun) -> String {
    let arguments = relocated(&stored.meta, stored.folder.folder());
    command_line(&without_defaults(&stored.meta, &arguments))
}

/// The path of a run's folder within the folder of results: `runs/KIND/ID`.
fn within_results(folder: &Path) -> PathBuf {
    let parts: Vec<_> = folder.iter().collect();
    Path::new("runs").join(
        parts[parts.len().saturating_sub(2)..]
            .iter()
            .collect::<PathBuf>(),
    )
}

#[cfg(test)]
mod tests {
    use harness_core::rate::Rate;
    use harness_report::campaign::{
        CampaignState,
        comparison::{Base, Comparison},
        exploration::{Exploration, FindingSummary},
        text,
    };

    use super::*;
    use crate::{explore, request::RunRequest, results::known::KnownSignatures};

    #[test]
    fn a_frequent_exception_does_not_cost_another_one_its_run() {
        let results = tempfile::tempdir().unwrap();
        let plan = explore::plan(&RunRequest::default(), Exploration::default()).unwrap();
        let known = KnownSignatures::default();
        let mut campaign = StoredCampaign::create(results.path(), plan, known).unwrap();
        let run = |number: usize, class: &str| CampaignRun {
            number,
            verdict: Some(Verdict::Valid),
            warnings: vec![Warning::new(
                CAUGHT_EXCEPTION,
                format!("line {number}: {class}"),
            )],
            ..CampaignRun::default()
        };
        for number in 1..=EXAMPLES {
            campaign
                .runs
                .insert(number, run(number, "NullPointerException"));
        }
        let recorder = CampaignRecorder::new(&mut campaign, Labs::None);
        assert!(recorder.shows_nothing_new(&run(20, "NullPointerException")));
        assert!(!recorder.shows_nothing_new(&run(20, "AssertionError")));
    }

    #[test]
    fn episodes_that_repeat_others_are_counted_without_a_record() {
        let results = tempfile::tempdir().unwrap();
        let plan = explore::plan(&RunRequest::default(), Exploration::default()).unwrap();
        let known = KnownSignatures::default();
        let mut campaign = StoredCampaign::create(results.path(), plan, known).unwrap();
        let mut recorder = CampaignRecorder::new(&mut campaign, Labs::None);
        let end = Finished {
            exit: Exit::Valid,
            folder: None,
            error: String::new(),
            elapsed: Duration::ZERO,
            was_cut: false,
        };
        let signature = Signature {
            id: "0000000a".to_owned(),
            system: "dqlite".to_owned(),
            ..Signature::default()
        };
        for number in 1..=60 {
            let mut run = CampaignRun {
                number,
                verdict: Some(Verdict::Valid),
                episode: Some("no change".to_owned()),
                ..CampaignRun::default()
            };
            if number % 2 == 0 {
                run.verdict = Some(Verdict::Invalid);
                run.signatures.push(signature.clone());
            }
            if number == 41 {
                run.seed = "0x29".to_owned();
                run.warnings =
                    serde_json::from_str(r#"[{"kind":"stale","text":"2 late"}]"#).unwrap();
            }
            recorder.add(run, "", number < 60, &end).unwrap();
        }
        let folder = campaign.folder.clone();
        drop(campaign);
        let mut campaign = StoredCampaign::open(&folder, None).unwrap();
        let exploration = campaign.plan.exploration.as_mut().unwrap();
        exploration.result.findings.push(FindingSummary {
            id: signature.id,
            words: String::new(),
            is_known: true,
            found_ms: 0,
            checker: String::new(),
            episode: String::new(),
            rate: Rate { seen: 0, tries: 0 },
            is_shrunk: false,
            comparison: None,
            scenario: PathBuf::new(),
        });
        let summary = campaign.write_reports().unwrap();
        let finding = &summary.exploration.as_ref().unwrap().result.findings[0];
        assert_eq!(finding.status(), "new", "no entry names it any more");
        assert_eq!(summary.runs.len(), EXAMPLES + 2);
        for output in [
            text::terminal(&summary).concat(),
            text::annotations(&summary).concat(),
            text::markdown(&summary),
            std::fs::read_to_string(folder.join(crate::results::PAGE)).unwrap(),
        ] {
            assert!(output.contains(" stale in run 0x29: 2 late"), "{output}");
        }
        assert_eq!((summary.counts.valid, summary.counts.invalid), (30, 30));
        assert_eq!(summary.signatures[0].frequency(), "30 of 60 (38–62 %)");

        // With a base, the answer decides, although the signature is new.
        let mut summary = summary;
        for (on_change, on_base, exit) in [
            (5, 0, Exit::Invalid),
            (1, 0, Exit::Unknown),
            (5, 1, Exit::Valid),
        ] {
            let [change, base] = [on_change, on_base].map(|seen| Rate { seen, tries: 5 });
            let exploration = summary.exploration.as_mut().unwrap();
            exploration.base = Some(Base::default());
            exploration.result.findings[0].comparison =
                Some(Comparison::of_finding(change, base, false));
            summary.state = CampaignState::Complete;
            assert_eq!(summary.exit(false), exit);
            let has_error = text::annotations(&summary).concat().contains("::error");
            assert_eq!(has_error, exit == Exit::Invalid);
        }
    }
}
