//! `harness scenario`: lists, shows and tries known failures.

mod matrix;
mod tries;

use std::collections::BTreeSet;

use harness_core::exit::Exit;
use harness_report::text::one_line;
use serde_json::{Value, json};

use self::tries::{TryCommand, TryCounts};
pub use self::tries::{outcome_of, parse_run};
use super::run;
use crate::{
    args::scenario::{ScenarioArgs, ScenarioCommand, ScenarioRunArgs},
    failure::Failure,
    options::scenario::{BUILT_IN, NamedScenario},
    terminal,
};

pub fn scenario(args: ScenarioArgs) -> Result<Exit, Failure> {
    match &args.command {
        ScenarioCommand::List { scenarios } => list(scenarios, args.json),
        ScenarioCommand::Show { scenario } => show(scenario, args.json),
        ScenarioCommand::Run(run) => try_scenario(run, args.json),
        ScenarioCommand::Matrix(matrix) => matrix::matrix(matrix, args.json),
    }
}

/// These scenarios, or else the built-in ones, each followed by its variants.
fn find_all(given: &[String]) -> Result<Vec<NamedScenario>, Failure> {
    let built_in = BUILT_IN
        .iter()
        .map(|(name, _)| *name)
        .filter(|_| given.is_empty());
    let (mut all, mut names) = (Vec::new(), BTreeSet::new());
    for name in given.iter().map(String::as_str).chain(built_in) {
        for named in NamedScenario::find(name)?.with_variants() {
            if names.insert(named.name()) {
                all.push(named);
            }
        }
    }
    Ok(all)
}

fn list(given: &[String], as_json: bool) -> Result<Exit, Failure> {
    let all = find_all(given)?;
    let width = all
        .iter()
        .map(|named| named.name().chars().count())
        .max()
        .unwrap_or_default();
    let mut entries = Vec::new();
    for named in &all {
        let (file, variant) = (&named.scenario.file, named.scenario.variant());
        if as_json {
            entries.push(json!({
                "name": named.name(), "variant": variant.map(|variant| &variant.name), "title": file.title,
                "summary": variant.map_or(&file.summary, |variant| &variant.summary), "link": file.link, "versions": file.versions,
            }));
        } else {
            let about = variant.map_or_else(
                || one_line(&file.title),
                |variant| format!("  {}", one_line(&variant.summary)),
            );
            terminal::print(format!("{:width$}  {about}", named.name()).trim_end());
        }
    }
    if as_json {
        crate::json::print(entries.into());
    }
    Ok(Exit::Valid)
}

fn show(given: &str, as_json: bool) -> Result<Exit, Failure> {
    let named = NamedScenario::find(given)?;
    for one in named.clone().with_variants() {
        run::plan_try(tries::parse_run(&tries::run_arguments(&one))?)?;
    }
    match as_json {
        true => crate::json::print(json!({"name": named.name(), "file": *named.scenario.file})),
        false => terminal::print_bytes(named.scenario.document.text().as_bytes()),
    }
    Ok(Exit::Valid)
}

fn try_scenario(args: &ScenarioRunArgs, as_json: bool) -> Result<Exit, Failure> {
    let named = NamedScenario::find(&args.scenario)?;
    let mut commands = Vec::new();
    for suite in tries::suites(&args.tries)? {
        commands.push(TryCommand::new(
            &named,
            suite,
            &args.tries,
            args.seed.as_deref(),
            &args.overrides,
        )?);
    }
    if args.tries.dry_run {
        for command in &commands {
            let mut dry = tries::parse_run(&command.arguments(0))?;
            (dry.dry_run, dry.json) = (true, as_json);
            run::run(dry)?;
        }
        return Ok(Exit::Valid);
    }
    let rounds = 0..u64::from(args.repeat);
    let planned: Vec<_> = rounds
        .flat_map(|round| commands.iter().map(move |command| (command, round)))
        .collect();
    let (ended, trouble) = tries::run_all(
        &planned,
        &args.tries,
        if as_json {
            terminal::eprint
        } else {
            terminal::print
        },
    )?;
    let mut exit = Exit::Valid;
    for command in &commands {
        let column = &command.planned.column;
        let own: Vec<_> = ended.iter().filter(|one| one.column == *column).collect();
        let counts = TryCounts::of(&own);
        exit = exit.worst(counts.exit());
        if as_json {
            let mut summary: Value = counts.json(&own);
            (summary["scenario"], summary["column"]) = (json!(named.name()), json!(column));
            crate::json::print(summary);
        } else {
            terminal::print(&format!("{} on {column}: {counts}", named.name()));
        }
    }
    Ok(trouble.unwrap_or(exit))
}
