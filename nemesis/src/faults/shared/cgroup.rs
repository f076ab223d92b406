//! For faults that move the running process into a cgroup. A process started later is not in it.
//!
//! With cgroup v1 each controller has its own hierarchy, and a fault creates a group below the process's.
//!
//! With cgroup v2 a process is in one group for all controllers, and a group that has processes cannot give
//! controllers to its children; only the machine's root group can. So while a fault lasts, the process's group
//! looks like this, and the last fault that heals restores it:
//!
//! ```text
//! GROUP/                    no processes; the controller is enabled here and in its ancestors
//! GROUP/harness-others      the processes that were in GROUP
//! GROUP/harness-limited     the system's process, with the limits of all active faults
//! ```
//!
//! Under systemd, GROUP is the root instead, and the heal moves the process back to its unit. That unit is often
//! the SSH server, which systemd would stop after an OOM kill in its group, and could not start in a divided one.
//!
//! The system may make groups of its own meanwhile, as LXD does for a container. The heal leaves those alone. So a group
//! of ours stays, without a limit, if it has such a child, or if GROUP now gives a controller to one.
//!
//! Source: the kernel's "Control Group v2", sections "Top-down Constraint" and "No Internal Process Constraint".

use crate::fault::script::{ScriptEnv, Scripts, process, read_notes};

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
    /// Prints how often the group has met the limit.
    pub count: &'static str,
    /// Prints `seen …` and exits if the process has met the limit `$hits` times, else prints `unseen …`.
    /// `$lowered` describes the limit if it was lowered.
    pub seen: &'static str,
    /// Lowers the limit by one step. Only a default is lowered, so that even an idle process meets it.
    pub tighten: Option<String>,
    /// For evidence.
    pub description: String,
}

/// How often the effect is looked for before a default limit is lowered.
const POLLS_AT_DEFAULT: u32 = 8;

/// Defines `move FROM TO`, which moves all processes of a group, also those that are forked meanwhile.
const MOVE: &str = r#"move() {
  n=0
  while members=$(cat "$1/cgroup.procs") && [ -n "$members" ]; do
    n=$((n+1)); [ $n -le 100 ] || fail "the processes of $1 cannot be moved to $2"
    for one in $members; do { echo "$one" >"$2/cgroup.procs"; } 2>/dev/null; done
    [ $n -lt 3 ] || sleep 0.05
  done
}
"#;

/// Defines `dissolve FROM TO`, which then removes the group, or sets `$kept` if the group has children. An OOM-killed
/// process may linger briefly.
const DISSOLVE: &str = r#"dissolve() {
  tries=0
  while [ -d "$1" ] && ! rmdir "$1" 2>/dev/null; do
    tries=$((tries+1)); [ $tries -le 100 ] || fail "$1 does not go away"
    move "$1" "$2"
    for child in "$1"/*/; do [ ! -d "$child" ] || { kept=yes; return; }; done
    [ $tries -lt 2 ] || sleep 0.05
  done
}
"#;

/// The faults of a node share a group, so their scripts take turns.
const LOCK: &str =
    "exec 9<\"$notes/..\" && flock -w 20 9 || fail 'another fault holds the control groups'\n";

/// Sets `$v` to the cgroup version, and `$group` to the cgroup of process `$1` for this controller. Under
/// systemd with version 2, `$group` is the root, and `$unit` is the group of the process.
fn find_group(name: &str) -> String {
    format!(
        r#"group_of() {{
  unit=
  at=$(awk -F: -v c={name} '{{ n = split($2, names, ","); for (i = 1; i <= n; i++) if (names[i] == c) {{ sub(/^[^:]*:[^:]*:/, ""); print; exit }} }}' "/proc/$1/cgroup")
  if [ -n "$at" ]; then
    v=1
    mount=$(awk -v c={name} '$3 == "cgroup" {{ n = split($4, names, ","); for (i = 1; i <= n; i++) if (names[i] == c) {{ print $2; exit }} }}' /proc/mounts)
  else
    v=2
    at=$(sed -n 's/^0:://p' "/proc/$1/cgroup")
    at=${{at%/harness-others}}; at=${{at%/harness-limited}}
    mount=$(awk '$3 == "cgroup2" {{ print $2; exit }}' /proc/mounts)
    if grep -qsx '0::/init.scope' /proc/1/cgroup; then unit=$mount$at at=; fi
  fi
  group=$mount${{at%/}}
}}
"#
    )
}

pub(crate) fn check(controller: &Controller) -> String {
    let Controller { name, v1, .. } = controller;
    format!(
        r#"{}group_of self
[ -n "$mount" ] && [ -d "$group" ] || lacks 'the node does not see its control group of {name}' 'mount cgroup in the node, writable'
[ $v = 1 ] || grep -qw {name} "$mount/cgroup.controllers" || lacks "$mount has no {name} controller" 'for a container, write +{name} to cgroup.subtree_control of each group above it on its host; for a machine, boot a kernel that has the controller, without cgroup_disable={name}'
trial="$group/harness-trial-$$"
said=$(mkdir "$trial" 2>&1) || lacks "the node may not create a control group ($said)" 'mount cgroup in the node, writable'
[ $v = 2 ] || [ -e "$trial/{v1}" ]; there=$?
rmdir "$trial"
[ $there = 0 ] || lacks "a control group below ${{at:-/}} has no {v1}" 'boot a kernel that has it'
"#,
        find_group(name)
    )
}

/// Makes the controller available to the children of `$group`. The notes list where it was enabled, deepest first.
fn enable(name: &str) -> String {
    format!(
        r#": >"$notes/shared"
# If another fault has moved the process already, that fault knows its unit.
[ "$unit" != "$mount" ] || unit=$(cat "$notes"/../*/unit 2>/dev/null | head -n 1)
[ -z "$unit" ] || echo "$unit" >"$notes/unit"
# Only the machine's root group has no type.
if [ -e "$group/cgroup.type" ]; then
  mkdir -p "$group/harness-others" || exit 1
  move "$group" "$group/harness-others"
