//! `harness explore`: a campaign that chooses its own runs.

use harness_core::exit::Exit;
use harness_engine::{
    campaign::absolute, explore, failure::Failure, request::RunRequest,
    results::known::KnownSignatures, run::fresh_seed, source,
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
    let mut exploration = Exploration {
        strategy: match args.strategy {
            StrategyChoice::Guided => Strategy::Guided,
            StrategyChoice::Random => Strategy::Random,
        },
        seed: args.seed.unwrap_or_else(fresh_seed).0,
        shrinks: !args.no_shrink && args.base.is_none(),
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
    let planned = |request: &RunRequest, exploration: &Exploration| {
        let mut plan = explore::plan(request, exploration.clone())?;
        (plan.shard, plan.fail_on_known) = (args.shard, args.base.is_none());
        campaign::complete(&mut plan, &allotment, &args.output)
            .map(|(labs, known)| (plan, labs, known))
    };
    let mut request = request(args)?;
    source::check_base(&request, args.base.as_deref())?;
    if args.choice.source.is_some() && !args.dry_run {
        // Mistakes are refused before the build.
        planned(&request, &exploration)?;
        let results = args.output.results.to_string_lossy();
        (request, exploration.base) =
            source::build_with_base(&request.with("results", results), args.base.as_deref())?;
        request.options.remove("results");
    }
    let (plan, labs, known) = planned(&request, &exploration)?;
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
    let mut request = source::fitted(&RunRequest {
        in_pool: true,
        ..args.choice.request(&args.system)
    })?;
    let system = args
        .system_options
        .configure(request.options["system"].as_str().unwrap_or_default())?;
    for option in system.descriptor.options {
        request = request.with_given(option.name, args.system_options.0.get(option.name).cloned());
    }
    Ok(request
        .with_given("change-timeout", args.change_timeout.clone())
        .with_given("model", args.model.clone())
        .with_given("checker-options", args.checker_options.clone()))
}
