//! Fills the file system of the data folder.

use harness_core::fault::error_messages;
use harness_lab::doctor::KernelFeature;

use super::shared::{
    met,
    mount::{MOUNT, OPTION, TRIAL, check_own},
};
use crate::fault::{
    AtFunction, Capability, Fault, FaultNeeds,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "fills the data folder, which must be a separate mount",
    evidence: "a test write failed with ENOSPC, and no space is free",
    heal: "removes the filler file and starts the process if it exited; confirmed when a write succeeds",
    needs: FaultNeeds {
        option: Some(OPTION),
        node: "a mount of at most 4 GiB on just the data folder (--data-size)",
        kernel: &[KernelFeature::LoopDevices],
        ..FaultNeeds::system(&[Capability::DataFolder, Capability::Start])
    },
    options: &[option(
        "keep",
        OptionType::Bytes,
        "0",
        "how many bytes are left free",
    )],
    exclusive: Some(MOUNT),
    at_function: AtFunction::WhileFrozen,
    ..Fault::of_scripts("disk-full", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(check_own, render);

/// The file that fills the disk; its name matches no data file.
const BALLOON: &str = ".harness-balloon";
/// The last bytes are written one by one until a write is refused.
const LAST_BYTES: u64 = 1 << 20;
/// Sets `$free` to the KiB that are free.
const FREE: &str = "free=$(df -Pk \"$folder\" | awk 'NR == 2 { print $4 }')\n";

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let folder = env.folder();
    let keep = options.number("keep");
    let fill =
        format!("dd if=/dev/zero of=\"$folder/{BALLOON}\" bs=4k conv=fsync,notrunc oflag=append");
    let inject = format!(
        "folder={folder}\n[ \"$(stat -c %m \"$folder\")\" = \"$folder\" ] || fail 'the data folder is not a separate mount'\n\
         echo \"$folder\" >\"$notes/folder\" || exit 1\n{FREE}\
         bytes=$((free * 1024 - ({keep} ? {keep} : {LAST_BYTES})))\n\
         [ $bytes -le 0 ] || fallocate -l $bytes \"$folder/{BALLOON}\"\n\
         if [ {keep} = 0 ]; then said=$({fill} 2>&1)\n\
         case \"$said\" in *'No space left on device'*) echo 'a write was refused (ENOSPC: No space left on device)' >\"$notes/said\" ;; *) fail \"it was not filled: $said\" ;; esac\n\
         else echo 'filled except for the space to keep' >\"$notes/said\"; fi\n\
         echo \"$(stat -c %s \"$folder/{BALLOON}\" 2>/dev/null || echo 0) bytes put into {BALLOON}\"\n"
    );
    // The proof is the refused write of the injection. The system may reuse space that it frees.
    let observe = format!(
        "folder={folder}\n{FREE}said=$(head -n 1 \"$notes/said\")\n\
         if [ -e \"$folder/{BALLOON}\" ] && [ $((free * 1024)) -le $(({keep} + {LAST_BYTES})) ]; then echo \"seen $said, $free KiB free\"\n\
         else echo \"unseen $free KiB free\"; fi\n"
    );
    let heal = format!(
        "folder=\n[ -s \"$notes/folder\" ] && read -r folder <\"$notes/folder\"\n\
         if [ -n \"$folder\" ] && [ -d \"$folder\" ]; then\n\
         rm -f \"$folder/{BALLOON}\" || fail 'the balloon cannot be removed'\n\
         dd if=/dev/zero of=\"$folder/{TRIAL}\" bs=4k count=1 conv=fsync 2>/dev/null; ok=$?\n\
         rm -f \"$folder/{TRIAL}\"\n[ $ok = 0 ] || fail 'a write is still refused'\n{FREE}\
         echo \"{BALLOON} is removed, a write succeeded, $free KiB free\"\n\
         else echo 'the data folder is gone, and the filler file with it'; fi\n"
    );
    let advice = "it may write into space that it had allocated: raise --rate, or keep the fault on for longer";
    Scripts {
        inject: met::note_log_ends() + &inject,
        observe,
        heal: heal + &met::report_from_logs("ENOSPC", error_messages(FAULT.name), advice),
    }
}
