//! For faults that use the agent's FUSE layer over the data folder (`lab/agent/src/layer`).
//!
//! The layer passes everything to the folder beneath; its program is in `FOLDER.layer`. If it dies,
//! its mount fails with ENOTCONN. A heal then mounts a new one: the folder beneath has all data, but
//! a process that had files open must be restarted.

use crate::fault::{NeededOption, script::ScriptEnv};

pub(crate) const LAYER: &str = "layer";
pub(crate) const NODE_NEEDS: &str =
    "a layer over the data folder (--data-layer), a kernel with FUSE";
pub const OPTION: NeededOption = NeededOption {
    name: "data-layer",
    example: "--data-layer",
};
/// How to get a layer.
const REMEDY: &str = "give the run --data-layer";

pub(crate) fn check(env: &ScriptEnv) -> String {
    format!(
        "folder={folder}\nif [ ! -x \"$folder.layer/agent\" ]; then\n\
         [ -e /dev/fuse ] || grep -qw fuse /proc/filesystems || lacks 'the kernel has no FUSE, which the data layer needs' 'use a kernel with FUSE (modprobe fuse)'\n\
         lacks 'there is no layer over the data folder' '{REMEDY}'\nfi\n\
         said=$(\"$folder.layer/agent\" layer-tell \"$folder\" look 2>&1) || lacks \"$said\" '{REMEDY}'\n",
        folder = env.folder()
    )
}

/// Sets `$folder` and saves it in the notes.
pub(crate) fn begin(env: &ScriptEnv) -> String {
    format!(
        "folder={}\n[ -x \"$folder.layer/agent\" ] || fail 'there is no layer over the data folder'\n\
         echo \"$folder\" >\"$notes/folder\" || exit 1\n",
        env.folder()
    )
}

/// Reads `$folder` from the notes and replaces a dead layer. Opens an `if`, which the caller closes;
/// its `else` runs if the layer was removed with the system.
pub(crate) const FIND: &str = "folder=\n[ -s \"$notes/folder\" ] && read -r folder <\"$notes/folder\"\n\
    tell() { \"$folder.layer/agent\" layer-tell \"$folder\" \"$@\"; }\n\
    if [ -n \"$folder\" ] && [ -x \"$folder.layer/agent\" ]; then\n\
    if ! tell look >/dev/null 2>&1; then\n\
    \"$folder.layer/agent\" layer-mount \"$folder\" || fail 'the layer had ended, and no other can be made'\n\
    echo 'the layer had ended: its mount is removed, and a new layer is over the folder beneath, which has all that was written'\nfi\n";
