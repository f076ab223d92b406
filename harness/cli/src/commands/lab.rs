//! `harness lab`: images and nodes.

use std::path::PathBuf;

use harness_core::exit::Exit;
use harness_engine::{
    elevate,
    failure::Failure,
    lab::{
        LabChoice, block_on, bring_up, complete, default_suite, elevate_for, elevate_to_change,
        elevate_to_read, failure, heal::unhealed_fault, lock, open_faults, own_builds, recipe,
        spec_with_only, state, take_down, up_options,
    },
    options::parse_time,
    pool::slots,
};
use harness_lab::{
    Exec, ExitStatus, Node,
    image::{BuildOptions, ImageStore},
    lab::{self, Lab, UpOptions},
    provider::{DownOutcome, NodeState},
    state::StateFolder,
};
use harness_workloads::systems::catalog;

use crate::{
    args::{ImageCommand, LabArgs, LabCommand, LabFlags},
    progress, terminal,
};

pub fn lab(args: LabArgs) -> Result<Exit, Failure> {
    match args.command {
        LabCommand::Image(args) => image(args.command),
        LabCommand::Up {
            mut choice,
            mut with,
            adopt,
            recreate,
        } => {
            build_source(&mut choice, &mut with)?;
            up(&choice.into(), &with, adopt, recreate)
        }
        LabCommand::Status { json } => status(json),
        LabCommand::Exec {
            node,
            command,
            timeout,
        } => exec(&node, command, &timeout),
        LabCommand::Heal {
            run,
            purge,
            consent,
        } => heal(run, purge, consent),
        LabCommand::Down { forget } => down(forget),
    }
}

/// The checkout is built for the first of the systems.
fn build_source(flags: &mut LabFlags, with: &mut Vec<String>) -> Result<(), Failure> {
    let first = with
        .first()
        .map_or(harness_engine::options::default_system(), String::as_str);
    let fitting = flags.build_source(first, false)?;
    if fitting != first {
        with.splice(..with.len().min(1), [fitting]);
    }
    Ok(())
}

fn image(command: ImageCommand) -> Result<Exit, Failure> {
    let store = |state: &StateFolder| ImageStore::new(state);
    match command {
        ImageCommand::Build {
            suite,
            mut with,
            source,
            packages,
            with_file,
            mirror,
            bootable,
        } => {
            if with.iter().all(String::is_empty) {
                let names: Vec<&str> = catalog().iter().map(|software| software.name).collect();
                return Err(Failure::usage(format!(
                    "with: an image needs at least one system: {}",
                    names.join(", ")
                )));
            }
            let mut flags = LabFlags {
                suite,
                with_file,
                source,
                ..LabFlags::default()
            };
            build_source(&mut flags, &mut with)?;
            let suite = flags.suite.as_deref();
            let suite = suite.unwrap_or_else(|| default_suite(&with).name());
            let builds = Vec::from(flags.builds());
            let recipe = recipe(suite, &with, &packages)?.with_own_builds(own_builds(&builds)?);
            let recipe = complete(&recipe)?;
            elevate::require_root("building an image")?;
            let state = state()?;
            let (store, show) = (store(&state), &mut progress::show_image_step);
            let options = BuildOptions {
                mirror,
                catalog: catalog(),
            };
            let built = store
                .build(&recipe, &options, show)
                .and_then(|image| match bootable {
                    true => store.make_bootable(&image, &options, show).map(|()| image),
                    false => Ok(image),
                })
                .map_err(|error| failure(&error.into()));
            harness_engine::observer::clear();
            let built = built?;
            terminal::print(&format!(
                "{}  {} MB, built in {:.1} s\n",
                built.name,
                built.meta.size_bytes / 1_000_000,
                built.meta.build_ms as f64 / 1000.0
            ));
        }
        ImageCommand::List { json } => {
            elevate_to_read()?;
            let images = store(&state()?).list().map_err(Failure::harness_of)?;
            if json {
                let metas: Vec<_> = images
                    .iter()
                    .map(|image| serde_json::json!({ "name": image.name, "meta": image.meta }))
                    .collect();
                crate::json::print(serde_json::Value::from(metas));
            } else if images.is_empty() {
                terminal::eprint("no images yet; harness lab image build makes one");
            } else {
                for image in images {
                    terminal::print(&format!(
                        "{}  {} MB  {}\n",
                        image.name,
                        image.meta.size_bytes / 1_000_000,
                        image.meta.recipe
                    ));
                }
            }
        }
        ImageCommand::Remove { name } => {
            elevate::require_root("removing an image")?;
            store(&state()?).remove(&name).map_err(Failure::usage_of)?;
        }
    }
    Ok(Exit::Valid)
}

