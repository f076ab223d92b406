//! The values from which page, summary, JUnit and terminal output are rendered.
//!
//! Rules:
//! - each value is computed once, in this module or a submodule;
//! - text is already short and on one line, but not escaped: each output escapes for itself;
//! - anchors are unique in a report, and the same for the same run.

pub mod axis;
mod backtrace;
pub mod block;
pub mod check;
mod exercise;
pub mod fault;
pub mod finding;
mod forced;
pub mod headline;
pub mod log;
pub mod membership;
pub mod near;
pub mod node;
pub mod operation;
mod released;
pub mod rest;
pub mod scenario;
pub mod sentence;
pub mod series;
pub mod story;
pub mod tally;
pub mod warning;
pub mod witness;

use harness_core::{
    fault::FaultRecord,
    history::History,
    meta::{Meta, Plan},
    verdict::{LogText, Verdict, VerdictFile},
    view::View,
};

use crate::{
    signature::{Signature, signatures},
    text::Anchors,
};

/// A file of the run, for the list at the end of the page.
#[derive(Clone, Copy, Debug)]
pub struct RunFile<'a> {
    /// Its path under the run's folder.
    pub path: &'a str,
    pub size_bytes: u64,
}

/// A loaded run.
#[derive(Clone, Copy)]
pub struct ReportInput<'a> {
    /// `meta.json`.
    pub meta: &'a Meta,
    /// `plan.json`.
    pub plan: &'a Plan,
    /// `ledger.jsonl`, as one record for each fault.
    pub faults: &'a [FaultRecord],
    /// `history.jsonl`, paired.
    pub history: &'a History,
    /// `views.jsonl`; empty if the run has none.
    pub views: &'a [View],
    /// `verdict.json`.
    pub verdict: &'a VerdictFile,
    /// Logs of the nodes; excerpts are taken here.
    pub logs: &'a [LogText<'a>],
    /// The run's folder as a command-line argument: `results/runs/latest`.
    pub folder: &'a str,
    /// The folder's files.
    pub files: &'a [RunFile<'a>],
}

/// Everything that is shown. See the module's rules.
#[derive(Clone, Debug)]
pub struct Model {
    /// All results merged, as in `verdict.json`.
    pub verdict: Verdict,
    /// No real node ran.
    pub simulated: bool,
    /// Warnings shown first: simulation, interruption, dirty lab, harness failures.
    pub alarms: Vec<headline::Alarm>,
    pub headline: headline::Headline,
    /// One for each cause; empty unless the verdict is invalid.
    pub findings: Vec<finding::Finding>,
    /// The main statements, worst first. The invalid ones are the first findings as running text.
    pub sentences: Vec<sentence::Sentence>,
    pub sentences_left_out: usize,
    /// The path of the page, for the short outputs. The caller clears it if the page was not written.
    pub page: Option<String>,
    /// How far below a results folder the run lies. If the caller sets it, the page links to that folder's index.
    pub depth_in_results: Option<usize>,
    /// How to repeat it.
    pub commands: Vec<headline::SuggestedCommand>,
    /// False if the history was not read: then nothing is known about operations.
    pub history_read: bool,
    /// Operations by kind and outcome.
    pub tally: tally::OperationTally,
    /// The time axis.
    pub axis: axis::Axis,
    /// Rates, quantiles and points over time.
    pub series: series::TimeSeries,
    /// Faults as planned and done.
    pub faults: fault::FaultTable,
    pub checks: Vec<check::CheckView>,
    /// The distinct failures; empty unless the verdict is invalid.
    pub signatures: Vec<Signature>,
    /// Membership over time and at the end, if the run has views.
    pub membership: Option<membership::MembershipView>,
    /// Operations with their own row and anchor: those in or near witnesses, and outliers.
    pub operations: Vec<near::OperationRow>,
    pub nodes: Vec<node::NodeRow>,
    /// Remarks about log files that are not shown.
    pub log_remarks: Vec<String>,
    pub rest: rest::RunDetails,
    /// Set by the caller if the run is a try of a scenario.
    pub scenario: Option<scenario::ScenarioView>,
}

impl Model {
    /// Computes everything that is shown.
    pub fn new(input: &ReportInput<'_>) -> Self {
        Self::with_steps(input, None)
    }

    /// For a run that followed a scenario's steps, `interventions` has those that can change a node and are in neither
    /// history nor ledger.
    pub fn with_steps(
        input: &ReportInput<'_>,
        interventions: Option<&[scenario::ScenarioStepRow]>,
    ) -> Self {
        Self::with_known_defects(input, interventions, &|_| None)
    }

