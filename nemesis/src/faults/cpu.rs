//! Limits the CPU time of the system's process.

use super::shared::cgroup::{self, CgroupLimit, Controller};
use crate::fault::{
    Capability, Fault, FaultNeeds,
    options::{FaultOptions, ONE_PROCESS, OptionType, option},
    script::{ScriptEnv, Scripted, Scripts},
};

pub static FAULT: Fault = Fault {
    summary: "limits the process to a share of one CPU, using a cgroup",
    evidence: "how often the process was throttled",
    heal: "removes the cgroup; confirmed when it is gone",
    needs: FaultNeeds {
        node: "a writable cgroup (v1 or v2) with the cpu controller",
        ..FaultNeeds::system(&[Capability::Program])
    },
    options: &[
        option(
            "share",
            OptionType::Share,
            "5%",
            "share of one CPU; the default is lowered until the process is throttled",
        ),
        ONE_PROCESS,
    ],
    exclusive: Some("cpu cgroup"),
    ..Fault::of_scripts("cpu", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted::new(|_| cgroup::check(&CONTROLLER), render);

/// The period of the CPU quota.
const PERIOD_US: i64 = 100_000;
/// The smallest quota that the kernel accepts.
const QUOTA_MIN_US: i64 = 1_000;
/// The longest period that the kernel accepts.
const PERIOD_MAX_US: i64 = 1_000_000;

const CONTROLLER: Controller = Controller {
    name: "cpu",
    v1: "cpu.cfs_quota_us",
    v2: "cpu.max",
};

fn render(options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
    let Controller { v1, v2, .. } = CONTROLLER;
    let share = options.number("share");
    let limit = (share * PERIOD_US / 100).max(QUOTA_MIN_US);
    let write = format!(
        "if [ $v = 1 ]; then echo {PERIOD_US} >\"$ours/cpu.cfs_period_us\" && echo {limit} >\"$ours/{v1}\"; else echo '{limit} {PERIOD_US}' >\"$ours/{v2}\"; fi || exit 1\n"
    );
    let count = "awk '$1 == \"nr_throttled\" { print $2 }' \"$ours/cpu.stat\"";
    let seen = "ms=$(awk '$1 == \"throttled_time\" { printf \"%d\", $2 / 1000000 } $1 == \"throttled_usec\" { printf \"%d\", $2 / 1000 }' \"$ours/cpu.stat\")\n\
         [ $hits -gt 0 ] && { echo \"seen throttled $hits times, $ms ms in all$lowered\"; exit 0; }\n\
         echo 'unseen it was not throttled'\n";
    // Each write refills the quota, so the lowest limit is written only once.
    let tighten = format!(
        "if [ $v = 1 ]; then quota=$(cat \"$ours/{v1}\") period=$(cat \"$ours/cpu.cfs_period_us\"); else read -r quota period <\"$ours/{v2}\"; fi\n\
         [ $period -lt {PERIOD_MAX_US} ] || exit 0\n\
         if [ $quota -gt {QUOTA_MIN_US} ]; then quota=$((quota / 2 > {QUOTA_MIN_US} ? quota / 2 : {QUOTA_MIN_US}))\n\
         else period=$((period * 2 < {PERIOD_MAX_US} ? period * 2 : {PERIOD_MAX_US})); fi\n\
         if [ $v = 1 ]; then echo $period >\"$ours/cpu.cfs_period_us\" && echo $quota >\"$ours/{v1}\"; else echo \"$quota $period\" >\"$ours/{v2}\"; fi || exit 1\n\
         echo \", at a limit lowered to $quota us in $period\" >\"$notes/lowered\"\n"
    );
    let limit = CgroupLimit {
        write,
        count,
        seen,
        tighten: (!options.given.contains_key("share")).then_some(tighten),
        description: format!("{share} % of a CPU"),
    };
    cgroup::render(&CONTROLLER, &limit, fault, env)
}
