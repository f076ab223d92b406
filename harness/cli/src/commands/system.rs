//! `harness system`: writes and tries the file of a system.

use std::{collections::BTreeSet, path::Path};

use harness_config::options::{OptionOrigin, unquoted};
use harness_core::exit::Exit;
use harness_engine::{failure::Failure, lab, results::signatures::command_line, system_file};
use harness_workloads::systems::from_file::check::{Exchange, Part};
use serde_json::json;

use crate::{
    args::system::{SystemArgs, SystemCheckArgs, SystemCommand},
    terminal,
};

/// Lines of a command's output that are shown, unless the part fails.
const OUTPUT_LINES: usize = 6;
const OUTPUT_LINES_OF_FAILURE: usize = 40;
const LINE_CHARS: usize = 400;

pub fn system(args: SystemArgs) -> Result<Exit, Failure> {
    match args.command {
        SystemCommand::New { name, from, image } => {
            let (from, image) = (from.as_deref(), image.as_deref());
            for path in system_file::create_with_image(Path::new(""), &name, from, image)? {
                terminal::print(&path.display().to_string());
            }
            terminal::eprint(&format!(
                "Edit them, then: harness system check {name}.yaml"
            ));
        }
        SystemCommand::Check(args) => return check(&args),
        SystemCommand::Schema { kind } => terminal::print_lines(&format!("{:#}", kind.schema())),
    }
    Ok(Exit::Valid)
}

fn check(args: &SystemCheckArgs) -> Result<Exit, Failure> {
    let mut lab = args.choice.clone();
    lab.build_source(&args.file, args.dry_run)?;
    let check = system_file::SystemFileCheck::new(&args.file, &args.system_options.0, lab.into())?;
    if args.dry_run {
        terminal::eprint(&format!("{} is well-formed; nothing was tried", args.file));
        return Ok(Exit::Valid);
    }
    lab::elevate_for(&check.spec)?;
    let mut shown = BTreeSet::new();
    let exit = check.run(&mut |part| {
        if args.json {
            return crate::json::print(json!(part));
        }
        print_part(&part, &mut shown);
        if !part.works {
            terminal::print_lines(&format!("  ✗ failed\n\n{}", check.error(&part)));
        }
    })?;
    match exit {
        Exit::Valid => terminal::eprint(&format!("All parts work. Next: {}", first_run(args))),
        Exit::Unknown => terminal::eprint(&format!(
            "The nodes stay as they are: harness lab exec n1 -- tail {}",
            check.log().display()
        )),
        _ => {}
    }
    Ok(exit)
}

/// The command of a run with the lab, the builds and the options of the check.
fn first_run(args: &SystemCheckArgs) -> String {
    let mut words = vec!["run".to_owned(), "--system".to_owned(), args.file.clone()];
    for (name, value) in &args.choice.request(&args.file).options {
        if name != "system" {
            words.extend([format!("--{name}"), unquoted(value)]);
        }
    }
    // A variable applies to the run as it is, and may be meant for another system.
    let mut options = args.system_options.0.clone();
    for (name, origin) in args.system_options.0.origins() {
        if *origin == OptionOrigin::Variable {
            options.remove(name);
        }
    }
    words.extend(options.arguments());
    words.extend(["--nemesis", "kill"].map(str::to_owned));
    command_line(&words)
}

/// While parts work, each field's command is shown for one node, and again only in the part that is about it.
fn print_part(part: &Part, shown: &mut BTreeSet<String>) {
    terminal::print(&part.field);
    shown.retain(|field| !field.starts_with(&part.field));
    for Exchange {
        field,
        node,
        command,
        output,
    } in &part.exchanges
    {
        let is_new = shown.insert(field.clone());
        if part.works && !is_new {
            continue;
        }
        for (number, line) in command.trim_end().lines().enumerate() {
            let prompt = if number == 0 {
                format!("{node}$")
            } else {
                ">".to_owned()
            };
            terminal::print(&format!("  {prompt:>3} {line}"));
        }
        let limit = if part.works {
            OUTPUT_LINES
        } else {
            OUTPUT_LINES_OF_FAILURE
        };
        let lines = Vec::from_iter(output.lines().filter(|line| !line.trim().is_empty()));
        for line in lines.iter().take(limit) {
            terminal::print(&format!(
                "      {}",
                harness_report::text::clip(line, LINE_CHARS)
            ));
        }
        if lines.len() > limit {
            terminal::print(&format!("      … {} more lines", lines.len() - limit));
        }
    }
    if part.works {
        terminal::print(&format!("  ✓ {}", part.detail));
    }
}
