//! For faults on the file system of the data folder, which must be a small mount of its own.

use crate::fault::{NeededOption, script::ScriptEnv};

pub(crate) const MOUNT: &str = "mount";
/// The largest mount that is filled, in KiB: 4 GiB.
const MOUNT_MAX_KIB: u64 = 4 << 20;

/// The file that tests whether writes work, and how long they take.
pub(crate) const TRIAL: &str = ".harness-trial";
pub(crate) const OPTION: NeededOption = NeededOption {
    name: "data-size",
    example: "--data-size 64MiB",
};
/// How to get such a mount. One of the user's own would not survive the wipe before a run.
pub(crate) const REMEDY: &str = "give the run --data-size 64MiB";

pub(crate) fn check_own(env: &ScriptEnv) -> String {
    format!(
        "folder={folder}\n[ -d \"$folder\" ] || lacks 'there is no data folder' '{REMEDY}'\n\
         [ \"$(stat -c %m \"$folder\")\" = \"$folder\" ] || lacks 'the data folder is not a separate mount' '{REMEDY}'\n\
         kib=$(df -Pk \"$folder\" | awk 'NR == 2 {{ print $2 }}')\n\
         [ \"$kib\" -le {MOUNT_MAX_KIB} ] || lacks \"the data folder's mount has $kib KiB, more than {MOUNT_MAX_KIB}\" '{REMEDY}'\n",
        folder = env.folder()
    )
}
