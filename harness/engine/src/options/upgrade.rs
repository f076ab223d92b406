//! `--upgrade-from`: a run whose cluster forms on an older build, and is upgraded to the build under test.
//!
//! The option only chooses the builds. The upgrade is the procedure `upgrade`, with a release of a fixed name, so that
//! the same steps serve any pair of builds.

use harness_config::options::{OptionError, Values};
use harness_workloads::workload::membership;

use crate::builds::BuildPaths;

const UPGRADE_TO: &str = "upgrade-to";

/// Turns the procedure on. Call it once the workload is chosen, and before it is configured.
pub(super) fn set_release(values: &mut Values, workload: &str) -> Result<(), OptionError> {
    if values.get(BuildPaths::UPGRADE_FROM).is_none() {
        return Ok(());
    }
    let refused = |problem| Err(OptionError::new(BuildPaths::UPGRADE_FROM, problem));
    if workload != membership::DESCRIPTOR.name {
        return refused(
            "an upgrade needs the workload membership; use --data-workload for another beside it",
        );
    }
    values.set_default(UPGRADE_TO, BuildPaths::TESTED_RELEASE);
    let has_other_release = values.text(UPGRADE_TO) != Some(BuildPaths::TESTED_RELEASE);
    if has_other_release || values.get("upgrade-command").is_some() {
        return refused(
            "the new release is the build of --with-file or --source; leave out --upgrade-to and --upgrade-command",
        );
    }
    Ok(())
}

/// Whether the old builds are the new ones.
pub(super) fn is_to_same_build(values: &Values) -> bool {
    let old = values.text(BuildPaths::UPGRADE_FROM).map(BuildPaths::parse);
    old == Some(BuildPaths::beside_checkout(values))
}
