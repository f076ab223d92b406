//! `harness points` lists the functions of a binary on a node; `harness trace` reports which are called.

use std::{future::Future, path::PathBuf};

use harness_capabilities::Capabilities;
use harness_core::{exit::Exit, order::OrderBy};
use harness_engine::{
    failure::{Failure, chain},
    lab::{elevate_to_read, failure as lab_failure, state},
    options::{default_system, parse_time},
};
use harness_lab::{Exec, Node, image::product::find_in_image, lab::Lab};
use harness_nemesis::{
    points::{PointError, ProgramFile, Programs},
    symbols::Function,
};
use harness_workloads::systems::from_file;
use regex::Regex;
use serde_json::json;

use crate::{
    args::{PointChoice, PointsArgs, TraceArgs, flags::SystemOptions},
    terminal,
};

const DEFAULT_WINDOW: &str = "10s";

/// Lists the functions of a program.
pub fn points(args: PointsArgs) -> Result<Exit, Failure> {
    with_program(&args.choice, async |_, _, program, functions| {
        if args.json {
            let value = json!({
                "program": program.path,
                "sha256": program.sha256,
                "functions": functions,
                "unproven": program.symbols.unproven_count(),
            });
            crate::json::print(value);
            return Ok(());
        }
        for function in &functions {
            let Function {
                name,
                address,
                size_bytes,
                origin,
                ..
            } = function;
            let in_source = function.source_name().map(|name| format!("  {name}"));
            terminal::print(&format!(
                "{address:#012x} {size_bytes:>7}  {name}  {origin}{}",
                in_source.unwrap_or_default()
            ));
        }
        terminal::eprint(&format!(
            "{} of {} functions of {}; {} more names without a verified address",
            functions.len(),
            program.symbols.functions().len(),
            program.path.display(),
            program.symbols.unproven_count()
        ));
        Ok(())
    })
}

/// Traces functions for a fixed duration and prints them in order of first call.
pub fn trace(args: TraceArgs) -> Result<Exit, Failure> {
    let window = parse_time("for", args.window.as_deref().unwrap_or(DEFAULT_WINDOW))?;
    with_program(&args.choice, async |node, programs, program, functions| {
        let trace = programs
            .trace(&node, &program, functions, 1)
            .await
            .map_err(|error| failure(&error))?;
        terminal::eprint(&format!(
            "watching {} functions of {} on {} for {} s",
            trace.functions.len() - trace.probe.armed().unprobed.len(),
            program.path.display(),
            node.name,
            window.as_secs_f64()
        ));
        tokio::select! {
            () = tokio::time::sleep(window) => {}
            _ = tokio::signal::ctrl_c() => {}
        }
        let end = trace.probe.disarm().await;
        let end = end.map_err(Failure::harness_of)?;
        let mut hits = trace.probe.progress().hits;
        hits.order_by_key(|hit| hit.monotonic_ns);
        let armed_ns = trace.probe.armed().monotonic_ns;
        let entered = hits.iter().filter_map(|hit| {
            let site = usize::try_from(hit.site).ok()?;
            Some((hit, trace.functions.get(site)?, end.hits.get(site)?))
        });
        let mut rows = Vec::new();
        for (hit, function, count) in entered {
            let at_ns = hit.monotonic_ns.saturating_sub(armed_ns);
            if args.json {
                rows.push(json!({
                    "name": function.name, "at_ns": at_ns, "wall_ns": hit.wall_ns,
                    "pid": hit.pid, "tid": hit.tid, "hits": count,
                }));
            } else {
                let at_ms =
                    std::time::Duration::from_nanos(at_ns.unsigned_abs()).as_secs_f64() * 1000.0;
                terminal::print(&format!(
                    "{at_ms:>12.3} ms {count:>9} ×  {}  (process {})",
                    function.name, hit.pid
                ));
            }
        }
        if args.json {
            let value = json!({
                "program": program.path, "sha256": program.sha256,
                "node": node.name, "entered": rows, "elsewhere": end.elsewhere, "lost": end.lost,
            });
            crate::json::print(value);
        } else if end.lost > 0 {
            terminal::eprint(&format!(
                "{} first calls were dropped because the buffer was full",
                end.lost
            ));
        }
        Ok(())
    })
}

