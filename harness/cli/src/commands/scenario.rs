//! `harness scenario`: lists, shows and tries known failures.

mod ask;
mod matrix;

use std::collections::BTreeSet;

use clap::{Args as _, FromArgMatches as _};
use harness_core::exit::Exit;
use harness_engine::{
    failure::{ClassifiedFailure, Failure},
    image::ComparedImages,
    options::scenario::{BUILT_IN, NamedScenario},
    request::RunRequest,
    results::warnings_of,
    run::PreparedRun,
    tries::{self, EndedTry, ScenarioTries, SignedTry, TryCounts, TryOptions},
};
use harness_report::{
    campaign::{
        self,
        comparison::{Answer, Base},
    },
    model::warning,
    text::{clip, one_line},
};
use harness_run::scenario::outcome::Reproduction;
use serde_json::{Value, json};

use super::run::dry;
use crate::{
    args::{
        RunArgs,
        scenario::{ScenarioArgs, ScenarioCommand, ScenarioRunArgs},
    },
    progress, terminal,
};

/// How much of a try's reason is printed; `--json` has all of it.
const REASON_CHARS: usize = 400;

pub fn scenario(args: ScenarioArgs) -> Result<Exit, ClassifiedFailure> {
    match &args.command {
        ScenarioCommand::List { scenarios } => Ok(list(scenarios, args.json)?),
        ScenarioCommand::Show { scenario } => Ok(show(scenario, args.json)?),
        ScenarioCommand::Run(run) => try_scenario(run, args.json),
        ScenarioCommand::Ask(asked) => ask::ask(asked, args.json),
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
        let (file, variant) = (named.scenario.written(), named.scenario.written_variant());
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
        PreparedRun::new(&RunRequest::default().with("scenario", one.name()))?;
    }
    if as_json {
        crate::json::print(json!({"name": named.name(), "file": named.scenario.written()}))
    } else {
        terminal::print_bytes(named.scenario.document.text().as_bytes())
    }
    Ok(Exit::Valid)
}

/// The options after `--`, and the first seed. Variables do not apply to tries.
fn overrides(args: &ScenarioRunArgs, named: &NamedScenario) -> Result<RunRequest, Failure> {
    let refused = |problem: &str| {
        Failure::usage(format!(
            "{problem}; after -- come only options of `harness run --help` that `harness scenario run` lacks"
        ))
    };
    let command = RunArgs::augment_args(clap::Command::new("run"))
        .no_binary_name(true)
        .disable_help_flag(true)
        .mut_args(|flag| flag.env(None));
    let parsed = command.try_get_matches_from(&args.overrides);
    let run = parsed
        .and_then(|matches| RunArgs::from_arg_matches(&matches))
        .map_err(|error| {
            let message = error.to_string();
            refused(
                message
                    .lines()
                    .next()
                    .unwrap_or_default()
                    .trim_start_matches("error: "),
            )
        })?;
    let is_given = |option: &&str| run.options.0.get(option).is_some();
    let has_suite = !args.tries.suite.is_empty();
    let own = ["scenario", "results", "seed"]
        .into_iter()
        .chain(has_suite.then_some("suite"));
    if let Some(option) = own
        .filter(is_given)
        .chain(run.config.as_ref().map(|_| "config"))
        .next()
    {
        return Err(refused(&format!("--{option} is set for each try")));
    }
    if run.repeat > 1 || run.dry_run || run.json || is_given(&"lab") {
        return Err(Failure::usage(
            "write --repeat, --dry-run, --json and --lab before the --",
        ));
    }
    if run.fail_on.is_some() || run.bisect {
        return Err(refused(
            "--fail-on and --bisect do not apply to a single try",
        ));
    }
    if run.leave_running {
        return Err(Failure::usage(format!(
            "leave-running: the labs of tries are taken down; use harness run --scenario {} --leave-running",
            harness_report::text::shell_word(&named.name())
        )));
    }
    let request = RunRequest {
        config: Default::default(),
        ..run.request()
    };
    Ok(request
        .with_given("seed", args.seed.as_deref())
        .with_given("source", args.tries.source.as_deref()))
}

fn run_tries(
    planned: &[(&ScenarioTries, u64)],
    options: &TryOptions,
    print: fn(&str),
) -> Result<(Vec<SignedTry>, Option<Exit>), ClassifiedFailure> {
    let mut number = 0;
    let (ended, trouble) = tries::run_all_signed(planned, options, &mut |scenario, one, took| {
        number += 1;
        progress::above_status(|| {
            print(&format!(
                "try {number} of {}: {}  ({} on {}, seed {}, {} s)",
                planned.len(),
                one.end.outcome,
                scenario.name,
                one.column,
                one.seed,
                took.as_secs()
            ));
            print(&format!(
                "  {}",
                clip(&one_line(&one.end.why), REASON_CHARS)
            ));
            if let Some(folder) = &one.folder {
                print(&format!("  {}", folder.display()));
            }
        });
    })?;
    let warned = (1..).zip(&ended).filter_map(|(number, one)| {
        let folder = one.ended.folder.as_ref()?;
        Some((format!("try {number}"), warnings_of(folder)))
    });
    for line in warning::tally(warned) {
        print(&line);
    }
    Ok((ended, trouble))
}

