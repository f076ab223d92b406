//! `harness report`: regenerates the report of a stored run.

use harness_core::exit::Exit;
use harness_engine::{failure::Failure, internal, results};

use super::convert;
use crate::{args::ReportArgs, terminal};

/// Renders the HTML report from the stored verdict; without `--output`, also the summary and the JUnit file.
pub fn report(args: ReportArgs) -> Result<Exit, Failure> {
    let run = results::load(
        &results::store(&args.results),
        &args.run,
        args.memory,
        "--memory",
    )?;
    let verdict = results::stored_verdict(&run)?;
    let model = &mut results::model(&run, &verdict);
    let written = match &args.output {
        None => {
            results::write_results(&run, None, model)?;
            harness_engine::results::catalog::refresh_indexes_of([run.folder.clone()]);
            run.folder.path(results::PAGE)
        }
        Some(path) => {
            let page = internal::render_page(&run.folder, model)?;
            convert::write_file(path, page.as_bytes())?;
            path.clone()
        }
    };
    terminal::print(&results::display_path(&written).display().to_string());
    Ok(Exit::Valid)
}