fi
level=$mount rest=${{at%/}}/ enabled=
while [ -n "$rest" ]; do
  part=${{rest%%/*}} rest=${{rest#*/}}
  level=$level${{part:+/$part}}
  grep -qw {name} "$level/cgroup.subtree_control" && continue
  enabled=$(printf '%s\n%s' "$level" "$enabled")
  printf '%s\n' "$enabled" >"$notes/enabled"
  {{ echo +{name} >"$level/cgroup.subtree_control"; }} 2>/dev/null ||
    fail "$level cannot give {name} to its children; move its own processes into a subgroup"
done
"#
    )
}

/// Lifts this fault's limit, and restores the group unless another fault still uses it.
fn restore(controller: &Controller) -> String {
    let Controller { name, v2, .. } = controller;
    format!(
        r#"[ ! -e "$ours/{v2}" ] || echo max >"$ours/{v2}" || exit 1
rm -f "$notes/shared"
in_use=
for other in "$notes"/../*/shared; do
  [ -e "$other" ] && grep -qF " $ours" "${{other%shared}}process" && in_use=yes
done
back=$group
[ ! -d "$group/harness-others" ] || back=$group/harness-others
[ -e "$notes/unit" ] && read -r unit <"$notes/unit" && [ -d "$unit" ] && back=$unit
[ -n "$in_use" ] || dissolve "$ours" "$back"
# An ancestor keeps the controller if another of its children has begun to use it.
[ ! -e "$notes/enabled" ] || while read -r level; do
  {{ echo -{name} >"$level/cgroup.subtree_control"; }} 2>/dev/null
done <"$notes/enabled"
# A group that gives a controller to its children can have no processes.
if [ -z "$in_use" ] && [ -d "$group/harness-others" ]; then
  if grep -q . "$group/cgroup.subtree_control"; then kept=yes; else dissolve "$group/harness-others" "$group"; fi
fi
"#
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
        count,
        seen,
        tighten,
        description,
    } = limit;
    let inject = format!(
        "{process}{MOVE}{LOCK}{find}group_of $pid\n[ -d \"$group\" ] || fail 'the group of the process is not seen here'\n\
         if [ $v = 1 ]; then ours=\"$group/harness-{fault}\"; else ours=\"$group/harness-limited\"; fi\n\
         echo \"$pid $start $v $group $ours\" >\"$notes/process\" || exit 1\n\
         if [ $v = 2 ]; then\n{enable}fi\nmkdir -p \"$ours\" || exit 1\n\
         {{ {count}; }} >\"$notes/before\"\n{write}\
         {{ echo $pid >\"$ours/cgroup.procs\"; }} 2>/dev/null || fail \"process $pid has ended, or cannot be moved to $ours\"\n\
         echo \"process $pid is in a control group of {description}\"\n",
        process = process(env),
        find = find_group(controller.name),
        enable = enable(controller.name),
    );
    let notes = read_notes("v group ours");
    let tighten = tighten.as_ref().map_or_else(String::new, |tighten| {
        format!(
            "echo >>\"$notes/polls\"\n[ \"$(wc -l <\"$notes/polls\")\" -gt {POLLS_AT_DEFAULT} ] || exit 0\n{tighten}"
        )
    });
    let observe = format!(
        "{notes}[ -d \"$ours\" ] || fail 'there is no control group'\n\
         lowered=$(cat \"$notes/lowered\" 2>/dev/null) before=$(cat \"$notes/before\") now=$({count})\nhits=$((${{now:-0}} - ${{before:-0}}))\n{seen}{tighten}"
    );
    let heal = format!(
        "{notes}{MOVE}{DISSOLVE}{LOCK}in_use= kept=\n\
         if [ -n \"$ours\" ] && [ -d \"$ours\" ]; then result='its control group is gone'; else result='it has no control group'; fi\n\
         if [ \"$v\" = 2 ]; then\n{restore}elif [ -d \"$ours\" ]; then echo -1 >\"$ours/{v1}\" || exit 1; dissolve \"$ours\" \"$group\"; fi\n\
         [ -z \"$kept\" ] || result='its limit is lifted; a control group stays for those that the system has made meanwhile'\n\
         [ -z \"$in_use\" ] || result='its limit is lifted; another fault still uses the control group'\n\
         exec 9<&-\necho \"$result\"\n",
        restore = restore(controller),
        v1 = controller.v1,
    );
    Scripts {
        inject,
        observe,
        heal,
    }
}
