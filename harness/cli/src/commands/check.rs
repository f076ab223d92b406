//! `harness check`: runs the checkers on stored runs and history files.

use std::{collections::BTreeSet, path::Path};

use harness_checkers::{registry, verify::Verification};
use harness_core::{
    exit::Exit,
    verdict::{Severity, Verdict, VerdictFile, Witness},
};
use harness_engine::{
    failure::{Failure, chain},
    results,
};
use harness_report::model::warning;
use harness_run::{
    judge::{JudgedRun, Judging, STDIN},
    store::{RunStore, StoreError},
};
use serde_json::{Value, json};

use crate::{args::CheckArgs, terminal};

/// Printed instead of a verdict for a target that could not be checked.
const ERROR: &str = "✗ error";

/// The result for one target.
struct CheckedTarget {
    verdict: VerdictFile,
    exit: Exit,
    findings: Vec<Verification>,
    interrupted: bool,
    /// Set if the verdict or a report could not be written.
    write_error: Option<Failure>,
}

/// Settings shared by all targets.
struct CheckCommand<'a> {
    args: &'a CheckArgs,
    judging: Judging<'a>,
    store: RunStore,
    many: bool,
}

/// Checks each target and returns the worst exit code. Several targets get one line each, and an error in one
/// does not stop the others.
pub fn check(args: CheckArgs) -> Result<Exit, Failure> {
    let resolved = args.checker.as_deref().map(registry::resolve);
    let command = CheckCommand {
        judging: Judging {
            checker: resolved.map(|(name, _)| name),
            options: options(&args, resolved)?,
            limits: results::limits(&args.timeout, args.memory)?,
            verify: args.verify,
        },
        store: results::store(&args.results),
        many: args.targets.len() > 1,
        args: &args,
    };
    if args.report.is_some() && (command.many || !is_history(&args.targets[0])) {
        return Err(Failure::usage(
            "report: give one history file; for a run, use harness report",
        ));
    }
    // Report a bad checker name or bad options once, not for every target.
    if let Some(name) = command.judging.checker {
        registry::checker(name, &command.judging.options).map_err(Failure::usage_of)?;
    }
    let mut worst = Exit::Valid;
    let mut rendered = Vec::new();
    let mut refuted = None;
    let mut failed = None;
    for target in &args.targets {
        match command.judge(target) {
            Ok(CheckedTarget {
                verdict,
                exit,
                findings,
                interrupted,
                write_error,
            }) => {
                let mut entry = json!({ "target": target, "verdict": verdict.verdict, "interrupted": interrupted, "results": verdict.results });
                if args.verify {
                    entry["verified"] = report_findings(target, &findings, args.json, &mut refuted);
                }
                rendered.push(entry);
                worst = worst.worst(exit);
                if let Some(failure) = write_error {
                    terminal::eprint(&format!("harness: {failure}"));
                    worst = worst.worst(failure.exit);
                }
            }
            Err(failure) => {
                rendered.push(json!({ "target": target, "error": failure.message }));
                worst = worst.worst(failure.exit);
                if command.many && !args.json {
                    let message = failure.problem_of(target);
                    terminal::print(&format!("{ERROR}  {target}  {message}"));
                }
                failed = Some(failure);
            }
        }
    }
    if command.judging.checker.is_none() && !args.dry_run {
        let runs = args
            .targets
            .iter()
            .filter_map(|target| command.store.open(target).ok());
        harness_engine::results::catalog::refresh_indexes_of(runs);
    }
    if args.json {
        let all = if command.many {
            Value::from(rendered)
        } else {
            rendered.swap_remove(0)
        };
        crate::json::print(all);
    }
    if let Some(why) = refuted {
        return Err(Failure::harness(why));
    }
    match failed {
        // The error of a single target has not been printed yet.
        Some(failure) if !command.many => Err(failure),
        _ => Ok(worst),
    }
}

/// Whether the target is a history rather than a run: a file other than `meta.json`, stdin, or a pipe.
fn is_history(target: &str) -> bool {
    let path = Path::new(target);
    if path.is_file() {
        return path.file_name().is_none_or(|name| name != "meta.json");
    }
    target == STDIN || path.exists() && !path.is_dir()
}

