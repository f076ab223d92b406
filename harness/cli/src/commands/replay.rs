//! `harness replay`: runs the recorded schedule of a stored run again, and counts how often its verdict and
//! its failures return.

use std::collections::BTreeSet;

use harness_core::{exit::Exit, rate::Rate, verdict::VerdictFile};
use harness_engine::{
    failure::Failure,
    observer,
    pool::{Finished, Pool},
    recorded::{JudgedTry, RecordedRun, version_differences},
    results::signatures::Signature,
    tries::outcome_of,
};
use harness_report::model::warning;
use harness_run::{scenario::outcome::Reproduction, shrink::search::Recurrence};
use serde_json::{Value, json};

use super::{consent, run::dry};
use crate::{args::replay::ReplayArgs, terminal};

pub fn replay(args: ReplayArgs) -> Result<Exit, Failure> {
    let choice = args.recorded.choice(args.dry_run)?;
    let recorded = RecordedRun::open(&choice)?;
    let labs = recorded.labs()?;
    let effects = recorded.effects(&choice)?;
    let request = recorded.request(
        recorded.options.clone(),
        &recorded.run.plan.faults,
        &choice.results,
    );
    if args.dry_run {
        consent::show(&effects, args.recorded.consent)?;
        // The checkout is not built, so it stands in for the build that a scenario may name.
        let request = request.with_given("source", args.recorded.source.clone());
        return dry::in_pool(request, args.recorded.json);
    }
    consent::confirm(&effects, args.recorded.consent)?;
    labs.elevate()?;
    let verdict = recorded.verdict()?;
    let count = usize::from(args.repeat);
    let pool = Pool::open(labs, args.jobs.min(count))?;
    let mut done = 0;
    let title = format!("replay {}", recorded.run.meta.id);
    let ends = pool.run_all(&title, &vec![request; count], &mut |_, end| {
        if end.exit == Exit::Usage {
            return pool.stop();
        }
        done += 1;
        let outcome = JudgedTry::read(end).map_or_else(
            |why| format!("no verdict: {why}"),
            |judged| judged.summary(),
        );
        let folder = end.folder.clone().unwrap_or_default();
        observer::note(&format!(
            "try {done}: {outcome} ({} s)  {}",
            end.elapsed.as_secs(),
            folder.display()
        ));
    })?;
    if let Some(refused) = ends.iter().find(|end| end.exit == Exit::Usage) {
        return Err(Failure::usage(refused.error.clone()));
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

/// Outcomes that are neither `seen` nor `missed` do not count as tries.
fn rate_of<T: PartialEq>(outcomes: Vec<T>, seen: T, missed: T) -> Rate {
    let count = |wanted: T| outcomes.iter().filter(|one| **one == wanted).count();
    let seen = count(seen);
    Rate {
        seen,
        tries: seen + count(missed),
    }
}

/// A scenario has conditions of its own, which can hold in a valid run.
fn scenario_rate(ends: &[Finished]) -> Rate {
    let folders = ends.iter().filter_map(|end| end.folder.as_deref());
    let all = folders.map(|folder| outcome_of(folder).outcome).collect();
    rate_of(all, Reproduction::Reproduced, Reproduction::NotReproduced)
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
        let all = judged().map(|new| new.recurrence(signature)).collect();
        rate_of(all, Recurrence::Reproduced, Recurrence::Missed)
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
    let warned = (1..).zip(&tries).filter_map(|(number, new)| {
        let verdict = &new.as_ref().ok()?.verdict;
        Some((format!("try {number}"), warning::of_verdict(verdict)))
    });
    for line in warning::tally(warned) {
        terminal::print(&format!("  {line}"));
    }
    if differences.is_empty() && again.tries > 0 {
        terminal::print("  versions  as recorded");
    }
    for difference in differences {
        terminal::print(&format!("  differs   {difference}"));
    }
}
