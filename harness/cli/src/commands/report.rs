//! `harness report`: regenerates the report of a stored run.

use harness_core::exit::Exit;
use harness_report::html;

use super::{convert, sources};
use crate::{args::ReportArgs, failure::Failure, terminal};

/// Renders the HTML report from the stored verdict; without `--output`, also the summary and the JUnit file.
pub fn report(args: ReportArgs) -> Result<Exit, Failure> {
    let run = sources::load(
        &sources::store(&args.results),
        &args.run,
        args.memory,
        "--memory",
    )?;
    let verdict = sources::stored_verdict(&run)?;
    sources::with_model(&run, &verdict, |model| {
        let written = match &args.output {
            None => {
                sources::keep(&run, None, model)?;
                run.folder.path(sources::PAGE)
            }
            Some(path) => {
                let page = html::render(model)
                    .map_err(|error| Failure::because("the report cannot be made", &error))?;
                convert::write_whole(path, page.as_bytes())?;
                path.clone()
            }
        };
        terminal::print(&sources::shown(&written).display().to_string());
        Ok(Exit::Valid)
    })
}
