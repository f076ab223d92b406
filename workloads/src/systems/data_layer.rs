//! A FUSE layer over a data folder, which can fail reads and writes and drop unsynced data.
//!
//! Contract:
//! - if the program `data.layer/agent` exists, every start of the system first mounts the layer on `data`,
//!   replacing a dead one, so a restarted node never runs on the underlying folder;
//! - that program is a separate copy of the agent, so it survives a reboot and the agent's removal.

use std::time::Duration;

use harness_capabilities::CapabilityError;
use harness_lab::{Node, shell::quote};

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

/// Installs and mounts the layer. The system must be stopped. The script's parent is the agent, which it copies.
pub(super) async fn install(node: &Node, base: &str) -> Result<(), CapabilityError> {
    let what = "make a layer over the data folder (FUSE)";
    let make = format!(
        "base={base}\n{MOUNT_LAYER}mkdir -p \"$base/data\" \"$base/data.layer\" && chmod 700 \"$base/data.layer\" \
         && install -m 700 \"/proc/$PPID/exe\" \"$base/data.layer/agent\" && mount_layer",
        base = quote(base)
    );
    script(node, what, make, MAKE_TIMEOUT).await.map(drop)
}