/// Resolves the node, binary and functions, runs `work`, and closes the connections.
fn with_program<Work>(
    choice: &PointChoice,
    work: impl FnOnce(Node, Programs, ProgramFile, Vec<Function>) -> Work,
) -> Result<Exit, Failure>
where
    Work: Future<Output = Result<(), Failure>>,
{
    let program = program(choice)?;
    let pattern = Regex::new(&choice.pattern)
        .map_err(|error| Failure::usage(format!("match: {}", chain(&error))))?;
    elevate_to_read()?;
    let state = state()?;
    harness_engine::lab::runtime()?.block_on(async {
        let lab = Lab::load(&state).map_err(|error| lab_failure(&error))?;
        let node = match &choice.node {
            None => lab.nodes.first(),
            Some(name) => lab.node(name),
        };
        let node = node.cloned().ok_or_else(|| {
            let names: Vec<&str> = lab.nodes.iter().map(|node| node.name.as_str()).collect();
            Failure::usage(format!("node: there are {}", names.join(", ")))
        })?;
        lab.assert_ours(&node).await.map_err(Failure::harness_of)?;
        let programs = Programs::default();
        let path = program.path_on(&node).await?;
        let read = programs.read(&node, &path).await;
        let read = read.map_err(|error| failure(&error))?;
        for problem in read.symbols.problems() {
            terminal::eprint(&format!("{}: {problem}", read.path.display()));
        }
        let functions = read.symbols.matching(&pattern).cloned().collect();
        let done = work(node, programs, read, functions).await;
        lab.close().await;
        done
    })?;
    Ok(Exit::Valid)
}

/// The program that the user has chosen.
struct ChosenProgram {
    /// On a node without a product's image.
    path: PathBuf,
    /// Its path or name within such an image.
    in_image: String,
    needs_image: bool,
}

impl ChosenProgram {
    /// The image's program comes before one of the node's own.
    async fn path_on(&self, node: &Node) -> Result<PathBuf, Failure> {
        let found = node
            .transport
            .exec(Exec::shell(find_in_image(&self.in_image)))
            .await;
        let found = found.map_err(Failure::harness_of)?;
        if found.status.success() {
            return Ok(found.stdout_text().trim_end().into());
        }
        if self.needs_image {
            return Err(Failure::usage(format!(
                "{} has no image with {}; `harness system check` with the system's file puts its image on the nodes",
                node.name, self.in_image
            )));
        }
        Ok(self.path.clone())
    }
}

fn program(choice: &PointChoice) -> Result<ChosenProgram, Failure> {
    if let Some(binary) = &choice.binary {
        return Ok(ChosenProgram {
            path: binary.clone(),
            in_image: binary.display().to_string(),
            needs_image: false,
        });
    }
    let system = choice.system.as_deref().unwrap_or(default_system());
    let configured = choice.system_options.configure(system)?.configured;
    let program = configured.offer().capabilities.program.ok_or_else(|| {
        Failure::usage(format!(
            "system: {system} has no binary; --binary takes any path on the node"
        ))
    })?;
    let written = from_file::of_config(&configured.stored).map(|loaded| loaded.process.program);
    Ok(ChosenProgram {
        path: program.program(),
        in_image: written.map_or_else(|| program.program().display().to_string(), str::to_owned),
        needs_image: program.is_in_image(),
    })
}

/// The capabilities of a real system on these nodes, with default options.
pub(super) fn system_capabilities(system: &str, nodes: &[Node]) -> Result<Capabilities, Failure> {
    let chosen = SystemOptions::default().configure(system)?;
    if chosen.descriptor.simulated {
        return Err(Failure::usage(format!(
            "system: {system} is a simulation and runs on no nodes; use another, such as {}",
            default_system()
        )));
    }
    Ok(chosen.configured.on(nodes).capabilities())
}

/// Maps a bad request to exit code 254 and a node's failure to 255.
fn failure(error: &PointError) -> Failure {
    if error.is_refusal() {
        Failure::usage(chain(error))
    } else {
        Failure::harness(chain(error))
    }
}
