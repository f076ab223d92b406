//! `harness run`: makes the run that the flags describe, and prints its results.

pub mod dry;
mod dry_api;
mod total;

use std::path::Path;

use harness_core::exit::Exit;
use harness_engine::{
    failure::{ClassifiedFailure, Failure},
    lab,
    options::file,
    request::RunRequest,
    results::{known::KnownSignatures, signatures},
    run::{PreparedRun, RunEnd, overlaps},
    tries::outcome_of,
};
use harness_run::{load::LoadedRun, scenario::outcome::StepLog};
use harness_workloads::api;

use super::results::print_results;
use crate::{
    args::{RunArgs, campaign::FailOn},
    terminal,
    variables::misnamed_files,
};
use total::CountedRun;

pub fn run(args: RunArgs) -> Result<Exit, ClassifiedFailure> {
    let request = args.request();
    let mut prepared = PreparedRun::new(&request)?;
    let known = args
        .known
        .as_deref()
        .map(KnownSignatures::read)
        .transpose()?;
    if let Some(known) = &known {
        prepared = prepared.with_known_defects(known.clone());
    }
    if let (Some(spec), false) = (&prepared.lab, args.dry_run) {
        lab::elevate_for(spec)?;
    }
    if args.config.is_none() {
        for ignored in misnamed_files(Path::new(".")) {
            terminal::eprint(&format!("warning: {ignored}"));
        }
    }
    print_sources(&prepared);
    warn_of_unused_flags(&request, &prepared);
    warn_of_overlaps(&prepared)?;
    if args.dry_run {
        return Ok(dry::print(&prepared, args.json)?);
    }
    let (mut counted, mut without_known) = (Vec::new(), Exit::Valid);
    let exit = prepared.execute_classified(args.repeat, &mut |end| {
        print_end(&prepared, &end, args.json);
        counted.push(CountedRun::of(&end));
        if args.fail_on == Some(FailOn::New)
            && end.exit == Exit::Invalid
            && is_known(&end, known.as_ref().unwrap_or(KnownSignatures::built_in()))
        {
            terminal::eprint("fail-on new: all failures of this run are known");
        } else {
            without_known = without_known.worst(end.exit);
        }
    });
    // With `--json`, stdout has exactly one line per run.
    let print = if args.json {
        terminal::eprint
    } else {
        terminal::print
    };
    total::lines(&counted, args.repeat)
        .iter()
        .for_each(|line| print(line));
    exit.map(|exit| {
        if exit == Exit::Invalid {
            without_known
        } else {
            exit
        }
    })
}

/// Whether known defects explain all that went wrong in an invalid run.
fn is_known(end: &RunEnd, known: &KnownSignatures) -> bool {
    end.problems.is_empty()
        && LoadedRun::load_with_logs(end.folder.clone()).is_ok_and(|run| {
            !signatures::of_run(&run).is_empty() && known.new_signatures(&run).is_empty()
        })
}

/// Prints which files and variables applied.
fn print_sources(prepared: &PreparedRun) {
    if let Some(applied) = file::applied(&prepared.config.values) {
        terminal::eprint(&format!("configuration: {applied}"));
    }
}

/// Warns of the flags that this run ignores. In a file or a variable, such an option may be meant for other runs.
fn warn_of_unused_flags(request: &RunRequest, prepared: &PreparedRun) {
    let is_flag =
        |name: &str| request.options.contains_key(name) && !request.from_variables.contains(name);
    for name in ["build-command", "build-packages"] {
        if is_flag(name) && prepared.config.values.get(name).is_none() {
            terminal::eprint(&format!(
                "warning: --{name} has no effect without a checkout; add --source DIR"
            ));
        }
    }
    if is_flag(api::OPTION) && api::of(&*prepared.config.workload).is_none() {
        terminal::eprint(&format!(
            "warning: --{} has no effect on the workload {}; add --workload api",
            api::OPTION,
            prepared.config.workload.name()
        ));
    }
}

fn warn_of_overlaps(prepared: &PreparedRun) -> Result<(), Failure> {
    for warning in overlaps::warnings(&prepared.plan(prepared.seed)?) {
        terminal::eprint(&format!("warning: {warning}"));
    }
    Ok(())
}

fn print_end(prepared: &PreparedRun, end: &RunEnd, as_json: bool) {
    if let Some(report) = &end.report {
        print_results(report, as_json);
    }
    for problem in &end.problems {
        terminal::eprint(&format!("harness: {problem}"));
    }
    if let (Some(named), false) = (&prepared.scenario, as_json) {
        let log = StepLog::read(&end.folder)
            .ok()
            .flatten()
            .unwrap_or_default();
        for step in log.steps {
            terminal::eprint(&format!("{:>7.2} s  {step}", step.start_ns as f64 / 1e9));
        }
        if harness_run::internal::require_failure(&named.scenario).is_err() {
            return;
        }
        let tried = outcome_of(end.folder.folder());
        terminal::eprint(&format!(
            "scenario {}: {}: {}",
            named.name(),
            tried.outcome,
            tried.why
        ));
    }
}
