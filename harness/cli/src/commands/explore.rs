//! `harness explore`: a campaign that chooses its own runs.

use std::time::Duration;

use harness_config::options::parse_time;
use harness_core::{
    campaign::exploration::{Exploration, RunKind, Strategy},
    exit::Exit,
};
use harness_engine::{
    campaign::absolute,
    checkout::{BaseCommit, Checkout, CheckoutBuilder},
    explore,
    failure::{ClassifiedFailure, Failure},
    image::{self, ComparedImages},
    request::RunRequest,
    results::known::KnownSignatures,
    run::fresh_seed,
};
use serde_json::json;

use super::campaign::{self, Allotment};
use crate::{
    args::explore::{ExploreArgs, KindChoice, StrategyChoice},
    terminal,
};

const DEFAULT_BUDGET: &str = "30m";

pub fn explore(args: &ExploreArgs) -> Result<Exit, ClassifiedFailure> {
    let mut allotment = Allotment {
        budget: args.budget.as_deref(),
        overtime: overtime(args)?,
        lab: args.choice.lab.as_deref(),
        jobs: args.jobs,
    };
    if let Some(which) = &args.resume {
        return Ok(campaign::resume(
            which,
            &allotment,
            args.consent,
            &args.output,
        )?);
    }
    allotment.budget.get_or_insert(DEFAULT_BUDGET);
    let has_base = has_base(args);
    let kinds = args.nemesis.iter().chain(&args.faults);
    let mut exploration = Exploration {
        strategy: match args.strategy {
            StrategyChoice::Guided => Strategy::Guided,
            StrategyChoice::Random => Strategy::Random,
        },
        seed: args.seed.unwrap_or_else(fresh_seed).0,
        shrinks: !args.no_shrink && !has_base,
        stops_at_first: args.stop_at_first,
        kinds: Vec::from_iter(args.kinds.iter().map(|kind| match kind {
            KindChoice::Survey => RunKind::Survey,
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
        (plan.shard, plan.fail_on_known) = (args.shard, !has_base);
        campaign::complete(&mut plan, &allotment, &args.output)
            .map(|(labs, known)| (plan, labs, known))
    };
    let chosen = RunRequest {
        in_pool: true,
        ..args.checks.add_to(args.choice.request(&args.system))
    };
    let checkout = Checkout::resolve(&chosen)?;
    let fitted = checkout.as_ref().map_or(&chosen, Checkout::request);
    let mut request = with_further_options(fitted.clone(), args)?;
    let base = BaseCommit::find(checkout.as_ref(), args.base.as_deref())?;
    if let Some(checkout) = &checkout
        && !args.dry_run
    {
        // Mistakes are refused before the build.
        planned(&request, &exploration)?;
        let built = CheckoutBuilder::with_results(&args.output.results)
            .build_with_base(checkout, base.as_ref())?;
        request = with_further_options(built.request, args)?;
        exploration.base = built.base;
    }
    let images = ComparedImages::of(&request, args.base_image.as_deref())?;
    if checkout.is_none() && !args.dry_run {
        request = image::pinned(request)?;
        exploration.base = images.map(|images| images.base()).transpose()?;
    }
    let (plan, labs, known) = planned(&request, &exploration)?;
    if !args.dry_run {
        let known = known.unwrap_or_else(|| KnownSignatures::built_in().clone());
        return Ok(campaign::begin(
            plan,
            (labs, known),
            None,
            &allotment,
            &args.output,
        )?);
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
    let overtime = allotment
        .overtime
        .unwrap_or(explore::default_overtime(&plan));
    terminal::print(&campaign::outline(&plan, has_base.then_some(overtime)));
    Ok(Exit::Valid)
}

fn has_base(args: &ExploreArgs) -> bool {
    args.base.is_some() || args.base_image.is_some()
}

fn overtime(args: &ExploreArgs) -> Result<Option<Duration>, Failure> {
    let Some(text) = &args.overtime else {
        return Ok(None);
    };
    if !has_base(args) && args.resume.is_none() {
        return Err(Failure::usage(
            "overtime: it is for comparing failures with a base; add --source DIR --base REF, or give a larger --budget",
        ));
    }
    Ok(Some(parse_time("overtime", text)?))
}

/// Adds the options of the system and of its runs to a request that has chosen the system and its lab.
fn with_further_options(request: RunRequest, args: &ExploreArgs) -> Result<RunRequest, Failure> {
    let system = request.options["system"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    let request = args.system_options.add_to(request, &system)?;
    Ok(request
        .with_given("workload", args.workload.clone())
        .with_given("rate", args.rate)
        .with_given("only", args.only.clone())
        .with_given("fail-by", args.fail_by.clone())
        .with_given("upgrade-to", args.upgrade_to.clone())
        .with_given("change-timeout", args.change_timeout.clone())
        .with_given("model", args.model.clone())
        .with_given("checker-options", args.checker_options.clone()))
}
