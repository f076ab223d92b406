//! `harness replay`: runs the recorded schedule of a stored run again, and counts how often its verdict and
//! its failures return.

use std::collections::BTreeSet;

use clap::FromArgMatches as _;
use harness_core::{exit::Exit, rate::Rate, verdict::VerdictFile};
use harness_run::{scenario::outcome::Reproduction, shrink::search::Recurrence};
use serde_json::{Value, json};

pub mod recorded;

use crate::{
    args::{Cli, replay::ReplayArgs},
    failure::Failure,
    pool::{Finished, Pool},
    progress::ProgressDisplay,
    signatures::Signature,
    terminal,
};
use recorded::{JudgedTry, RecordedRun, scratch_folder, version_differences};

pub fn replay(args: ReplayArgs) -> Result<Exit, Failure> {
    let recorded = RecordedRun::open(&args.recorded)?;
    let labs = recorded.labs()?;
    let effects = recorded.effects(&args.recorded)?;
    if args.dry_run {
        effects.show(args.recorded.consent)?;
    } else {
        effects.confirm(args.recorded.consent)?;
        labs.elevate()?;
    }
    let scratch = scratch_folder()?;
    let faults = &recorded.run.plan.faults;
    let command = recorded.arguments(
        &recorded.options,
        faults,
        &scratch.path().join("lanes.yaml"),
        &args.recorded.results,
    )?;
    if args.dry_run {
        return dry_run(&command, args.recorded.json);
    }
    let verdict = recorded.verdict()?;
    let count = usize::from(args.repeat);
    let pool = Pool::open(labs, args.jobs.min(count))?;
    let display = ProgressDisplay::new();
    let mut done = 0;
    let show_status = |done| {
        display.set_status(&format!(
            "replay {}: {done} of {count} tries done",
            recorded.run.meta.id
        ))
    };
    show_status(done);
    let ends = pool.run_all(&vec![command; count], |_, end| {
        if end.exit == Exit::Usage {
            return pool.stop();
        }
        done += 1;
        let outcome = JudgedTry::read(end).map_or_else(
            |why| format!("no verdict: {why}"),
            |judged| judged.summary(),
        );
        let folder = end.folder.clone().unwrap_or_default();
        display.line(&format!(
            "try {done}: {outcome} ({} s)  {}",
            end.elapsed.as_secs(),
            folder.display()
        ));
        show_status(done);
    });
    display.clear();
    let ends = ends?;
    if let Some(refused) = ends.iter().find(|end| end.exit == Exit::Usage) {
        return Err(Failure::usage(refused.error()));
    }
    print_summary(&recorded, &verdict, &ends, args.recorded.json);
    let least = if pool.is_interrupted() {
        Exit::Interrupted
    } else {
        Exit::Valid
    };
    pool.close()?;
    Ok(ends.iter().fold(least, |worst, end| worst.worst(end.exit)))
}

/// Like the tries, this ignores the options in the environment.
fn dry_run(command: &[String], as_json: bool) -> Result<Exit, Failure> {
    let words = command
        .iter()
        .map(String::as_str)
        .filter(|word| as_json || *word != "--json");
    let cli = Cli::grouped()
        .mut_subcommand("run", |run| run.mut_args(|flag| flag.env(None)))
        .try_get_matches_from(["harness"].into_iter().chain(words).chain(["--dry-run"]))
        .and_then(|matches| Cli::from_arg_matches(&matches))
        .map_err(|error| Failure::usage(error.to_string()))?;
    super::dispatch(cli)
}

/// A scenario has conditions of its own, which can hold in a valid run.
fn scenario_rate(ends: &[Finished]) -> Rate {
    let folders = ends.iter().filter_map(|end| end.folder.as_deref());
    let outcomes: Vec<_> = folders
        .map(|folder| super::scenario::outcome_of(folder).outcome)
        .collect();
    let count = |wanted| {
        outcomes
            .iter()
            .filter(|outcome| **outcome == wanted)
            .count()
    };
    let seen = count(Reproduction::Reproduced);
    Rate {
        seen,
        tries: seen + count(Reproduction::NotReproduced),
    }
}

fn print_summary(recorded: &RecordedRun, verdict: &VerdictFile, ends: &[Finished], as_json: bool) {
    let meta = &recorded.run.meta;
    let tries: Vec<_> = ends.iter().map(JudgedTry::read).collect();
    let judged = || tries.iter().flatten();
    let again = Rate {
        seen: judged()
            .filter(|new| new.verdict.verdict == verdict.verdict)
            .count(),
        tries: judged().count(),
    };
    let rate = |signature: &Signature| {
        let count = |outcome| {
            judged()
                .filter(|new| new.recurrence(signature) == outcome)
                .count()
        };
        let seen = count(Recurrence::Reproduced);
        Rate {
            seen,
            tries: seen + count(Recurrence::Missed),
        }
    };
    let old = recorded.signatures(verdict);
    let mut ids = BTreeSet::new();
    let signatures = old
        .iter()
        .map(|signature| (signature, true))
        .chain(
            judged()
                .flat_map(|new| &new.signatures)
                .map(|signature| (signature, false)),
        )
        .filter(|(signature, _)| ids.insert(signature.id.clone()));
    let differences: BTreeSet<_> = judged()
        .flat_map(|new| version_differences(meta, &new.meta))
        .collect();
    let scenario = recorded
        .options
        .contains_key("scenario")
        .then(|| scenario_rate(ends));
    if as_json {
        let signatures: Vec<Value> = signatures
            .map(|(signature, is_old)| json!({"id": signature.id, "words": signature.words, "recorded": is_old, "rate": rate(signature)}))
            .collect();
        let tries: Vec<Value> = ends
            .iter()
            .zip(&tries)
            .map(|(end, new)| {
                let verdict = new.as_ref().ok().map(|new| new.verdict.verdict);
                json!({"folder": end.folder, "verdict": verdict, "error": new.as_ref().err()})
            })
            .collect();
        return crate::json::print(json!({
            "run": meta.id, "simulated": meta.simulated, "verdict": verdict.verdict, "again": again,
            "scenario": scenario, "signatures": signatures, "differences": differences, "tries": tries,
        }));
    }
    let simulated = if meta.simulated { " (SIMULATION)" } else { "" };
    terminal::print(&format!(
        "{}{simulated}: {} again in {again}",
        meta.id,
        verdict.verdict.as_str()
    ));
    for (signature, is_old) in signatures {
        let age = if is_old { "recorded" } else { "new" };
        terminal::print(&format!(
            "  {age:<9} {} in {}  {}",
            signature.id,
            rate(signature),
            signature.words
        ));
    }
    if let Some(rate) = scenario {
        terminal::print(&format!("  scenario  reproduced in {rate}"));
    }
    if again.tries < tries.len() {
        terminal::print(&format!(
            "  left out  {} of {} tries, which have no verdict",
            tries.len() - again.tries,
            tries.len()
        ));
    }
    if differences.is_empty() && again.tries > 0 {
        terminal::print("  versions  as recorded");
    }
    for difference in differences {
        terminal::print(&format!("  differs   {difference}"));
    }
}
