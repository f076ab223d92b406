//! `harness list` and `harness show`.

use harness_core::exit::Exit;
use serde_json::json;

use super::results;
use crate::{
    args::{ListArgs, ShowArgs},
    failure::{Failure, chain},
    options::CHECK_MEMORY_MIB,
    terminal,
};

/// Lists stored runs, including broken ones, newest first.
pub fn list(args: ListArgs) -> Result<Exit, Failure> {
    let mut entries = results::store(&args.results)
        .list()
        .map_err(|error| Failure::usage(chain(&error)))?;
    entries.truncate(args.limit);
    if args.json {
        let all: Vec<_> = entries
            .iter()
            .map(|entry| {
                json!({
                    "id": entry.folder.id(),
                    "name": entry.name,
                    "folder": results::display_path(entry.folder.folder()),
                    "verdict": entry.verdict,
                    "running": entry.running,
                    "seed": entry.meta.as_ref().map(|meta| format!("{:#x}", meta.seed)),
                    "simulated": entry.meta.as_ref().map(|meta| meta.simulated),
                    "remarks": entry.remarks,
                })
            })
            .collect();
        crate::json::print(serde_json::Value::from(all));
        return Ok(Exit::Valid);
    }
    if entries.is_empty() {
        terminal::eprint(&format!(
            "no runs in {}; harness run makes one",
            args.results.join("runs").display()
        ));
    }
    for entry in &entries {
        let word = match entry.verdict {
            Some(verdict) => format!("{} {}", verdict.glyph(), verdict.as_str()),
            None if entry.running => "… running".to_owned(),
            None => "- not judged".to_owned(),
        };
        let simulated = entry.meta.as_ref().is_some_and(|meta| meta.simulated);
        terminal::print(&format!(
            "{word:<12} {}  {}{}{}",
            entry.folder.id(),
            entry.name,
            if simulated { "  SIMULATION" } else { "" },
            entry
                .remarks
                .iter()
                .map(|remark| format!("  ({remark})"))
                .collect::<String>()
        ));
    }
    Ok(Exit::Valid)
}

/// Prints a stored run's results as `run` did. Exits with 0 for any verdict, because it checks nothing.
pub fn show(args: ShowArgs) -> Result<Exit, Failure> {
    let run = results::load(
        &results::store(&args.results),
        &args.run,
        CHECK_MEMORY_MIB,
        "harness show",
    )?;
    let verdict = results::stored_verdict(&run)?;
    results::with_model(&run, &verdict, |model| {
        results::print_results(model, args.json);
    });
    Ok(Exit::Valid)
}