fn up(choice: &LabChoice, with: &[String], adopt: bool, recreate: bool) -> Result<Exit, Failure> {
    let inventory = choice.lab.as_deref();
    let spec = spec_with_only(choice, with)?;
    elevate_for(&spec)?;
    let state = state()?;
    let lock = lock(&state, "lab up")?;
    let options = UpOptions {
        adopt,
        recreate,
        ..up_options(inventory)
    };
    let started = std::time::Instant::now();
    block_on(async {
        let lab = bring_up(&state, &lock, &spec, &options).await?;
        terminal::eprint(&format!(
            "{} nodes up in {:.1} s",
            lab.nodes.len(),
            started.elapsed().as_secs_f64()
        ));
        for node in &lab.nodes {
            terminal::print(&format!("{}  {}\n", node.name, node.address));
        }
        lab.close().await;
        Ok(Exit::Valid)
    })
}

fn status(json: bool) -> Result<Exit, Failure> {
    elevate_to_read()?;
    let state = state()?;
    block_on(async {
        let status = lab::status(&state).await.map_err(|error| failure(&error))?;
        if let count @ 1.. = slots::existing(&state).len() {
            terminal::eprint(&format!(
                "labs side by side (--jobs): {count}; harness lab down removes those of a killed command"
            ));
        }
        let open = open_faults(&state);
        let Some(status) = status else {
            if json {
                crate::json::print(serde_json::json!({ "lab": null, "open_faults": open.len() }));
            } else {
                terminal::print("no lab is up; harness lab up brings one up\n");
            }
            return Ok(Exit::Valid);
        };
        if json {
            crate::json::print(serde_json::json!({ "lab": status, "open_faults": open.len() }));
        } else {
            terminal::print(&format!("{}\n", status.record.spec.summary()));
            for node in &status.nodes {
                let state = serde_json::json!(node.state);
                let word = state.as_str().unwrap_or_default();
                terminal::print(&format!(
                    "{}  {}  {word}  {}\n",
                    node.name, node.address, node.detail
                ));
            }
            for fault in &open {
                let remedy = if fault.blocks_a_run() {
                    "harness lab heal"
                } else {
                    "only data are left damaged; harness run forms a new cluster"
                };
                terminal::print(&format!(
                    "fault {} is not healed: {}; {remedy}\n",
                    fault.id, fault.label
                ));
            }
        }
        let all_up = status.nodes.iter().all(|node| node.state == NodeState::Up);
        Ok(if !open.is_empty() {
            Exit::LabDirty
        } else if status.healthy && all_up {
            Exit::Valid
        } else {
            Exit::Unknown
        })
    })
}

