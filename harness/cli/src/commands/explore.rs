//! `harness explore`: a campaign that chooses its own runs.

use harness_core::exit::Exit;
use harness_engine::{
    campaign::absolute, explore, failure::Failure, request::RunRequest,
    results::known::KnownSignatures, run::fresh_seed,
};
use harness_report::campaign::exploration::{Exploration, RunKind, Strategy};
use serde_json::json;

use super::campaign::{self, Allotment};
use crate::{
    args::explore::{ExploreArgs, KindChoice, StrategyChoice},
    terminal,
};

const DEFAULT_BUDGET: &str = "30m";

pub fn explore(args: &ExploreArgs) -> Result<Exit, Failure> {
    let mut allotment = Allotment {
        budget: args.budget.as_deref(),
        lab: args.choice.lab.as_deref(),
        jobs: args.jobs,
    };
    if let Some(which) = &args.resume {
        return campaign::resume(which, &allotment, args.consent, &args.output);
    }
    allotment.budget.get_or_insert(DEFAULT_BUDGET);
    let kinds = args.nemesis.iter().chain(&args.faults);
    let exploration = Exploration {
        strategy: match args.strategy {
            StrategyChoice::Guided => Strategy::Guided,
            StrategyChoice::Random => Strategy::Random,
        },
        seed: args.seed.unwrap_or_else(fresh_seed).0,
        shrinks: !args.no_shrink,
        stops_at_first: args.stop_at_first,
        kinds: Vec::from_iter(args.kinds.iter().map(|kind| match kind {
            KindChoice::Episodes => RunKind::Episodes,
            KindChoice::Plays => RunKind::Plays,
            KindChoice::Lanes => RunKind::Lanes,
        })),
        faults: kinds.map(|kind| kind.trim().to_owned()).collect(),
        max_episodes: args.max_episodes,
        kept_file: args.kept.as_deref().map(absolute),
        ..Exploration::default()
    };
    let mut plan = explore::plan(&request(args)?, exploration)?;
    plan.shard = args.shard;
    let (labs, known) = campaign::complete(&mut plan, &allotment, &args.output)?;
    if !args.dry_run {
        let known = known.unwrap_or_else(|| KnownSignatures::built_in().clone());
        return campaign::begin(plan, (labs, known), None, &args.output);
    }
    let outline = explore::outline(&plan)?;
    if args.output.json {
        let mut all = json!({ "name": plan.name, "jobs": plan.jobs, "budget_ms": plan.budget_ms });
        for (heading, items) in outline {
            all[heading] = json!(items);
        }
        crate::json::print(all);
        return Ok(Exit::Valid);
    }
    for (heading, items) in outline {
        terminal::print(heading);
        for item in items {
            terminal::print(&format!("  {item}"));
        }
    }
    terminal::print(&campaign::outline(&plan));
    Ok(Exit::Valid)
}

/// The options that choose the system and its lab.
fn request(args: &ExploreArgs) -> Result<RunRequest, Failure> {
    let system = args.system_options.configure(&args.system)?;
    let mut request = RunRequest::default().with("system", args.system.as_str());
    for option in system.descriptor.options {
        request = request.with_given(option.name, args.system_options.0.get(option.name).cloned());
    }
    let lab = &args.choice;
    let builds = Vec::from_iter(lab.with_file.iter().map(|it| it.to_string_lossy()));
    let builds = Some(builds.join(",")).filter(|list| !list.is_empty());
    Ok(request
        .with_given("lab", lab.lab.as_ref().map(|file| file.to_string_lossy()))
        .with_given("provider", lab.provider.clone())
        .with_given("nodes", lab.nodes.map(|count| count.to_string()))
        .with_given("suite", lab.suite.clone())
        .with_given("change-timeout", args.change_timeout.clone())
        .with_given("with-file", builds))
}
