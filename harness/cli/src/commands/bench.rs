//! `harness bench`: benchmarks of the harness. Results depend on the machine, so no test asserts them.

use std::time::Instant;

use harness_checkers::generate::{self, GeneratedWorkload, Parameters};
use harness_core::{
    exit::Exit,
    history,
    meta::{self, Meta, NodeMeta, Plan},
    verdict::{CheckInput, VerdictFile},
};
use harness_engine::failure::Failure;
use harness_report::{Model, ReportInput, html};
use harness_run::{
    bench::{BenchSpec, interpreter},
    check::{Limits, judge},
};
use harness_workloads::judges;
use serde_json::json;

use super::{bench_checkers, bench_simultaneity, convert};
use crate::{
    args::{BenchArgs, BenchCommand},
    terminal,
};

const CHECK_LIMIT_S: u64 = 300;

pub fn bench(args: BenchArgs) -> Result<Exit, Failure> {
    let is_row = matches!(
        args.command,
        BenchCommand::Checkers {
            measure: Some(_),
            ..
        }
    );
    if cfg!(debug_assertions) && !is_row {
        harness_engine::observer::note(
            "warning: this build is not optimised; measure the one of `cargo build --release`",
        );
    }
    match args.command {
        BenchCommand::Interpreter {
            operations,
            concurrency,
            seconds,
            client,
            folder,
            json,
        } => {
            let temporary = tempfile::tempdir()
                .map_err(|error| Failure::because("cannot create a temporary folder", &error))?;
            let folder = folder.unwrap_or_else(|| temporary.path().to_owned());
            let figures = harness_engine::lab::runtime()?
                .block_on(interpreter(
                    BenchSpec {
                        ops: operations,
                        concurrency: concurrency as usize,
                        seconds,
                        client,
                    },
                    &folder.join("history.jsonl"),
                ))
                .map_err(Failure::harness_of)?;
            if json {
                crate::json::print(json!(figures));
            } else {
                terminal::print(&format!(
                    "{:.0} operations a second at concurrency {} ({} operations in {:.2} s, history of {} MB on disk included); peak memory {} MB",
                    figures.ops_per_s,
                    figures.concurrency,
                    figures.ops,
                    figures.duration_s,
                    figures.bytes / 1_000_000,
                    figures.vm_hwm_bytes / 1_000_000
                ));
            }
            Ok(Exit::Valid)
        }
        BenchCommand::Simultaneity { rounds, json } => {
            bench_simultaneity::simultaneity(rounds, json)
        }
        BenchCommand::Report {
            operations,
            output,
            json,
        } => report(operations, output.as_deref(), json),
        BenchCommand::Checkers {
            row,
            measure: Some(folder),
            ..
        } => bench_checkers::measure(&row, &folder),
        BenchCommand::Checkers {
            row,
            large,
            folder,
            json,
            measure: None,
        } => bench_checkers::checkers(&row, large, folder, json),
    }
}

/// Measures rendering time and size of the report for a synthetic bank history.
fn report(
    operations: u64,
    output: Option<&std::path::Path>,
    as_json: bool,
) -> Result<Exit, Failure> {
    let parameters = Parameters {
        nodes: 5,
        ..Parameters::new(GeneratedWorkload::Bank, operations)
    };
    let events = generate::collect(&parameters).map_err(Failure::usage_of)?;
    let end_ns = events.last().map_or(0, |event| event.time_ns);
    let history = history::pair(events).map_err(Failure::harness_of)?;
    let meta = Meta {
        format_version: meta::FORMAT_VERSION,
        id: "synthetic".to_owned(),
        system: "sim".to_owned(),
        simulated: true,
        workload: "bank".to_owned(),
        nemesis: vec!["none".to_owned()],
        nodes: (1..=5)
            .map(|number| NodeMeta {
                name: format!("n{number}"),
                ..NodeMeta::default()
            })
            .collect(),
        time_limit_s: std::time::Duration::from_nanos(end_ns).as_secs_f64(),
        ..generate::meta(&parameters)
    };
    let checkers = judges::checkers(&meta).map_err(Failure::harness_of)?;
    let input = CheckInput::of_history(&history, &meta);
    let limits = Limits {
        time: std::time::Duration::from_secs(CHECK_LIMIT_S),
        memory_bytes: u64::MAX,
        memory_set_by: "harness bench",
    };
    let started = Instant::now();
    let verdict: VerdictFile = judge(&checkers, &input, limits);
    let check_s = started.elapsed().as_secs_f64();
    let started = Instant::now();
    let model = Model::new(&ReportInput {
        meta: &meta,
        plan: &Plan::default(),
        faults: &[],
        history: &history,
        views: &[],
        verdict: &verdict,
        logs: &[],
        folder: "synthetic",
        files: &[],
    });
    let page = html::render(&model).map_err(Failure::harness_of)?;
    let render_s = started.elapsed().as_secs_f64();
    if let Some(path) = output {
        convert::write_file(path, page.as_bytes())?;
    }
    if as_json {
        crate::json::print(
            json!({ "operations": operations, "check_s": check_s, "render_s": render_s, "bytes": page.len() }),
        );
    } else {
        terminal::print(&format!(
            "{operations} operations: judged in {check_s:.2} s, report of {:.2} MB made in {render_s:.2} s",
            page.len() as f64 / 1e6
        ));
    }
    Ok(Exit::Valid)
}
