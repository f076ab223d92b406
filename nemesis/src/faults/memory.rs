//! Limits the memory of the system's process; the kernel may kill it.

use super::shared::cgroup::{self, CgroupLimit, Controller};
use crate::fault::{
    Capability, ExitAfterFault, Fault, FaultNeeds,
    options::{FaultOptions, ONE_PROCESS, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "limits the process's memory, using a cgroup; only new allocations count, including page cache, and the kernel may kill the process",
    evidence: "how often the limit was hit",
    heal: "removes the cgroup and starts the process if it was killed; confirmed when the cgroup is gone",
    needs: FaultNeeds {
        node: "a writable cgroup (v1 or v2) with the memory controller",
        ..FaultNeeds::system(&[Capability::Program, Capability::Start])
    },
    options: &[
        option(
            "limit",
            OptionType::Bytes,
            "1MiB",
            "how much more memory the process may allocate; the default is lowered until the process meets it",
        ),
        ONE_PROCESS,
    ],
    exclusive: Some("memory cgroup"),
    explains_exit: ExitAfterFault::killed_before_healed,
    ..Fault::of_scripts("memory", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(|_| cgroup::check(&CONTROLLER), render);

const CONTROLLER: Controller = Controller {
    name: "memory",
    v1: "memory.limit_in_bytes",
    v2: "memory.max",
};

/// Halves the limit. Pages from before the fault stay charged to the old group, so an idle process has almost none here.
///
/// Version 1 refuses a limit below what it cannot reclaim, where version 2 kills the process. So with version 2 the new
/// limit is first tried as `memory.high`, which reclaims in the same way and never kills.
const TIGHTEN: &str = r#"if [ $v = 1 ]; then file=memory.limit_in_bytes; else file=memory.max; fi
half=$(($(cat "$ours/$file") / 2))
if [ $v = 2 ]; then
  echo $half >"$ours/memory.high" || exit 1
  used=$(cat "$ours/memory.current")
  echo max >"$ours/memory.high" || exit 1
  [ "$used" -le $half ] || exit 0
fi
if { echo $half >"$ours/$file"; } 2>/dev/null; then echo ", lowered to $half bytes," >"$notes/lowered"; fi
"#;

fn render(options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
    let Controller { v1, v2, .. } = CONTROLLER;
    let limit = options.number("limit");
    // Another fault may have made the group, and then it has pages already.
    let write = format!(
        "if [ $v = 1 ]; then file={v1} usage=memory.usage_in_bytes; else file={v2} usage=memory.current; fi\n\
         used=$(cat \"$ours/$usage\" 2>/dev/null)\n\
         echo $((${{used:-0}} + {limit})) >\"$ours/$file\" || exit 1\n"
    );
    let count = "if [ $v = 1 ]; then cat \"$ours/memory.failcnt\"; else awk '$1 == \"max\" || $1 == \"oom\" { n += $2 } END { print n + 0 }' \"$ours/memory.events\"; fi";
    let seen = "if [ $v = 1 ]; then events=memory.oom_control; else events=memory.events; fi\n\
         oom=$(awk '$1 == \"oom_kill\" { print $2 }' \"$ours/$events\")\n\
         [ $hits -gt 0 ] && { echo \"seen the limit$lowered was met $hits times, ${oom:-0} processes killed for it\"; exit 0; }\n\
         echo 'unseen the limit was not met'\n";
    let limit = CgroupLimit {
        write,
        count,
        seen,
        tighten: (!options.given.contains_key("limit")).then(|| TIGHTEN.to_owned()),
        description: format!("{limit} bytes"),
    };
    cgroup::render(&CONTROLLER, &limit, fault, env)
}
