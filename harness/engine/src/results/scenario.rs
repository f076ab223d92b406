//! What a report shows of scenarios: the one that a run tried, and smaller ones from `harness shrink`.

use harness_config::options::unquoted;
use harness_core::{
    meta::record::{Measurements, SettingOrigin},
    verdict::{Verdict, VerdictFile},
};
use harness_report::{
    Model,
    model::{
        headline::{Alarm, SuggestedCommand},
        scenario::{ScenarioStepRow, ScenarioView},
        sentence::Sentence,
    },
    number::counted,
    text::{clip, slug},
};
use harness_run::{
    load::LoadedRun,
    scenario::{
        COPY, Scenario,
        outcome::{self, Reproduction, StepLog, StepRecord},
    },
};
use serde_json::json;

use crate::{failure::chain, options::scenario::BUILT_IN, results::repeat::scenario_command};

/// How much of a failed step and its answer is shown.
const STOPPED_CHARS: usize = 400;

fn row(record: StepRecord) -> ScenarioStepRow {
    ScenarioStepRow {
        line: record.line,
        step: record.step,
        start_ns: record.start_ns,
        end_ns: record.end_ns,
        outcome: record.outcome,
        answer: record.answer,
    }
}

/// Empty if the run has no log of steps. If the log cannot be read, the try's outcome says so.
fn step_log(run: &LoadedRun) -> StepLog {
    let log = StepLog::read(&run.folder).ok().flatten();
    log.unwrap_or_default()
}

/// `None` if the run had no steps.
pub(super) fn interventions(run: &LoadedRun) -> Option<Vec<ScenarioStepRow>> {
    let log = StepLog::read(&run.folder).ok()??;
    // A step begins once the fault before it has taken effect, which the ledger records a moment later.
    let after_faults = |mut step: StepRecord| {
        let earlier = run
            .faults
            .iter()
            .filter(|fault| fault.triggered.is_none() && fault.intended_ns <= step.start_ns);
        let observed = earlier.filter_map(|fault| fault.observed_ns);
        step.start_ns = observed
            .filter(|ns| *ns <= step.end_ns)
            .fold(step.start_ns, u64::max);
        row(step)
    };
    Some(log.interventions.into_iter().map(after_faults).collect())
}

/// `None` unless the run is a try of a scenario. An unreadable scenario does not prevent the report.
pub(super) fn view(run: &LoadedRun, verdict: &VerdictFile, model: &Model) -> Option<ScenarioView> {
    let steps = step_log(run).steps.into_iter().map(row);
    let scenario = match Scenario::of_run(&run.folder, &run.meta) {
        Ok(scenario) => scenario?,
        Err(error) => {
            return Some(ScenarioView {
                title: COPY.to_owned(),
                outcome: Reproduction::Unknown.to_string(),
                why: chain(&error),
                facts: Vec::new(),
                steps: steps.collect(),
            });
        }
    };
    let signatures: Vec<String> = model.signatures.iter().map(|one| one.id.clone()).collect();
    let judged = outcome::judge_with(&scenario, run, Some(verdict), &signatures);
    let variant = scenario
        .written_variant()
        .map(|one| format!("{}. {}", one.name, one.summary));
    let file = scenario.written().clone();
    let failed = Measurements::of(&run.meta).step_facts.failed_assertion;
    let failed = failed.unwrap_or_default();
    let place = [failed.place, failed.request]
        .into_iter()
        .filter(|it| !it.is_empty());
    let on_node = failed.node.map(|node| format!(" on {node}"));
    let mut facts = vec![
        (
            "failed step",
            Vec::from_iter(place).join(": ") + &on_node.unwrap_or_default(),
        ),
        ("expected", failed.expected),
        ("actual", failed.actual),
        ("variant", variant.unwrap_or_default()),
        ("summary", file.summary),
        ("symptoms", file.symptoms),
        ("root cause", file.root_cause),
        ("affected", file.versions.affected),
        ("fixed", file.versions.fixed),
        ("link", file.link),
    ];
    facts.retain(|(_, text)| !text.is_empty());
    Some(ScenarioView {
        title: file.title,
        outcome: judged.outcome.to_string(),
        why: judged.why,
        facts,
        steps: steps.collect(),
    })
}

