//! A size-limited data folder: a loop-mounted file system that can be filled or frozen.
//!
//! Contract:
//! - if `data.img` exists, every start of the program first mounts it on `data`, so a restarted node never
//!   runs on the empty mount point;
//! - the log, pid file and exit records are outside the mount, so they can be written while it is full.

use std::time::Duration;

use harness_capabilities::CapabilityError;
use harness_lab::Node;
use harness_lab::shell::quote;

use super::{scripts::MOUNT_DATA, supervised::script};

/// dqlite preallocates several segments of 8 MiB.
pub const SIZE_MIN_BYTES: u64 = 32 << 20;
pub const SIZE_MAX_BYTES: u64 = 4 << 30;

/// A size such as `64MiB` within those limits, in bytes.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let bytes = harness_core::length::parse_bytes(text);
    bytes
        .filter(|bytes| (SIZE_MIN_BYTES..=SIZE_MAX_BYTES).contains(bytes))
        .ok_or_else(|| {
            let (min, max) = (SIZE_MIN_BYTES >> 20, SIZE_MAX_BYTES >> 30);
            format!("{text:?} is not a size between {min} MiB and {max} GiB; write it as in 64MiB")
        })
}

const NO_MKFS: &str = "it has no mkfs.ext4; on a machine of yours, apt-get install e2fsprogs; \
    an image from an earlier version of the harness is built again after harness lab down and harness lab image remove NAME";
const MAKE_TIMEOUT: Duration = Duration::from_secs(60);

/// A script that creates and mounts the file system. The program must be stopped and the folder empty.
fn make(base: &str, size_bytes: u64) -> String {
    format!(
        "base={base}\n{MOUNT_DATA}PATH=\"$PATH:/usr/sbin:/sbin\"\n\
         command -v mkfs.ext4 >/dev/null || {{ echo '{NO_MKFS}' >&2; exit 1; }}\n\
         mkdir -p \"$base/data\" && truncate -s {size_bytes} \"$base/data.img\" \
         && mkfs.ext4 -q -F -m 0 \"$base/data.img\" && mount_data\n",
        base = quote(base)
    )
}

/// A script that unmounts the file system, if mounted, before the folder is removed.
pub fn unmount(base: &str) -> String {
    format!(
        "base={base}\nif [ -d \"$base/data\" ] && [ \"$(stat -c %m \"$base/data\")\" = \"$base/data\" ]; then\n\
         PATH=\"$PATH:/usr/sbin:/sbin\"; fsfreeze -u \"$base/data\" 2>/dev/null; umount \"$base/data\" || umount -l \"$base/data\"; fi",
        base = quote(base)
    )
}

/// Creates a data folder of that size. The program must be stopped and the node must have no data.
pub(super) async fn limit(node: &Node, base: &str, size_bytes: u64) -> Result<(), CapabilityError> {
    let what = format!("make a data folder of {size_bytes} bytes (mkfs.ext4 on a loop device)");
    script(node, &what, make(base, size_bytes), MAKE_TIMEOUT)
        .await
        .map(drop)
}
