//! Lowers the limit of open files of the running process. A process started later has no such limit.

use harness_core::fault::error_messages;

use super::shared::met;
use crate::fault::{
    Capability, Fault, FaultNeeds,
    options::{FaultOptions, ONE_PROCESS, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts, process, read_notes},
};

pub static FAULT: Fault = Fault {
    summary: "lowers the process's limit of open files to its lowest unused file descriptor",
    evidence: "all file descriptors below the limit are in use, so the next open fails with EMFILE",
    heal: "restores the limit; confirmed when it reads back, or the process is gone",
    needs: FaultNeeds {
        node: "prlimit",
        ..FaultNeeds::system(&[Capability::Program])
    },
    options: &[
        option(
            "spare",
            OptionType::Count,
            "0",
            "how many more files the process may open",
        ),
        ONE_PROCESS,
    ],
    exclusive: Some("file descriptors"),
    ..Fault::of_scripts("fds", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(check, render);

/// Prints the lowest unused file descriptor. With that as the limit, the next open fails.
const LOWEST_FREE: &str = "free() { n=0; while [ -e \"/proc/$1/fd/$n\" ] || [ -L \"/proc/$1/fd/$n\" ]; do n=$((n+1)); done; echo $n; }\n";
/// Reads and sets the limits of a process's open files, soft then hard. Without `CAP_SYS_RESOURCE` only its own user may set them.
const LIMITS: &str = r#"limits() { awk '/^Max open files/ { print $4, $5 }' "/proc/$1/limits"; }
limit() {
  set -- prlimit --pid $pid --nofile=$1
  "$@" 2>/dev/null || setpriv $(stat -c '--reuid %u --regid %g' /proc/$pid) --clear-groups "$@"
}
"#;

fn check(_env: &ScriptEnv) -> String {
    "command -v prlimit >/dev/null || lacks 'the node has no prlimit' 'install util-linux'\n"
        .to_owned()
}

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let spare = options.number("spare");
    let advice = "it must open a file or a connection meanwhile: raise --rate, keep the fault on for longer, or restart another node";
    Scripts {
        inject: met::note_log_ends()
            + &format!(
                "{}{LOWEST_FREE}{LIMITS}old=$(limits $pid)\nset -- $old\n\
             to=$(( $(free $pid) + {spare} ))\n[ \"$1\" = unlimited ] || [ \"$to\" -le \"$1\" ] || to=$1\n\
             echo \"$pid $start $1 $2 $to\" >\"$notes/process\" || exit 1\n\
             limit $to:$2 || exit 1\n\
             echo \"process $pid may have files open up to number $to, before up to $1\"\n",
                process(env)
            ),
        // If the process has closed files since, the limit is lowered further.
        observe: format!(
            "{}{LOWEST_FREE}{LIMITS}[ -n \"$there\" ] || {{ echo 'unseen its process has ended'; exit 0; }}\n\
             set -- $(limits $pid)\n\
             [ \"$1\" = \"$to\" ] || {{ echo \"unseen the limit is $1\"; exit 0; }}\n\
             n=$(free $pid)\n\
             if [ $n -ge $to ]; then echo \"seen all $to numbers that process $pid may use are in use: the next open fails (EMFILE)\"; exit 0; fi\n\
             echo \"unseen process $pid may still open files: $n is free below $to\"\n\
             n=$((n + {spare})); [ $n -lt $to ] || exit 0\n\
             echo \"$pid $start $soft $hard $n\" >\"$notes/process\" && limit $n:$hard\n",
            read_notes("soft hard to")
        ),
        heal: format!(
            "{}{LIMITS}if [ -n \"$there\" ]; then\n\
             limit $soft:$hard || [ -z \"$(begun $pid)\" ] || fail 'prlimit refused'\n\
             set -- $(limits $pid)\n\
             [ -z \"$1\" ] || [ \"$1\" = \"$soft\" ] || fail \"the limit is still $1\"\n\
             echo \"process $pid may have files open up to number $soft again\"\n\
             else echo \"process ${{pid:-that was to be limited}} is gone, and its limit with it\"; fi\n",
            read_notes("soft hard to")
        ) + &met::report_from_logs("EMFILE", error_messages(FAULT.name), advice),
    }
}
