//! `harness sweep`: injects a fault at every crash point of one operation, each on a fresh cluster.

use harness_config::options::unquoted;
use harness_core::{exit::Exit, length};
use harness_engine::{
    effects::StoredEffects,
    failure::Failure,
    options::{ChosenSystem, parse_time},
    results::{PAGE, display_path},
    sweep::{
        ClusterCount, StoredSweep, SweepChoice, SweepEnd, SweepRequest, needs_layer, warnings,
    },
};
use harness_nemesis::faults::LAYER_OPTION;
use harness_report::sweep::{minimal, table};
use harness_workloads::systems::from_file;
use serde_json::json;

use super::consent;
use crate::{args::SweepArgs, terminal};

pub fn sweep(mut args: SweepArgs) -> Result<Exit, Failure> {
    let resumed = args.resume.as_ref();
    let resumed = resumed
        .map(|folder| StoredSweep::open(&args.results, folder))
        .transpose()?;
    let system = resumed.as_ref().map_or(&args.system, |stored| {
        let head = stored.journal.head();
        // The journal has only the digests of binary files. If they are gone, the upload says so.
        if let Some(path) = head.parameters().option("system")
            && std::path::Path::new(path).is_file()
        {
            let _ = from_file::load(path);
        }
        from_file::of_config(&head.system_config).map_or(&head.system, |loaded| &loaded.key)
    });
    args.system = args.choice.build_source(system, args.dry_run)?;
    let request = SweepRequest {
        settle_limit: parse_time("settle-limit", &args.settle_limit)?,
        op_timeout: args.change.timeout()?,
        fault_on: match &args.interval {
            Some(text) => parse_time("interval", text)?,
            None => parse_time("fault-on", &args.fault_on)?,
        },
        sample_interval: parse_time("sample-interval", &args.sample_interval)?,
        first: args.first,
        try_repairs: !args.no_repairs,
        ..request(&args, resumed.as_ref())?
    };
    let clusters = args.jobs.map(ClusterCount::Jobs);
    let clusters = clusters.or(args.parallel.map(ClusterCount::Parallel));
    if args.dry_run {
        return print_plan(request, clusters, args.json);
    }
    let on_end = &mut |end: &SweepEnd| print(&args, end);
    harness_engine::sweep::sweep(request, clusters, &args.results, resumed, on_end)
}

fn request(args: &SweepArgs, resumed: Option<&StoredSweep>) -> Result<SweepRequest, Failure> {
    let system = |name: &str, with_layer: bool| {
        let mut values = args.system_options.0.clone();
        args.change
            .checks
            .add_to_values(&mut values, name, args.choice.source.as_deref());
        for option in ["checks", harness_workloads::api::OPTION] {
            if let Some(stored) = resumed
                && let Some(paths) = stored.journal.head().parameters().option(option)
            {
                values.set_default(option, paths);
            }
        }
        args.change.choice().add_implied_options(name, &mut values);
        if with_layer {
            values.remove(LAYER_OPTION.name);
            values.set(LAYER_OPTION.name, true);
        }
        let system = match resumed {
            // Its journal has the image, with the digest.
            Some(_) => ChosenSystem::new(name, &values),
            None => harness_engine::image::pinned_system(name, &values),
        };
        system?.restorable("a sweep")
    };
    let lab = args.choice.clone().into();
    let Some(stored) = resumed else {
        let (fault, victim) = match args.nemesis.as_deref() {
            Some(text) => (Some(text), None),
            None if args.change.op.is_some() && args.victim.is_none() && args.at.is_none() => {
                return Err(Failure::usage(
                    "op: needs --victim; or write --only, whose target has a default",
                ));
            }
            None => (args.fault.as_deref(), args.victim.as_deref()),
        };
        let choice = SweepChoice {
            fault,
            victim,
            at: args.at.as_deref(),
            pattern: args.pattern.as_deref(),
            points: args.points.as_deref(),
            ..args.change.choice()
        };
        let request =
            SweepRequest::new(system(&args.system, choice.needs_layer()?)?, &choice, lab)?;
        return request.with_load(args.workload.as_deref(), args.rate);
    };
    let head = stored.journal.head();
    let mut system = system(&args.system, needs_layer(head)?)?;
    if let Some(configured) = (system.descriptor.restore)(&head.system_config) {
        let mut effects = StoredEffects::of(&stored.folder);
        effects.add_system(&configured.stored, &system.configured.stored);
        consent::confirm(&effects, args.consent)?;
        system.configured = configured;
    }
    SweepRequest::of_head(system, head.clone(), lab)
}

/// `--dry-run`. The points themselves are known only after a trace, which needs the lab.
fn print_plan(
    mut request: SweepRequest,
    clusters: Option<ClusterCount>,
    as_json: bool,
) -> Result<Exit, Failure> {
    let (lab, jobs) = request.lab_for(clusters)?;
    let sweep = request.head.parameters();
    let at = if sweep.is_at_files {
        "files"
    } else {
        "functions"
    };
    let options = json!({
        "system": sweep.system, "only": sweep.change, "fail-by": sweep.fail_by, "initial": sweep.members,
        "nemesis": sweep.nemesis(), "interval": length::write(request.fault_on),
        "change-timeout": length::write(request.op_timeout), "settle-limit": length::write(request.settle_limit),
        "sample-interval": length::write(request.sample_interval), "no-repairs": !request.try_repairs,
        "at": at, "match": sweep.pattern, "first": request.first, "jobs": jobs,
    });
    let mut options = options.as_object().cloned().unwrap_or_default();
    options.retain(|_, value| !value.is_null());
    for (name, value) in request.options() {
        options.entry(name).or_insert(value.into());
    }
    let named = &sweep.named[..sweep.named.len().min(request.first.unwrap_or(usize::MAX))];
    if as_json {
        crate::json::print(json!({ "options": options, "lab": lab.summary(), "points": named }));
        return Ok(Exit::Valid);
    }
    terminal::print("options:");
    for (name, value) in &options {
        terminal::print(&format!("  {name}: {}", unquoted(value)));
    }
    terminal::print(&format!("lab: {}", lab.summary()));
    terminal::print(&match named {
        [] => format!(
            "points: from a trace of the {} on the lab",
            sweep.change_name()
        ),
        _ => format!("points: {}", named.join(", ")),
    });
    Ok(Exit::Valid)
}

fn print(args: &SweepArgs, end: &SweepEnd) {
    if args.json {
        super::results::print_encoded(&end.sweep);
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
            "{} points are unfinished; {}",
            end.unfinished,
            harness_engine::sweep::resume_command(&folder, &end.sweep.head)
        ));
    }
}
