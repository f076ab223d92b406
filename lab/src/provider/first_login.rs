//! The first login on an existing machine. Its speed is not known yet, so this one has a long limit, and the time
//! that it takes scales the limits of the next steps.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use super::{LabError, LabProgress, NodeRecord, ProgressFn, blocking, join_all};
use crate::{patience, remedy, shell::quote, ssh::plain::PlainSession};

/// As long as sshd waits for a login by default.
const LIMIT: Duration = Duration::from_secs(120);
/// A login and one command, on the slowest machine for which the unscaled limits hold.
const USUAL: Duration = Duration::from_secs(2);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// `inventory` is the path of lab.yaml, for messages.
pub(crate) async fn measure_all(
    nodes: &[NodeRecord],
    inventory: Option<&Path>,
    progress: &ProgressFn,
) -> Result<(), LabError> {
    let logins = nodes
        .iter()
        .map(|node| measure(node.clone(), progress.clone()))
        .collect();
    let Err(error) = join_all(logins).await else {
        return Ok(());
    };
    let (detail, None) = remedy::split(&error) else {
        return Err(error);
    };
    let inventory = quote(&inventory.unwrap_or(Path::new("lab.yaml")).to_string_lossy());
    Err(LabError::Unreachable { detail, inventory })
}

async fn measure(node: NodeRecord, progress: ProgressFn) -> Result<(), LabError> {
    let (began, target) = (Instant::now(), node.access.target(node.name.as_str()));
    let deadline = began + LIMIT * patience::scale();
    let mut login = std::pin::pin!(blocking(move || {
        Ok(PlainSession::open(&target, deadline)?.run("true", false, deadline)?)
    }));
    let answered = loop {
        if let Ok(answered) = tokio::time::timeout(PROGRESS_INTERVAL, &mut login).await {
            break answered;
        }
        progress(&LabProgress::Node {
            node: node.name.clone(),
            step: "is slow to answer; waiting",
        });
    };
    let times = began.elapsed().as_secs() / USUAL.as_secs();
    match answered {
        Ok(_) => patience::note_slowness(u32::try_from(times).unwrap_or(u32::MAX)),
        Err(error) if times > 0 => return Err(error),
        // The provider's checks try again, and report errors in the order of the nodes.
        Err(_) => {}
    }
    Ok(())
}