    pub(crate) fn with_known_defects(
        input: &ReportInput<'_>,
        interventions: Option<&[scenario::ScenarioStepRow]>,
        known_defect: finding::KnownDefect<'_>,
    ) -> Self {
        let mut anchors = Anchors::default();
        let faults = fault::FaultTable::new(input);
        let tally = tally::OperationTally::new(input.history);
        let axis = axis::Axis::new(input);
        let checks = check::checks(input, &faults, &mut anchors);
        let near = near::Near::new(input.history, input.verdict, &checks);
        let series = series::TimeSeries::new(input.history, &axis, &tally, &near);
        let membership =
            membership::MembershipView::new(input, &axis, &faults, &checks, &mut anchors);
        let changes = membership
            .as_ref()
            .map_or(&[][..], |membership| &membership.changes);
        let findings = finding::findings(
            input,
            &faults,
            &checks,
            membership.as_ref(),
            interventions,
            known_defect,
        );
        let operations = near::listed(input, &checks, changes, &findings);
        let (nodes, log_remarks) = node::nodes(input, &checks, &faults, &mut anchors);
        let (sentences, sentences_left_out) = story::top_statements(
            &findings,
            &exercise::StoryInput {
                input,
                tally: &tally,
                faults: &faults,
                checks: &checks,
                membership: membership.as_ref(),
                series: &series,
            },
        );
        let headline = headline::Headline::new(input);
        Self {
            verdict: input.verdict.verdict,
            simulated: input.meta.simulated,
            alarms: headline::alarms(input, &faults),
            page: Some(format!(
                "{}/report.html",
                headline.folder.trim_end_matches('/')
            )),
            depth_in_results: None,
            headline,
            findings,
            sentences,
            sentences_left_out,
            commands: headline::commands(input),
            history_read: true,
            tally,
            axis,
            series,
            faults,
            checks,
            signatures: signatures(input.meta, input.verdict, input.faults),
            membership,
            operations,
            nodes,
            log_remarks,
            rest: rest::RunDetails::new(input),
            scenario: None,
        }
    }

    /// Adapts the model to a run whose history was not read: no page and no operation counts.
    #[must_use]
    pub fn without_history(mut self) -> Self {
        self.history_read = false;
        self.page = None;
        self.sentences
            .retain(|sentence| sentence.anchor != exercise::OPERATIONS);
        self
    }

    /// The model that a run's transactions were checked against, else the one that its product promised.
    pub fn consistency_model(&self) -> Option<String> {
        let checks = self
            .checks
            .iter()
            .filter(|check| self.headline.of_a_run && check.name.ends_with("append"));
        let mut figures = checks.flat_map(|check| &check.figures);
        let checked = figures.find(|(name, _)| name == "model");
        checked
            .map(|(_, model)| model.clone())
            .or_else(|| Some(crate::text::clip(&self.rest.record().promised_model?, 60)))
    }

    /// [`headline::Headline::line`], with the consistency model.
    pub(crate) fn headline_line(&self) -> String {
        let mut headline = self.headline.clone();
        headline
            .workload
            .extend(self.consistency_model().map(|model| format!(" as {model}")));
        headline.line()
    }

    /// `8,412 ok, 31 fail, 7 info`.
    pub(crate) fn outcomes(&self, between: &str) -> String {
        if !self.history_read {
            return "not read".to_owned();
        }
        let counts = self.tally.counts;
        let [ok, fail, info] = [counts.ok, counts.fail, counts.info].map(crate::number::count);
        format!("{ok} ok{between}{fail} fail{between}{info} info")
    }

    /// The statements that are not findings.
    pub fn other_sentences(&self) -> impl Iterator<Item = &sentence::Sentence> {
        let sentences = self.sentences.iter();
        sentences.filter(|sentence| sentence.verdict != Verdict::Invalid)
    }

    /// The statement on the harness's forced removals and wipes, if it made any.
    pub(crate) fn forced(&self) -> Option<&sentence::Sentence> {
        let mut sentences = self.other_sentences();
        sentences.find(|sentence| sentence.anchor == forced::ANCHOR)
    }

    /// What every output shows beside the verdict.
    pub fn warnings(&self) -> Vec<warning::Warning> {
        warning::of_model(self)
    }

    /// All witnesses, in the order of their numbers.
    pub fn witnesses(&self) -> impl Iterator<Item = &witness::WitnessView> {
        self.checks.iter().flat_map(|check| &check.witnesses)
    }

    /// Whether a witness is about one member, and is therefore drawn in that member's lane.
    pub fn is_about_a_member(&self, witness: &witness::WitnessView) -> bool {
        let membership = self.membership.as_ref();
        membership.is_some_and(|membership| membership.subject(witness).is_some())
    }

    /// Checks with that verdict.
    pub fn with_verdict(&self, verdict: Verdict) -> impl Iterator<Item = &check::CheckView> {
        self.checks
            .iter()
            .filter(move |check| check.verdict == verdict)
    }
}
