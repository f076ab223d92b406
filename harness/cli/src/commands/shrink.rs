//! `harness shrink`: prints the smallest failing run, its command, and the evidence that it cannot be smaller.

use std::time::Duration;

use harness_config::options::positive_time;
use harness_core::{exit::Exit, length};
use harness_engine::{
    failure::Failure,
    pool::Pool,
    shrink::{self, FailingRun, ShrinkOptions, ShrinkResult},
};
use harness_nemesis::plan::lanes::recorded::fault_text;
use harness_run::shrink::{
    candidate::{Candidate, Dimension},
    search::{RemainingStep, SearchLimits},
};
use serde_json::json;

use super::consent;
use crate::{args::shrink::ShrinkArgs, terminal};

/// Each try decides what to try next, so further labs add more load than progress.
const DEFAULT_JOBS: usize = 2;
/// How many faults, and how many remaining steps, the terminal lists.
const LISTED_LIMIT: usize = 20;

pub fn shrink(args: ShrinkArgs) -> Result<Exit, Failure> {
    let options = ShrinkOptions {
        recorded: args.recorded.choice(false)?,
        budget: positive_time("budget", &args.budget)?,
        limits: SearchLimits {
            confidence: args.confidence / 100.0,
            max_tries: args.max_tries.into(),
            confirmations: args.confirm.into(),
        },
        fresh: args.fresh,
        restart: args.restart,
    };
    let failing = FailingRun::open(&options.recorded, args.signature.as_deref())?;
    let labs = failing.recorded.labs()?;
    consent::confirm(
        &failing.recorded.effects(&options.recorded)?,
        args.recorded.consent,
    )?;
    let pool = Pool::open(
        labs,
        args.jobs.unwrap_or(labs.default_jobs().min(DEFAULT_JOBS)),
    )?;
    let result = shrink::shrink(&failing, &options, &pool)?;
    print(&args, &failing, &result);
    let exit = match (
        pool.is_interrupted(),
        result.is_finished && result.best.is_some(),
    ) {
        (true, _) => Exit::Interrupted,
        (_, true) => Exit::Valid,
        _ => Exit::Unknown,
    };
    pool.close()?;
    Ok(exit)
}

fn print(args: &ShrinkArgs, failing: &FailingRun, result: &ShrinkResult) {
    let (meta, signature) = (&failing.recorded.run.meta, &failing.signature);
    let (is_finished, journal) = (result.is_finished, &result.journal);
    let (best, scenario) = result
        .best
        .as_ref()
        .map(|(best, file)| (best, file))
        .unzip();
    let lab = failing.recorded.config.lab.as_deref();
    let command = scenario.map(|file| shrink::scenario_command(file, lab));
    if args.recorded.json {
        crate::json::print(json!({
            "run": meta.id, "simulated": meta.simulated, "signature": signature, "finished": is_finished,
            "original": failing.original, "result": best, "scenario": scenario, "command": command,
            "rate": result.rate, "confirmation": result.confirmation,
            "steps": result.remaining_steps, "tries": journal.tries, "folder": journal.folder,
        }));
        return;
    }
    let row = |name: &str, text: &str| terminal::print(&format!("  {name:<10}{text}"));
    let simulated = if meta.simulated { " (SIMULATION)" } else { "" };
    terminal::print(&format!(
        "{}{simulated}: {} {}",
        meta.id, signature.id, signature.words
    ));
    let state = match (is_finished, best) {
        (false, _) => "not finished; the same command without --restart resumes it",
        (true, None) => {
            "the failure did not come again; raise --max-tries, or try --fresh --jobs 1 --restart"
        }
        (true, Some(_)) => "finished",
    };
    row("search", &format!("{} tries, {state}", journal.tries.len()));
    row("from", &failing.describe(&failing.original));
    let (Some(best), Some(command)) = (best, command) else {
        return;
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
        &format!("{} in the original and all repeats", result.rate),
    );
    if result.confirmation.tries > 0 {
        row(
            "",
            &format!(
                "{} in the repeats of the result, on new clusters",
                result.confirmation
            ),
        );
    }
    for (number, step) in result.remaining_steps.iter().enumerate() {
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
            &format!("{}: {evidence}", step_words(best, step)),
        );
    }
    row("run it", &command);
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
