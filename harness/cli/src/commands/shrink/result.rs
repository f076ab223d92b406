//! What a search leaves: a scenario file, its command, and the evidence that it cannot be smaller.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use harness_core::{exit::Exit, length};
use harness_nemesis::plan::lanes::recorded::{fault_text, recorded_lanes};
use harness_report::text::shell_word;
use harness_run::{
    scenario::file::{Condition, ScenarioFile, Versions},
    shrink::{
        candidate::{Candidate, Dimension},
        search::{RemainingStep, ShrinkSearch},
    },
};
use serde_json::json;

use super::{failing::FailingRun, journal::ShrinkJournal};
use crate::{args::shrink::ShrinkArgs, failure::Failure, terminal};

/// How many faults, and how many remaining steps, the terminal lists.
const LISTED_LIMIT: usize = 20;

pub fn write_scenario(
    failing: &FailingRun,
    best: &Candidate,
    journal: &ShrinkJournal,
) -> Result<PathBuf, Failure> {
    let (recorded, signature) = (&failing.recorded, &failing.signature);
    let (meta, faults) = (&recorded.run.meta, failing.faults(best));
    let mut options = failing.options(best);
    // A scenario names no lab; its command does.
    options.remove("lab");
    // Copy the files that options name, so that the scenario outlives the run's folder.
    for (option, document) in recorded.config.values.documents() {
        if let Some(value) = options.get_mut(*option) {
            let copy = journal.write(&format!("{option}.yaml"), document.text())?;
            *value = std::path::absolute(&copy)
                .unwrap_or(copy)
                .display()
                .to_string()
                .into();
        }
    }
    let versions: Vec<String> = meta
        .system_versions
        .iter()
        .map(|(package, version)| format!("{package} {version}"))
        .collect();
    let mut kinds: Vec<&str> = faults.iter().map(|fault| fault.kind.as_str()).collect();
    kinds.sort_unstable();
    kinds.dedup();
    let scenario = ScenarioFile {
        title: signature.words.clone(),
        summary: format!(
            "Failure {} of run {}, shrunk from {}.",
            signature.id,
            meta.id,
            failing.describe(&failing.original)
        ),
        symptoms: [
            std::slice::from_ref(&signature.checker),
            &signature.symptoms,
        ]
        .concat()
        .join(", "),
        fault_type: kinds.join(", "),
        workload: meta.workload.clone(),
        versions: Versions {
            affected: versions.join(", "),
            ..Versions::default()
        },
        options,
        reproduced: vec![Condition {
            signature: Some(signature.id.clone()),
            ..Condition::default()
        }],
        ..ScenarioFile::default()
    };
    let text = serde_yaml::to_value(scenario).and_then(|mut file| {
        // Added as YAML, which keeps the order of their fields.
        if !faults.is_empty() {
            file["lanes"] = recorded_lanes(&faults, &recorded.lanes).into();
        }
        serde_yaml::to_string(&file)
    });
    journal.write(
        "shrunk.yaml",
        &text.map_err(|error| Failure::because("encode the scenario", &error))?,
    )
}

pub fn print(
    args: &ShrinkArgs,
    failing: &FailingRun,
    search: &ShrinkSearch<'_>,
    journal: &ShrinkJournal,
) -> Result<Exit, Failure> {
    let (meta, signature) = (&failing.recorded.run.meta, &failing.signature);
    let is_finished = search.next(&[]).is_none();
    let scenario = search
        .best()
        .map(|best| write_scenario(failing, best, journal))
        .transpose()?;
    let command = scenario
        .as_deref()
        .map(|file| command(file, failing.recorded.config.lab.as_deref()));
    let exit = if is_finished && scenario.is_some() {
        Exit::Valid
    } else {
        Exit::Unknown
    };
    if args.recorded.json {
        crate::json::print(json!({
            "run": meta.id, "simulated": meta.simulated, "signature": signature, "finished": is_finished,
            "original": failing.original, "result": search.best(), "scenario": scenario, "command": command,
            "rate": search.rate(), "confirmation": search.confirmation(),
            "steps": search.remaining_steps().collect::<Vec<_>>(), "tries": journal.tries, "folder": journal.folder,
        }));
        return Ok(exit);
    }
    let row = |name: &str, text: &str| terminal::print(&format!("  {name:<10}{text}"));
    let simulated = if meta.simulated { " (SIMULATION)" } else { "" };
    terminal::print(&format!(
        "{}{simulated}: {} {}",
        meta.id, signature.id, signature.words
    ));
    let state = match (is_finished, search.best()) {
        (false, _) => "not finished; the same command without --restart resumes it",
        (true, None) => {
            "the failure did not come again; raise --max-tries, or try --fresh --jobs 1 --restart"
        }
        (true, Some(_)) => "finished",
    };
    row("search", &format!("{} tries, {state}", journal.tries.len()));
    row("from", &failing.describe(&failing.original));
    let (Some(best), Some(command)) = (search.best(), command) else {
        return Ok(exit);
    };
    row("to", &failing.describe(best));
    let time = |ms| length::write(Duration::from_millis(ms));
    for fault in failing.faults(best).iter().take(LISTED_LIMIT) {
        row(
            &format!("fault {}", fault.id),
            &format!(
                "{} from {} for {}",
                fault_text(fault),
                time(fault.inject_ms),
                time(fault.heal_ms - fault.inject_ms)
            ),
        );
    }
    row(
        "fails",
        &format!("{} in the original and all repeats", search.rate()),
    );
    if search.confirmation().tries > 0 {
        row(
            "",
            &format!(
                "{} in the repeats of the result, on new clusters",
                search.confirmation()
            ),
        );
    }
    for (number, step) in search.remaining_steps().enumerate() {
        if number == LISTED_LIMIT {
            row("", "and more, which --json lists");
            break;
        }
        let percent = step.confidence * 100.0;
        let evidence = match step.misses {
            0 => "no judged try".to_owned(),
            misses => format!("0 of {misses}, confidence {} %", percent.floor()),
        };
        row(
            if percent >= args.confidence {
                "rejected"
            } else {
                "unsure"
            },
            &format!("{}: {evidence}", step_words(best, &step)),
        );
    }
    row("run it", &command);
    Ok(exit)
}

fn command(scenario: &Path, lab: Option<&Path>) -> String {
    let word = |path: &Path| shell_word(&path.display().to_string());
    let lab = lab.map_or_else(String::new, |lab| format!(" --lab {}", word(lab)));
    format!("harness scenario run {}{lab}", word(scenario))
}

fn step_words(best: &Candidate, step: &RemainingStep) -> String {
    let smaller = &step.candidate;
    match step.dimension {
        Dimension::Concurrency => format!("--concurrency {}", smaller.clients),
        Dimension::Nodes => format!("--nodes {}", smaller.nodes),
        Dimension::Time => format!("--time-limit {}s", smaller.time_limit_s),
        _ => {
            let faults = best
                .faults
                .difference(&smaller.faults)
                .map(|id| format!("fault {id}"));
            let lacking: Vec<String> = faults
                .chain(best.operations.difference(&smaller.operations).cloned())
                .collect();
            format!("without {}", lacking.join(", "))
        }
    }
}
