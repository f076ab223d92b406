//! For faults that move the running process into a cgroup. A process started later is not in it.

use crate::fault::script::{ScriptEnv, Scripts, noted, process};

pub(crate) struct Controller {
    pub name: &'static str,
    /// The file with the limit in cgroup v1.
    pub v1: &'static str,
    /// The file with the limit in cgroup v2.
    pub v2: &'static str,
}

/// Script fragments, in which `$ours` is the new group and `$v` the version of cgroups.
pub(crate) struct CgroupLimit {
    /// Sets the limit.
    pub write: String,
    /// Prints `seen …` once the process has hit the limit, else `unseen …`.
    pub seen: &'static str,
    /// For evidence.
    pub description: String,
}

/// Sets `$v` to the cgroup version, and `$group` to the cgroup of process `$1` for this controller.
fn find_group(name: &str) -> String {
    format!(
        r#"group_of() {{
  at=$(awk -F: -v c={name} '{{ n = split($2, names, ","); for (i = 1; i <= n; i++) if (names[i] == c) {{ sub(/^[^:]*:[^:]*:/, ""); print; exit }} }}' "/proc/$1/cgroup")
  if [ -n "$at" ]; then
    v=1
    mount=$(awk -v c={name} '$3 == "cgroup" {{ n = split($4, names, ","); for (i = 1; i <= n; i++) if (names[i] == c) {{ print $2; exit }} }}' /proc/mounts)
  else
    v=2
    at=$(sed -n 's/^0:://p' "/proc/$1/cgroup")
    mount=$(awk '$3 == "cgroup2" {{ print $2; exit }}' /proc/mounts)
  fi
  group=$mount${{at%/}}
}}
"#
    )
}

pub(crate) fn check(controller: &Controller) -> String {
    let Controller { name, v1, v2 } = controller;
    format!(
        "{}group_of self\n\
         [ -n \"$mount\" ] && [ -d \"$group\" ] || lacks 'the node does not see its control group of {name}' 'mount cgroup in the node, writable'\n\
         trial=\"$group/harness-trial-$$\"\n\
         said=$(mkdir \"$trial\" 2>&1) || lacks \"the node may not create a control group ($said)\" 'mount cgroup in the node, writable'\n\
         [ -e \"$trial/{v1}\" ] || [ -e \"$trial/{v2}\" ]; there=$?\nrmdir \"$trial\"\n\
         [ $there = 0 ] || lacks \"a control group below ${{at:-/}} gets no {name} controller\" 'run the system in a control group whose children get it (cgroup.subtree_control), or with cgroup v1'\n",
        find_group(name)
    )
}

pub(crate) fn render(
    controller: &Controller,
    limit: &CgroupLimit,
    fault: u32,
    env: &ScriptEnv,
) -> Scripts {
    let CgroupLimit {
        write,
        seen,
        description,
    } = limit;
    let inject = format!(
        "{process}{find}group_of $pid\n[ -d \"$group\" ] || fail 'the group of the process is not seen here'\n\
         ours=\"$group/harness-{fault}\"\n\
         echo \"$pid $start $v $group $ours\" >\"$notes/process\" || exit 1\n\
         mkdir \"$ours\" || exit 1\n{write}\
         echo $pid >\"$ours/cgroup.procs\" || exit 1\n\
         echo \"process $pid is in a control group of {description}\"\n",
        process = process(env),
        find = find_group(controller.name),
    );
    let observe = format!(
        "{}[ -d \"$ours\" ] || fail 'there is no control group'\n{seen}",
        noted("v group ours")
    );
    // An OOM-killed process may linger briefly as a zombie.
    let heal = format!(
        "{}if [ -n \"$ours\" ] && [ -d \"$ours\" ]; then\n\
         n=0\nwhile ! rmdir \"$ours\" 2>/dev/null; do\n\
         n=$((n+1)); [ $n -le 100 ] || fail \"$ours does not go away\"\n\
         while read -r one; do echo \"$one\" >\"$group/cgroup.procs\" 2>/dev/null; done <\"$ours/cgroup.procs\"\n\
         sleep 0.05\ndone\n\
         echo 'its control group is gone'\nelse echo 'it has no control group'; fi\n",
        noted("v group ours")
    );
    Scripts {
        inject,
        observe,
        heal,
    }
}
