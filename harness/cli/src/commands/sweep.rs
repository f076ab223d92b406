//! `harness sweep`: injects a fault at every crash point of one operation, each on a fresh cluster.

use harness_core::exit::Exit;
use harness_engine::{
    effects::StoredEffects,
    failure::Failure,
    options::{ChosenSystem, parse_time},
    results::{PAGE, display_path},
    sweep::{ClusterCount, StoredSweep, SweepChoice, SweepEnd, SweepRequest, warnings},
};
use harness_nemesis::faults::LAYER_OPTION;
use harness_report::sweep::{minimal, table};
use harness_workloads::systems::from_file;

use super::consent;
use crate::{args::SweepArgs, terminal};

pub fn sweep(args: SweepArgs) -> Result<Exit, Failure> {
    let resumed = args.resume.as_ref();
    let resumed = resumed
        .map(|folder| StoredSweep::open(&args.results, folder))
        .transpose()?;
    let request = SweepRequest {
        settle_limit: parse_time("settle-limit", &args.settle_limit)?,
        op_timeout: parse_time("op-timeout", &args.op_timeout)?,
        fault_on: parse_time("fault-on", &args.fault_on)?,
        sample_interval: parse_time("sample-interval", &args.sample_interval)?,
        first: args.first,
        try_repairs: !args.no_mends,
        ..request(&args, resumed.as_ref())?
    };
    let clusters = args.jobs.map(ClusterCount::Jobs);
    let clusters = clusters.or(args.parallel.map(ClusterCount::Parallel));
    let on_end = &mut |end: &SweepEnd| print(&args, end);
    harness_engine::sweep::sweep(request, clusters, &args.results, resumed, on_end)
}

fn request(args: &SweepArgs, resumed: Option<&StoredSweep>) -> Result<SweepRequest, Failure> {
    let system = |name: &str, with_layer: bool| {
        let mut values = args.system_options.0.clone();
        if with_layer {
            values.remove(LAYER_OPTION.name);
            values.set(LAYER_OPTION.name, true);
        }
        ChosenSystem::new(name, &values)?.restorable("a sweep")
    };
    let lab = args.choice.clone().into();
    let Some(stored) = resumed else {
        let choice = SweepChoice {
            op: args.op.as_deref().unwrap_or_default(),
            fail_by: args.fail_by.as_deref(),
            upgrade_to: args.upgrade_to.as_deref(),
            victim: args.victim.as_deref(),
            at: args.at.as_deref(),
            fault: args.fault.as_deref(),
            members: args.members,
            pattern: args.pattern.as_deref(),
            points: args.points.as_deref(),
        };
        return SweepRequest::new(system(&args.system, choice.needs_layer()?)?, &choice, lab);
    };
    let head = stored.journal.head();
    let mut system = system(
        from_file::of_config(&head.system_config).map_or(&head.system, |loaded| &loaded.key),
        head.is_at_files() || head.fault.is_simulated_cut(),
    )?;
    if let Some(configured) = (system.descriptor.restore)(&head.system_config) {
        let mut effects = StoredEffects::of(&stored.folder);
        effects.add_system(&configured.stored, &system.configured.stored);
        consent::confirm(&effects, args.consent)?;
        system.configured = configured;
    }
    SweepRequest::of_head(system, head.clone(), lab)
}

fn print(args: &SweepArgs, end: &SweepEnd) {
    if args.json {
        match serde_json::to_string(&end.sweep) {
            Ok(text) => terminal::print(&text),
            Err(error) => terminal::eprint(&format!(
                "harness: cannot encode the results as JSON: {error}"
            )),
        }
    } else if args.minimal {
        terminal::print_lines(&minimal(&end.sweep));
    } else {
        terminal::print_lines(&table(&end.sweep));
    }
    let print = if args.json || args.minimal {
        terminal::eprint
    } else {
        terminal::print
    };
    for warning in warnings(&end.folder, &end.sweep) {
        print(&warning);
    }
    let folder = display_path(&end.folder);
    if end.has_page {
        terminal::eprint(&format!("report  {}", folder.join(PAGE).display()));
    }
    if end.unfinished > 0 {
        terminal::eprint(&format!(
            "{} points are unfinished; harness sweep --resume {}",
            end.unfinished,
            harness_engine::results::path_word(&folder)
        ));
    }
}
