//! `harness report`: regenerates the report of a stored run.

use harness_core::exit::Exit;
use harness_report::html;

use super::{convert, results};
use crate::{args::ReportArgs, failure::Failure, terminal};

/// Renders the HTML report from the stored verdict; without `--output`, also the summary and the JUnit file.
pub fn report(args: ReportArgs) -> Result<Exit, Failure> {
    let run = results::load(
        &results::store(&args.results),
        &args.run,
        args.memory,
        "--memory",
    )?;
    let verdict = results::stored_verdict(&run)?;
    results::with_model(&run, &verdict, |model| {
        let written = match &args.output {
            None => {
                results::write_results(&run, None, model)?;
                crate::catalog::refresh_indexes_of([run.folder.clone()]);
                run.folder.path(results::PAGE)
            }
            Some(path) => {
                let page = html::render(model)
                    .map_err(|error| Failure::because("the report cannot be made", &error))?;
                convert::write_file(path, page.as_bytes())?;
                path.clone()
            }
        };
        terminal::print(&results::display_path(&written).display().to_string());
        Ok(Exit::Valid)
    })
}
