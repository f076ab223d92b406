//! Freezes and thaws the file system of the data folder in turn.
//!
//! A process that writes to a frozen file system cannot even be killed. So the loop runs on the node,
//! writes nothing there, thaws on TERM, INT and HUP, and ends by itself.

use harness_lab::doctor::KernelFeature;

use super::shared::{
    met,
    mount::{MOUNT, OPTION, REMEDY, TRIAL, check_own},
};
use crate::fault::{
    AtFunction, Capability, Fault, FaultNeeds,
    options::{FaultOptions, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts, seconds},
};

pub static FAULT: Fault = Fault {
    summary: "repeatedly freezes the file system of the data folder, which must be a separate mount, so that writes stall",
    evidence: "a test write took at least a quarter of the stall time",
    heal: "stops the freezing and thaws the file system; confirmed when a write succeeds",
    needs: FaultNeeds {
        option: Some(OPTION),
        node: "a mount of at most 4 GiB on just the data folder (--data-size), fsfreeze",
        kernel: &[KernelFeature::LoopDevices],
        ..FaultNeeds::system(&[Capability::DataFolder])
    },
    options: &[
        option(
            "stall",
            OptionType::Time,
            "400ms",
            "duration of each freeze",
        ),
        option(
            "every",
            OptionType::Time,
            "1s",
            "time from one freeze to the next",
        ),
    ],
    exclusive: Some(MOUNT),
    at_function: AtFunction::WhileFrozen,
    ..Fault::of_scripts("slow-io", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted {
    check,
    render,
    recheck: Some(recheck),
};

/// The loop ends by itself after this many seconds.
const SLOW_MAX_S: u32 = 1_800;

/// Notes a process that waits for the frozen folder `$1`. Our test writes are made by `dd` and `rm`.
const FIND_WAITING: &str = r#"[ -s "$2/waited" ] || for status in $(grep -ls '^State:.D' /proc/[0-9]*/task/*/status); do
task=${status%/status}
case "$(readlink $task/exe)" in ''|*/dd|*/rm) continue ;; esac
grep -qs percpu_rwsem $task/wchan || [ -n "$(find $task/fd -lname "$1/*")" ] || continue
echo "${task##*/}" >"$2/waited"; break
done
"#;

fn check(env: &ScriptEnv) -> String {
    format!(
        "command -v fsfreeze >/dev/null && command -v setsid >/dev/null || lacks 'the node has no fsfreeze' 'install util-linux'\n{}\
         type=$(stat -f -c %T \"$folder\")\n\
         case \"$type\" in ext*|xfs|btrfs|f2fs) ;; *) lacks \"a file system of type $type cannot be frozen\" '{REMEDY}' ;; esac\n",
        check_own(env)
    )
}

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let folder = env.folder();
    let stall = options.number("stall");
    let pause = (options.number("every") - stall).max(1);
    let inject = format!(
        "folder={folder}\n[ \"$(stat -c %m \"$folder\")\" = \"$folder\" ] || fail 'the data folder is not a separate mount'\n\
         echo \"$folder\" >\"$notes/folder\" && : >\"$notes/on\" || exit 1\n\
         cat >\"$notes/freeze\" <<'END'\n\
         echo $$ >\"$2/pid\"\n\
         trap 'fsfreeze -u \"$1\" 2>/dev/null; exit 0' TERM INT HUP\n\
         end=$(($(cut -d. -f1 /proc/uptime) + {SLOW_MAX_S}))\n\
         while [ -e \"$2/on\" ] && [ \"$(cut -d. -f1 /proc/uptime)\" -lt $end ]; do\n\
         fsfreeze -f \"$1\" || break\n\
         sleep {stall} & wait $!\n\
         {FIND_WAITING}fsfreeze -u \"$1\"\n\
         sleep {pause} & wait $!\n\
         done\n\
         fsfreeze -u \"$1\" 2>/dev/null\n\
         rm -f \"$2/pid\"\nEND\n\
         setsid sh \"$notes/freeze\" \"$folder\" \"$notes\" </dev/null >/dev/null 2>&1 &\n\
         n=0\nuntil [ -s \"$notes/pid\" ]; do n=$((n+1)); [ $n -le 100 ] || fail 'the freezing process did not start'; sleep 0.05; done\n\
         echo \"the data folder's file system is frozen for {stall} s, then not for {pause} s, again and again\"\n",
        stall = seconds(stall),
        pause = seconds(pause),
    );
    let observe = format!(
        "folder={folder}\nbefore=$(date +%s%N)\n\
         dd if=/dev/zero of=\"$folder/{TRIAL}\" bs=4k count=1 conv=fsync 2>/dev/null || {{ echo 'unseen a write failed'; exit 0; }}\n\
         ms=$((($(date +%s%N) - before) / 1000000))\nrm -f \"$folder/{TRIAL}\"\n\
         if [ $ms -ge {} ]; then echo \"seen a write took $ms ms\"; else echo \"unseen a write took $ms ms\"; fi\n",
        (stall / 4).max(1)
    );
    let heal = format!(
        "folder= pid=\n[ -s \"$notes/folder\" ] && read -r folder <\"$notes/folder\"\nrm -f \"$notes/on\"\n\
         [ -s \"$notes/pid\" ] && read -r pid <\"$notes/pid\"\n\
         if [ -n \"$pid\" ]; then\n\
         n=0\nwhile grep -q \"$notes/freeze\" \"/proc/$pid/cmdline\" 2>/dev/null; do\n\
         [ $n = 0 ] && kill -TERM \"$pid\" 2>/dev/null\n\
         n=$((n+1)); [ $n -le 1400 ] || fail \"process $pid goes on freezing\"; sleep 0.05; done\nfi\n\
         if [ -n \"$folder\" ] && [ -d \"$folder\" ]; then\n\
         fsfreeze -u \"$folder\" 2>/dev/null\n\
         timeout 5 dd if=/dev/zero of=\"$folder/{TRIAL}\" bs=4k count=1 conv=fsync 2>/dev/null || fail 'a write hangs'\n\
         rm -f \"$folder/{TRIAL}\"\necho 'the file system is thawed, and a write succeeded'\n\
         else echo 'the data folder is gone'; fi\n"
    );
    let met = met::report(
        "[ -s \"$notes/waited\" ]",
        "thread $(cat \"$notes/waited\") waited for the disk",
        "no write of the system waited; raise --rate or stall, or choose a node that stores data",
    );
    Scripts {
        inject,
        observe,
        heal: heal + &met,
    }
}

/// Checks that the freeze loop still runs, since it exits after [`SLOW_MAX_S`].
fn recheck(_observe: &str) -> String {
    "pid=\n[ -s \"$notes/pid\" ] && read -r pid <\"$notes/pid\"\n\
     if [ -n \"$pid\" ] && grep -q \"$notes/freeze\" \"/proc/$pid/cmdline\" 2>/dev/null; then echo \"seen process $pid freezes it\"\n\
     else echo 'unseen no process freezes the file system any more'; fi\n"
        .to_owned()
}