fn compare(
    scenario: &ScenarioTries,
    base: &Base,
    args: &ScenarioRunArgs,
    as_json: bool,
) -> Result<Exit, Failure> {
    let most = Some(args.repeat as usize).filter(|most| *most > 1);
    let tried = tries::base::compare(scenario, base, most, &args.tries.options())?;
    let (ScenarioTries { name, column, .. }, found) = (scenario, tried.comparison);
    if as_json {
        let own = Vec::from_iter(&tried.on_change);
        let mut summary = TryCounts::of(&own).json(&own);
        (summary["scenario"], summary["column"]) = (json!(name), json!(column));
        (summary["comparison"], summary["base"]) = (json!(found), json!(base));
        summary["base"]["tries"] = json!(tried.on_base);
        summary["base"]["lines"] = json!(tried.lines);
        summary["only_with_change"] = json!(tried.other_failures);
        crate::json::print(summary);
    } else {
        let answer = match found.answer {
            Answer::AlsoOnBase => "not fixed, also on the base",
            Answer::Undecided if tried.exit == Exit::Invalid => "the change fails in another way",
            other => other.words(),
        };
        for line in tried.lines.iter().flat_map(campaign::lines::terminal) {
            terminal::print(&line);
        }
        terminal::print(&format!("{name}: {answer}: {found} {}", base.commit));
        if let Some(lines) = &tried.lines {
            terminal::print(&format!("  {}", campaign::lines::clause(lines)));
        }
        for other in &tried.other_failures {
            terminal::print(&format!("  only with the change: {other}"));
        }
        for (side, ended) in [("change", &tried.on_change), ("base", &tried.on_base)] {
            let is_decided = |one: &&EndedTry| {
                [Reproduction::Reproduced, Reproduction::NotReproduced].contains(&one.end.outcome)
            };
            let left_out = ended.len() - ended.iter().filter(is_decided).count();
            if left_out > 0 {
                terminal::print(&format!(
                    "  not counted: {left_out} of {} tries of the {side}, which are undecided",
                    ended.len()
                ));
            }
        }
    }
    Ok(tried.exit)
}

fn try_scenario(args: &ScenarioRunArgs, as_json: bool) -> Result<Exit, ClassifiedFailure> {
    let named = NamedScenario::find(&args.scenario)?;
    let options = args.tries.options();
    let overrides = overrides(args, &named)?.with_given("image", args.image.clone());
    let mut on_suites = Vec::new();
    for suite in tries::suites(&options)? {
        on_suites.push(ScenarioTries::new(
            &named,
            suite,
            &options,
            overrides.clone(),
        )?);
    }
    if args.tries.dry_run {
        for scenario in &on_suites {
            scenario.find_base(args.base.as_deref())?;
            ComparedImages::of(&scenario.request(0), args.base_image.as_deref())?;
            dry::in_pool(scenario.request(0), as_json)?;
        }
        return Ok(Exit::Valid);
    }
    let bases = tries::build_all(&mut on_suites, args.base.as_deref())?;
    let mut exit = Exit::Valid;
    for (scenario, of_checkout) in on_suites.iter().zip(bases) {
        let images = ComparedImages::of(&scenario.request(0), args.base_image.as_deref())?;
        let of_images = images.map(|images| images.base()).transpose()?;
        if let Some(base) = &of_checkout.or(of_images)
            && exit != Exit::Interrupted
        {
            exit = exit.worst(compare(scenario, base, args, as_json)?);
        }
    }
    if args.base.is_some() || args.base_image.is_some() {
        return Ok(exit);
    }
    let rounds = 0..u64::from(args.repeat);
    let planned: Vec<_> = rounds
        .flat_map(|round| on_suites.iter().map(move |scenario| (scenario, round)))
        .collect();
    let print = if as_json {
        terminal::eprint
    } else {
        terminal::print
    };
    let (ended, trouble) = run_tries(&planned, &options, print)?;
    for ScenarioTries { column, .. } in &on_suites {
        let own = Vec::from_iter(ended.iter().filter(|one| one.ended.column == *column));
        let counts = TryCounts::of_signed(&own);
        exit = exit.worst(counts.exit());
        if as_json {
            let own = Vec::from_iter(own.iter().map(|one| &one.ended));
            let mut summary: Value = counts.json(&own);
            (summary["scenario"], summary["column"]) = (json!(named.name()), json!(column));
            crate::json::print(summary);
        } else {
            terminal::print(&format!("{} on {column}: {counts}", named.name()));
        }
    }
    // A failure that nothing explains may have hidden the scenario's, and one wrong "good" misleads the whole search.
    if args.bisect && exit == Exit::Valid && ended.iter().any(SignedTry::has_new_failure) {
        terminal::eprint("bisect: a try failed in another way, so this commit is skipped");
        exit = Exit::Unknown;
    }
    Ok(trouble.unwrap_or(exit))
}
