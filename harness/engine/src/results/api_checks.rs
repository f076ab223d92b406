//! Writes each failure of the checker `api` as a check that shows it again.

use harness_checkers::api::{ShownFailure, shown_failure};
use harness_core::{
    signature,
    verdict::{VerdictFile, Witness},
};
use harness_report::{model::headline::SuggestedCommand, text::shell_word};
use harness_run::{load::LoadedRun, scenario::script::SETTLED, store::StoreError};
use harness_workloads::{
    api::{self, Stage},
    check::FOLDER,
    scenario::{NodeRole, ScenarioFile, WrittenStep},
};
use serde_json::Value;

use super::{path_word, relocated};
use crate::{
    builds::BuildPaths,
    secrets::Secrets,
    steps::{step, with_any_outcome},
};

/// The options of a run that say what it has tested.
const OPTIONS_OF_PRODUCT: [&str; 7] = [
    "system",
    "lab",
    "suite",
    "image",
    "set",
    BuildPaths::OPTION,
    api::OPTION,
];
const FAULT_DURATION: &str = "5s";

/// The name and the file of each check.
fn checks(run: &LoadedRun, verdict: &VerdictFile) -> Vec<(String, ScenarioFile)> {
    let mut all = Vec::new();
    for (signature, witness) in signature::with_witnesses(&run.meta, verdict, &run.faults) {
        if let Some(witness) = witness
            && let Some(shown) = shown_failure(verdict, witness)
        {
            let file = ScenarioFile {
                title: format!("No failure of {}", signature.words),
                ..check(run, witness, &shown)
            };
            all.push((format!("api-{}", signature.id), file));
        }
    }
    all
}

/// The objects are made before the last members join, since some failures need that.
fn check(run: &LoadedRun, witness: &Witness, shown: &ShownFailure) -> ScenarioFile {
    let is_of_settings = [Stage::Settings, Stage::Sequences]
        .map(Stage::as_str)
        .contains(&&*shown.origin.send);
    let (first, joins) = if is_of_settings {
        (Stage::Preset, 2)
    } else {
        (Stage::Objects, 1)
    };
    let join = WrittenStep {
        needs: vec!["join".to_owned()],
        ..step!(join: NodeRole::Outsider.as_str())
    };
    let mut steps = vec![step!(send: first.as_str())];
    steps.extend(vec![join; joins]);
    steps.push(step!(wait: SETTLED));
    steps.extend(interruption(run, witness));
    steps.push(with_any_outcome(step!(send: shown.origin.send)));
    let mut file = ScenarioFile {
        r#in: vec!["2/all-up".to_owned()],
        symptoms: witness.story.clone(),
        options: [(api::ROUTES.to_owned(), shown.origin.routes.as_str().into())].into(),
        steps,
        ..ScenarioFile::default()
    };
    let expected = run.meta.settings.get(api::EXPECT);
    file.options
        .extend(expected.map(|it| (api::EXPECT.to_owned(), it.value.clone())));
    file
}

/// The fault that has begun during the first request of the witness, at the same function or after the same time.
fn interruption(run: &LoadedRun, witness: &Witness) -> Option<WrittenStep> {
    let request = run
        .history
        .operations
        .iter()
        .find(|it| Some(&it.index) == witness.operations.first())?;
    let during = request.invoked_ns..request.completed_ns?;
    let (fault, at_ns) = run.faults.iter().find_map(|fault| {
        let fired_ns = fault.triggered.as_ref().map(|it| it.due_ns);
        let at_ns = fired_ns.or(fault.asked_ns)?;
        (fault.took_effect() && during.contains(&at_ns)).then_some((fault, at_ns))
    })?;
    let trigger = match fault.facts().function {
        Some(function) => format!("fn={function}"),
        None => format!("{}+{}ms", request.f, (at_ns - during.start) / 1_000_000),
    };
    let planned = run
        .plan
        .faults
        .iter()
        .find(|it| Some(it.id) == fault.planned);
    let kind = planned.map_or(fault.kind.clone(), |it| it.kind_with_options());
    let text = format!("{kind}:{}@{trigger}", fault.nodes.join("+"));
    Some(step!(fault: text, duration: FAULT_DURATION))
}

/// Users commit these files. A request's label may look like a secret, as `token=true` does, so the title and the options
/// lose only what the product has answered.
fn remove_secrets(file: &mut ScenarioFile, secrets: &Secrets) {
    file.symptoms = secrets.redact_string(&file.symptoms, true);
    file.title = secrets.redact_answered(&file.title, true);
    if let Some(Value::String(expected)) = file.options.get_mut(api::EXPECT) {
        *expected = secrets.redact_answered(expected, true);
    }
}

pub(super) fn write(
    run: &LoadedRun,
    verdict: &VerdictFile,
    secrets: &Secrets,
) -> Result<(), StoreError> {
    for (name, mut file) in checks(run, verdict) {
        remove_secrets(&mut file, secrets);
        // If this fails, so does the write.
        let _ = std::fs::create_dir_all(run.folder.path(FOLDER));
        let text = serde_yaml::to_string(&file).unwrap_or_default();
        run.folder
            .write(&format!("{FOLDER}/{name}.yaml"), text.as_bytes())?;
    }
    Ok(())
}

/// The command that tries the first of the run's checks.
pub(super) fn command(run: &LoadedRun, verdict: &VerdictFile) -> Option<SuggestedCommand> {
    let (name, _) = checks(run, verdict).into_iter().next()?;
    let folder = path_word(&run.folder.path(FOLDER));
    let mut line = format!("harness survey --checks {folder} --only {name}");
    // The line that repeats the run has paths that work in any folder.
    let repeat = relocated(&run.meta, run.folder.folder());
    for [flag, value] in repeat.get(1..)?.as_chunks().0 {
        if OPTIONS_OF_PRODUCT.contains(&flag.trim_start_matches('-')) {
            line += &format!(" {flag} {}", shell_word(value));
        }
    }
    Some(SuggestedCommand {
        purpose: "Try one failure of the API alone. Each has a check that is named by its signature",
        verb: "alone",
        line,
    })
}