/// Names the step that ended a try early, which explains most of what could not be judged.
pub(super) fn name_failed_step(run: &LoadedRun, model: &mut Model) {
    if let (Some(step), Verdict::Unknown) = (step_log(run).stopped, model.verdict) {
        model.alarms.push(Alarm {
            kind: "incomplete",
            word: "STOPPED",
            text: clip(&format!("The scenario stopped at {step}"), STOPPED_CHARS),
        });
    }
}

/// Says why checkers cannot judge a try whose scenario leaves phases out.
pub(super) fn name_skipped_phases(run: &LoadedRun, model: &mut Model) {
    let Ok(Some(scenario)) = Scenario::of_run(&run.folder, &run.meta) else {
        return;
    };
    let phases: Vec<String> = scenario
        .skip()
        .iter()
        .map(|phase| unquoted(&json!(phase)))
        .collect();
    if phases.is_empty() {
        return;
    }
    let reason = format!(
        "The scenario has skip: [{}], so the checkers that need that cannot judge.",
        phases.join(", ")
    );
    if model.verdict == Verdict::Unknown {
        model.alarms.push(Alarm {
            kind: "incomplete",
            word: "SKIPPED",
            text: reason,
        });
        return;
    }
    // Beside a finding, advice on how to get the invariants judged would only distract.
    let unjudged = model
        .with_verdict(Verdict::Unknown)
        .filter(|check| check.invariant.is_some());
    let anchors: Vec<String> = unjudged.map(|check| check.anchor.clone()).collect();
    if let Some(first) = anchors.first() {
        model
            .sentences
            .retain(|sentence| !anchors.contains(&sentence.anchor));
        let lead = format!(
            "{} could not be judged",
            counted(anchors.len() as u64, "invariant")
        );
        let sentence = Sentence::new(Verdict::Unknown, lead, reason);
        model.sentences.push(sentence.proof(first, "checkers"));
    }
}

/// The arguments of `run` with the name of a built-in scenario in place of its copy and of the options that it sets.
pub fn without_files(run: &LoadedRun, arguments: Vec<String>) -> Vec<String> {
    let copy = harness_run::files::read_text(&run.folder.path(COPY)).ok();
    let Some((name, _)) = BUILT_IN
        .iter()
        .find(|(_, text)| Some(*text) == copy.as_deref())
    else {
        return arguments;
    };
    let is_implied = |flag: &str| {
        let option = flag
            .strip_prefix("--")
            .filter(|it| !["suite", "seed"].contains(it));
        let from = option.and_then(|it| run.meta.settings.get(it));
        from.is_some_and(|setting| match setting.origin() {
            SettingOrigin::Default => true,
            SettingOrigin::File(path) => path.strip_suffix(".yaml") == Some(*name),
            _ => false,
        })
    };
    let (mut kept, mut rest) = (Vec::new(), arguments.into_iter());
    while let Some(argument) = rest.next() {
        if argument == "--scenario" {
            rest.next();
            kept.extend([argument, (*name).to_owned()]);
        } else if is_implied(&argument) {
            rest.next();
        } else {
            kept.push(argument);
        }
    }
    kept
}

/// The command for the scenario that `harness shrink` left in the run's results folder, if there is one.
pub(super) fn shrunk(run: &LoadedRun, model: &Model) -> Option<SuggestedCommand> {
    let results = super::results_of(run)?;
    let id = slug(&run.meta.id);
    let file = model
        .signatures
        .iter()
        .map(|signature| results.join(format!("shrinks/{id}-{}/shrunk.yaml", signature.id)))
        .find(|file| file.is_file())?;
    let lab = Some(run.folder.path("lab.yaml")).filter(|lab| lab.is_file());
    Some(SuggestedCommand {
        purpose: "Run the smaller scenario that harness shrink found",
        verb: "shrunk",
        line: scenario_command(&file, lab.as_deref()),
    })
}
