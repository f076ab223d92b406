//! Renders a run's HTML report without the secrets that its product has answered with.

use harness_report::{Model, html};
use harness_run::store::RunFolder;

use crate::{failure::Failure, secrets::ConfigurationFiles};

/// The page of the run in `folder`, for a file outside that folder.
pub fn render_page(folder: &RunFolder, model: &Model) -> Result<String, Failure> {
    let secrets = ConfigurationFiles::of_run(folder.folder()).secrets()?;
    let page = html::render(model)
        .map_err(|error| Failure::because("the report cannot be made", &error))?;
    Ok(secrets.redact_page(page))
}
