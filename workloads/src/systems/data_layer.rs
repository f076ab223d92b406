//! A FUSE layer over a data folder, which can fail reads and writes and drop unsynced data.
//!
//! Contract:
//! - if the program `data.layer/agent` exists, every start of the system first mounts the layer on `data`,
//!   replacing a dead one, so a restarted node never runs on the underlying folder;
//! - that program is a separate copy of the agent, so it survives a reboot and the agent's removal.

use std::{path::PathBuf, time::Duration};

use harness_capabilities::CapabilityError;
use harness_lab::shell::quote;
use harness_lab::{Node, agent_image};

use super::{scripts::MOUNT_LAYER, supervised::script};

const MAKE_TIMEOUT: Duration = Duration::from_secs(30);

/// A script that unmounts the layer, even a dead one, before the folder is removed. Its process then exits.
pub(super) fn unmount(base: &str) -> String {
    format!(
        "base={base}\nwhile grep -q \" $base/data fuse.harness-layer \" /proc/mounts; do\n\
         PATH=\"$PATH:/usr/sbin:/sbin\"; umount \"$base/data\" 2>/dev/null || umount -l \"$base/data\" || break; done",
        base = quote(base)
    )
}

/// Installs and mounts the layer. The system must be stopped.
pub(super) async fn install(node: &Node, base: &str) -> Result<(), CapabilityError> {
    let program = PathBuf::from(format!("{base}/data.layer/agent"));
    node.transport
        .write_file(&program, 0o700, agent_image())
        .await?;
    let what = "make a layer over the data folder (FUSE)";
    let make = format!(
        "base={base}\n{MOUNT_LAYER}mkdir -p \"$base/data\" && chmod 700 \"$base/data.layer\" && mount_layer",
        base = quote(base)
    );
    script(node, what, make, MAKE_TIMEOUT).await.map(drop)
}
