//! What a run leaves on a node outside the system's folder: detached processes, mounts, cgroups, links, addresses,
//! routes, nftables tables, settings of the network, and files under `/run` and `/dev/shm`.
//!
//! Contract:
//! - a node that the harness made is noted before a run, and taken back to those notes at the run's end. If the run
//!   did not end, or left its system running, the next run does that first;
//! - what a user prepares between two runs therefore stays;
//! - on a user's own machine, other programs make such things too. There, only the script that a system left in
//!   its folder runs, which removes what the system can show to be its own.

use std::time::Duration;

use harness_capabilities::CapabilityError;
use harness_lab::{Node, marker, provider::ssh::end_leftovers, shell::quote};

use super::supervised::{kill_other_systems, read_if_exists, script};

const SCRIPT: &str = include_str!("leftovers.sh");
const NOTES: &str = "/srv/harness/before-run";
/// Nothing touches the container of a pool between two runs, so notes that are still true after one run serve the next.
const SPARE_NOTES: &str = "/srv/harness/after-run";
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether the harness made the node; `None` if it has no marker, as a simulated node.
async fn is_made_by_harness(node: &Node) -> Option<bool> {
    let marker = marker::read(node.transport.as_ref()).await.ok()??;
    Some(marker.provider.traits().makes_nodes)
}

fn command(action: &str, node: &Node) -> String {
    let (script, address) = (quote(SCRIPT), node.address);
    let spare = if node.transport.is_pooled_container() {
        SPARE_NOTES
    } else {
        ""
    };
    format!("sh -c {script} leftovers {action} {NOTES} {address} {spare}")
}

/// Removes what an earlier run left, and notes what the node has then. Call it before the system is wiped.
pub async fn begin_run(node: &Node) -> Result<(), CapabilityError> {
    let Some(is_made) = is_made_by_harness(node).await else {
        return Ok(());
    };
    // A user's machine has no notes that would show whether the last run ended.
    if !is_made || read_if_exists(node, NOTES.as_ref()).await?.is_some() {
        kill_other_systems(node).await?;
        end_run(node).await?;
    }
    keep(node).await
}

/// Notes what the node has now, which then stays. A saved cluster may need what its forming made.
pub async fn keep(node: &Node) -> Result<(), CapabilityError> {
    if is_made_by_harness(node).await == Some(true) {
        let what = "note what it has before the run";
        script(node, what, command("note", node), SCRIPT_TIMEOUT).await?;
    }
    Ok(())
}

/// Removes what the run left. The system must be dead, and every fault healed.
pub async fn end_run(node: &Node) -> Result<(), CapabilityError> {
    let text = match is_made_by_harness(node).await {
        Some(true) => format!("{}\n{}", end_leftovers(), command("restore", node)),
        Some(false) => end_leftovers(),
        None => return Ok(()),
    };
    let what = "remove what a run left outside the system's folder";
    let left = script(node, what, text, SCRIPT_TIMEOUT).await?;
    // Some links cannot be deleted, such as those that a module of the kernel adds to every container.
    for thing in left.lines() {
        tracing::warn!("{}: {thing:?} is new, and cannot be removed", node.name);
    }
    Ok(())
}