fn exec(name: &str, command: Vec<String>, timeout: &str) -> Result<Exit, Failure> {
    let timeout = parse_time("timeout", timeout)?;
    elevate_to_read()?;
    let state = state()?;
    block_on(async {
        let lab = Lab::load(&state).map_err(|error| failure(&error))?;
        let chosen: Vec<Node> = if name == "all" {
            lab.nodes.clone()
        } else {
            vec![lab.node(name).cloned().ok_or_else(|| {
                let names: Vec<&str> = lab.nodes.iter().map(|node| node.name.as_str()).collect();
                Failure::usage(format!(
                    "there is no node {name:?}; there are {}",
                    names.join(", ")
                ))
            })?]
        };
        let mut worst = 0;
        for node in &chosen {
            lab.assert_ours(node).await.map_err(Failure::harness_of)?;
            let output = node
                .transport
                .exec(Exec::new(command.clone()).timeout(timeout))
                .await
                .map_err(Failure::harness_of)?;
            if chosen.len() > 1 {
                terminal::eprint(&format!("{}:", node.name));
            }
            terminal::print_bytes(&output.stdout);
            terminal::eprint_bytes(&output.stderr);
            let dropped_bytes = output.stdout_dropped_bytes + output.stderr_dropped_bytes;
            if dropped_bytes > 0 {
                terminal::eprint(&format!(
                    "{}: the last {dropped_bytes} bytes of the output were dropped; print less at a time",
                    node.name
                ));
            }
            worst = worst.max(match output.status {
                ExitStatus::Code(code) => code,
                ExitStatus::Signal(signal) => {
                    terminal::eprint(&format!("{}: ended by signal {signal}", node.name));
                    128 + signal
                }
                ExitStatus::TimedOut => {
                    terminal::eprint(&format!(
                        "{}: killed after {} s; raise --timeout to allow more",
                        node.name,
                        timeout.as_secs_f64()
                    ));
                    124
                }
            });
        }
        lab.close().await;
        // Pass on the remote command's exit code; the harness's own codes do not apply.
        if worst != 0 {
            std::process::exit(worst.clamp(1, 255));
        }
        Ok(Exit::Valid)
    })
}

/// Removes the labs that a killed search, campaign or scenario has left. Returns whether any command had such labs.
fn remove_abandoned_slots(state: &StateFolder, forget: bool) -> Result<bool, Failure> {
    if slots::existing(state).is_empty() {
        return Ok(false);
    }
    elevate::require_root("managing the labs' containers")?;
    slots::remove_abandoned(state, forget)?;
    if let in_use @ 1.. = slots::existing(state).len() {
        terminal::eprint(&format!(
            "left as they are: the labs of a command that is still running ({in_use})"
        ));
    }
    Ok(true)
}

fn down(forget: bool) -> Result<Exit, Failure> {
    elevate_to_change()?;
    let state = state()?;
    let had_slots = remove_abandoned_slots(&state, forget)?;
    let lock = lock(&state, "lab down")?;
    let nodes_stay =
        matches!(state.read_lab(), Ok(Some(record)) if !record.spec.traits().makes_nodes);
    if nodes_stay
        && !forget
        && let Some(fault) = unhealed_fault(&state)?
    {
        return Err(Failure::usage(format!(
            "a fault is left on machines that stay when the lab is down ({fault}) (remedy: harness lab heal, then harness lab down; if a machine is gone for good, harness lab down --forget)"
        )));
    }
    block_on(async {
        let gone = take_down(&state, &lock, forget).await?;
        for what in &gone.removed {
            terminal::eprint(&format!("removed {what}"));
        }
        if gone == DownOutcome::default() && !had_slots {
            terminal::eprint("nothing was up");
        }
        Ok(Exit::Valid)
    })
}

fn heal(
    run: Option<PathBuf>,
    purge: bool,
    consent: crate::args::consent::ConsentArgs,
) -> Result<Exit, Failure> {
    // Report a wrong path even if no lab is up.
    if let Some(run) = &run {
        if !run.join("ledger.jsonl").try_exists().unwrap_or(true) {
            return Err(Failure::usage(format!(
                "run: {}: ledger.jsonl not found; name the folder of a run",
                run.display()
            )));
        }
        let mut effects = harness_engine::effects::StoredEffects::of(run);
        effects.add_ledger();
        super::consent::confirm(&effects, consent)?;
    }
    elevate_to_change()?;
    let state = state()?;
    // No later command can use those labs, so their faults are removed with them.
    let had_slots = remove_abandoned_slots(&state, false)?;
    if had_slots && run.is_none() && matches!(state.read_lab(), Ok(None)) {
        return Ok(Exit::Valid);
    }
    let lock = lock(&state, "lab heal")?;
    block_on(async {
        let lab = Lab::load(&state).map_err(|error| failure(&error))?;
        harness_engine::lab::heal::heal(&state, &lock, lab, run.as_deref(), purge).await
    })
}