impl CheckCommand<'_> {
    fn judge(&self, target: &str) -> Result<CheckedTarget, Failure> {
        if is_history(target) {
            self.judge_file(target, Path::new(target))
        } else {
            self.judge_run(target)
        }
    }

    fn judge_file(&self, target: &str, path: &Path) -> Result<CheckedTarget, Failure> {
        let page = self.args.report.as_deref();
        let judged = self.judging.file(path, self.args.format, page.is_some())?;
        for remark in &judged.remarks {
            terminal::eprint(&format!("{target}: {remark}"));
        }
        let (verdict, findings) = (judged.verdict, judged.findings);
        if let Some((page, history)) = page.zip(judged.history) {
            super::results::write_page(page, target, &history, &verdict, &self.judging)?;
        }
        if !self.args.json {
            print_file(target, &verdict, self.many);
        }
        Ok(CheckedTarget {
            exit: Exit::from(verdict.verdict),
            verdict,
            findings,
            interrupted: false,
            write_error: None,
        })
    }

    fn judge_run(&self, target: &str) -> Result<CheckedTarget, Failure> {
        let folder = self.store.open(target).map_err(|error| match error {
            StoreError::NotFound { .. } if Path::new(target).is_dir() => Failure::usage(format!(
                "{target}: not a run folder, as it has no meta.json; name a run's folder, or a history file"
            )),
            StoreError::NotFound { root, .. } => Failure::usage(format!(
                "{target}: there is no such file, and no such run in {}",
                root.display()
            )),
            error => Failure::usage(chain(&error)),
        })?;
        let judged = results::judge_run(results::require_finished(folder)?, &self.judging)?;
        let mut should_store = self.judging.checker.is_none() && !self.args.dry_run;
        if should_store && let Some(stored) = judged.verdict_to_keep() {
            should_store = false;
            let remedy = if judged.damage.is_empty() {
                "to replace it, remove verdict.json and check again"
            } else {
                "restore the run's files and check again"
            };
            terminal::eprint(&format!(
                "{}: the stored verdict, {}, is kept, as this check could decide less; {remedy}",
                judged.run.folder.id(),
                stored.verdict.as_str()
            ));
        }
        let JudgedRun {
            run,
            verdict,
            findings,
            ..
        } = judged;
        let write_error = {
            let model = &mut results::model(&run, &verdict);
            let kept = if should_store {
                results::write_results(&run, Some(&verdict), model)
            } else {
                Ok(())
            };
            if self.many && !self.args.json {
                let mark = if run.meta.interrupted {
                    "  INTERRUPTED"
                } else {
                    ""
                };
                print_file(&format!("{target}{mark}"), &verdict, self.many);
            } else if !self.args.json {
                super::results::print_results(model, false);
            }
            kept.err()
        };
        Ok(CheckedTarget {
            exit: results::exit(&run.meta, &verdict),
            verdict,
            findings,
            interrupted: run.meta.interrupted,
            write_error,
        })
    }
}

/// Prints the verifier's findings, and returns them as JSON.
fn report_findings(
    target: &str,
    findings: &[Verification],
    as_json: bool,
    refuted: &mut Option<String>,
) -> Value {
    let count = |which: fn(&Verification) -> bool| findings.iter().filter(|one| which(one)).count();
    let confirmed = count(|finding| *finding == Verification::Confirmed);
    let untried = count(|finding| matches!(finding, Verification::NotTried(_)));
    let mut words = vec![verification_summary(confirmed, untried, findings.len())];
    for (number, finding) in (1..).zip(findings) {
        match finding {
            Verification::Confirmed => {}
            Verification::NotTried(why) => {
                words.push(format!("witness {number} was not verified: {why}"))
            }
            Verification::Refuted(why) => {
                let line = format!("witness {number} does not prove what it claims: {why}");
                *refuted = Some(format!(
                    "{target}: {line}; the checker is wrong here, please report it"
                ));
                words.push(line);
            }
        }
    }
    if !as_json {
        for line in &words {
            terminal::print(&format!("  {line}"));
        }
    }
    json!({ "confirmed": confirmed, "not_tried": untried, "of": findings.len(), "remarks": words[1..] })
}

