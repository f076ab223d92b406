//! `harness compare`: what differs between two stored runs.

use harness_core::exit::Exit;
use harness_engine::{failure::Failure, options::CHECK_MEMORY_MIB, results};
use harness_report::runs::compare::{ComparedRun, RunComparison};

use super::export::write_for_user;
use crate::{args::compare::CompareArgs, terminal};

/// Exits with 0 whatever differs, because it checks nothing.
pub fn compare(args: CompareArgs) -> Result<Exit, Failure> {
    let store = results::store(&args.results);
    // One after the other, so that only one history is in memory.
    let side = |which: &str| -> Result<ComparedRun, Failure> {
        let run = results::load(&store, which, CHECK_MEMORY_MIB, "harness compare")?;
        let verdict = results::stored_verdict(&run)?;
        Ok(ComparedRun::new(&results::model(&run, &verdict), &run.meta))
    };
    let comparison = RunComparison::new(side(&args.a)?, side(&args.b)?);
    if let Some(path) = &args.output {
        let page = comparison
            .page()
            .map_err(|error| Failure::because("the page cannot be made", &error))?;
        write_for_user(path, page.as_bytes())?;
        terminal::eprint(&format!("wrote {}", path.display()));
    }
    if args.json {
        crate::json::print(serde_json::json!(comparison));
    } else {
        for line in comparison.lines() {
            terminal::print(&line);
        }
    }
    Ok(Exit::Valid)
}