/// Summarizes verification. A witness that was not tried counts as neither confirmed nor refuted.
fn verification_summary(confirmed: usize, untried: usize, all: usize) -> String {
    let tried = all - untried;
    let proven = format!("{confirmed} of {tried} witnesses that were tried prove what they claim");
    match (all, tried, untried) {
        (0, ..) => "verified: there is no witness to try".to_owned(),
        (_, 0, _) => format!("verified: none of {all} witnesses was tried"),
        (_, _, 0) => format!("verified: {confirmed} of {all} witnesses prove what they claim"),
        _ => format!("verified: {proven}; {untried} were not tried"),
    }
}

/// Parses `--options` and adds the model from `--model` or from the checker's alias.
fn options(args: &CheckArgs, resolved: Option<(&str, Option<&str>)>) -> Result<Value, Failure> {
    let mut options = match &args.options {
        Some(text) => serde_json::from_str(text).map_err(|error| {
            Failure::usage(format!("options: {text:?} is not valid JSON: {error}"))
        })?,
        None => Value::Null,
    };
    if !(options.is_null() || options.is_object()) {
        return Err(Failure::usage(format!(
            "options: {options} is not a JSON object; write them as {{\"name\":value}}"
        )));
    }
    let model = args
        .model
        .as_deref()
        .or(resolved.and_then(|(_, model)| model));
    if let Some(model) = model {
        let with_models = registry::all().filter(|info| !(info.models)().is_empty());
        let with_models: Vec<&str> = with_models.map(|info| info.name).collect();
        let info = resolved.and_then(|(name, _)| registry::info(name));
        if !info.is_some_and(|info| with_models.contains(&info.name)) {
            return Err(Failure::usage(format!(
                "model: only some checkers have models; add --checker NAME (one of {})",
                with_models.join(", ")
            )));
        }
        options["model"] = json!(model);
    }
    Ok(options)
}

fn print_file(target: &str, verdict: &VerdictFile, brief: bool) {
    let word = verdict.verdict.as_str();
    let glyph = verdict.verdict.glyph();
    let summary = verdict
        .results
        .iter()
        .find(|result| result.verdict == verdict.verdict)
        .map_or("", |result| result.summary.as_str());
    let warnings = warning::of_verdict(verdict);
    let warned = warning::counted(&warnings).map_or_else(String::new, |count| format!("; {count}"));
    terminal::print(&format!("{glyph} {word}  {target}  {summary}{warned}"));
    for warning in warnings {
        // Several targets have one line each on stdout.
        if brief {
            terminal::eprint(&format!("{target}: {warning}"));
        } else {
            terminal::print(&format!("  ! {warning}"));
        }
    }
    if brief {
        return;
    }
    for result in &verdict.results {
        let notes = result
            .notes
            .iter()
            .filter(|note| note.severity != Severity::Warning);
        let mut lines: Vec<String> = notes.map(|note| note.text.clone()).collect();
        if result.verdict == Verdict::Invalid {
            let rendered = |witness: &Witness| format!("{} {}", witness.title, witness.story);
            lines.extend(result.witnesses.iter().map(rendered));
        }
        lines.retain(|line| line != summary);
        // Notes and witnesses can have identical text.
        let mut printed = BTreeSet::new();
        for line in &lines {
            if printed.insert(line) {
                terminal::print(&format!("  {line}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untried_witnesses_do_not_count_as_refuted() {
        for (confirmed, untried, all, printed) in [
            (0, 0, 0, "no witness"),
            (0, 1, 1, "none of 1 witnesses was tried"),
            (2, 0, 3, "2 of 3 witnesses prove"),
            (
                1,
                2,
                3,
                "1 of 1 witnesses that were tried prove what they claim; 2 were not",
            ),
        ] {
            let line = verification_summary(confirmed, untried, all);
            assert!(line.contains(printed), "{line}");
        }
    }
}
