//! Shell scripts that control any process started by the agent's supervisor.
//!
//! Each script runs under `/bin/sh -c`, needs only dash, grep and coreutils, and is idempotent. It detects pid
//! reuse by the process's start time (field 22 of `/proc/PID/stat`). All take `base`, the folder on the node
//! that holds `pid` (`PID STARTTIME`), `exit.json` (the last exit), `exits.jsonl` (earlier exits) and the
//! log.
//!
//! The process leads its group. Ending it also ends that group, and its family: all that a `marked` script
//! started, however it detached. Pausing it also pauses the family.
//!
//! [`super::supervised`] parses their output:
//! `running PID`, `absent`, `gone PID`, `alive PID`, `state PID S`.

use harness_core::frame::POWER_CUT_FLAG;
use harness_lab::shell::{ANCESTOR_FILE, PROCESS_MARK, family_functions, quote};

/// How long a killed process may take to vanish.
pub const KILL_WAIT_S: u32 = 10;
/// How long SIGSTOP and SIGCONT may take to change the process state.
pub const PAUSE_WAIT_S: u32 = 5;
/// About how long it takes to signal a family and to read its states.
const SIGNAL_ROUND_MS: u32 = 40;
/// Between a system's folder and the name of a process that is not its first. They share the first one's data folder.
pub(super) const OTHER_PROCESS: &str = ".process-";
/// The usual command for [`stop`].
pub const TERM: &str = "kill -TERM \"$pid\"";

/// `mount_data`: mounts `$base/data.img` on `$base/data` if it exists and is not mounted. It retries, because
/// nodes that share a kernel race for loop devices.
pub(super) const MOUNT_DATA: &str = r#"mount_data() {
  [ -e "$base/data.img" ] || return 0
  PATH="$PATH:/usr/sbin:/sbin"
  [ "$(stat -c %m "$base/data")" = "$base/data" ] && return 0
  [ -e /dev/loop-control ] || mknod /dev/loop-control c 10 237
  tries=0
  while [ $tries -lt 40 ]; do
    tries=$((tries+1))
    dev=$(losetup -f) || return 1
    dev=${dev%% *}
    [ -e "$dev" ] || mknod "$dev" b 7 "${dev#/dev/loop}"
    if losetup "$dev" "$base/data.img" 2>/dev/null; then
      mount "$dev" "$base/data"; mounted=$?
      losetup -d "$dev"
      return $mounted
    fi
    sleep 0.05
  done
  mount -o loop "$base/data.img" "$base/data"
}
"#;

/// `mount_layer`: mounts the layer on `$base/data` if one is installed and none is responding.
pub(super) const MOUNT_LAYER: &str = r#"mount_layer() {
  [ -e "$base/data.layer/agent" ] || return 0
  [ -e /dev/fuse ] || mknod -m 600 /dev/fuse c 10 229 || return 1
  "$base/data.layer/agent" layer-mount "$base/data"
}
"#;

/// A command that writes everything to the disk, on a node whose power can be cut.
pub(super) fn sync() -> String {
    format!("[ ! -e {POWER_CUT_FLAG} ] || sync")
}

/// Sets `$base`, and mounts what its data folder needs.
pub(super) fn mount(base: &str) -> String {
    format!(
        "base={}\n{MOUNT_DATA}{MOUNT_LAYER}mount_data && mount_layer || exit 1\n",
        quote(base)
    )
}

/// Runs a command that changes the data of a stopped system, so that no power cut undoes it, real or simulated.
pub(super) fn change_data(base: &str, command: &str) -> String {
    format!(
        r#"{mount}{command}
[ ! -e "$base/data.layer/agent" ] || "$base/data.layer/agent" layer-tell "$base/data" keep || exit 1
{sync}
"#,
        mount = mount(base),
        sync = sync(),
    )
}

/// Reads `$pid` from the pid file and defines `alive`, which is false for a zombie.
fn find(base: &str) -> String {
    format!(
        r#"
base={base}
pid= start=
[ -e "$base/pid" ] && read -r pid start <"$base/pid"
alive() {{
  [ -n "$pid" ] && [ -r "/proc/$pid/stat" ] || return 1
  read -r s 2>/dev/null <"/proc/$pid/stat" || return 1
  s=${{s##*) }}
  set -- $s
  state=$1
  [ "$state" != Z ] && [ "$state" != X ] && [ "${{20}}" = "$start" ]
}}
"#,
        base = quote(base)
    )
}

/// Wraps the script of the supervised process, so that what it starts can be found after its end.
///
/// The agent's supervisor adopts all orphans. A start from the ledger has none, so the process itself is the ancestor.
pub(super) fn marked(base: &str, script: &str) -> String {
    // `/proc` shows the environment of the last exec, so the subshells of this shell would have no mark.
    format!(
        r#"read -r {PROCESS_MARK} <{base}/pid; export {PROCESS_MARK}
if grep -qsxzF supervise-inner /proc/$PPID/cmdline; then cut -d' ' -f1,22 /proc/$PPID/stat; else echo "${PROCESS_MARK}"; fi >{base}/{ANCESTOR_FILE}
exec /bin/sh -c {script}
"#,
        base = quote(base),
        script = quote(script)
    )
}

/// Prints `running PID` or `absent`.
pub fn probe(base: &str) -> String {
    format!(
        "{find}\nif alive; then echo \"running $pid $state\"; else echo absent; fi\n",
        find = find(base)
    )
}

/// The supervisor writes the record of an exit a moment after the process has gone.
const AWAIT_EXIT_RECORD: &str = r#"m=0
while [ ! -s "$base/exit.json" ] && [ $m -lt 25 ]; do m=$((m+1)); sleep 0.02; done"#;

/// `has_threads`: whether the process, whose main thread has ended, still has others. They keep its sockets and locks.
const HAS_THREADS: &str = r#"has_threads() {
  [ -n "$pid" ] && read -r s 2>/dev/null <"/proc/$pid/stat" || return 1
  set -- ${s##*) }
  [ "${20}" = "$start" ] && [ "${18}" -gt 1 ]
}
"#;

/// If the process runs, runs `before` and then the terminating command, and waits for the exit. Prints
/// `gone PID`, `absent` or `alive PID`, then the exit record if there is one.
fn end(base: &str, command: &str, before: &str, wait_s: u32) -> String {
    format!(
        r#"{find}
{functions}kill_rest() {{ [ -z "$pid" ] || kill_family "$base" "$pid $start" || {{ echo alive $family; exit 0; }}; }}
alive || {{ kill_rest; echo absent; exit 0; }}
{before}
{command}
n=0
while alive; do
  n=$((n+1))
  [ $n -gt {turns} ] && {{ echo "alive $pid"; exit 0; }}
  # Each turn starts a process, so after half a second one turn stands for five.
  if [ $n -le 25 ]; then sleep 0.02; else n=$((n+4)); sleep 0.1; fi
done
kill -KILL "-$pid" 2>/dev/null || true
kill_rest
echo "gone $pid"
{AWAIT_EXIT_RECORD}
cat "$base/exit.json" 2>/dev/null || true
"#,
        find = find(base),
        functions = family_functions(),
        turns = wait_s * 50
    )
}

/// Stops the process with a command that can use `$pid` and `alive`. Leaves a marker file with the uptime, so
/// that a concurrent start waits for the stop.
pub fn stop(base: &str, command: &str, wait_s: u32) -> String {
    let mark = r#"cut -d. -f1 /proc/uptime >"$base/stopping""#;
    end(base, command, mark, wait_s)
}

/// Delays a command until an instant of the node's monotonic clock, and prints the lateness. The shell's
/// parent must be the agent.
pub fn at_instant(at_ns: i64, command: &str) -> String {
    format!("\"/proc/$PPID/exe\" wait-until {at_ns} || exit 1\n{command}")
}

/// How late [`at_instant`] was, microseconds.
pub fn lateness_us(stdout: &str) -> Option<u64> {
    let late = stdout
        .lines()
        .find_map(|line| line.strip_prefix("late-us "));
    late.and_then(|late| late.trim().parse().ok())
}

/// SIGKILL; works on a stopped process too.
pub fn kill(base: &str) -> String {
    // Without a supervisor, the descendants can be found only while the process lives.
    let before = r#"find_family "$base" "$pid $start""#;
    let command = r#"kill -KILL "$pid" $family 2>/dev/null || true"#;
    end(base, command, before, KILL_WAIT_S)
}

/// Sends SIGSTOP or SIGCONT to the process and its family, until none has a state that matches `unchanged`.
/// Prints `state PID S` then, or on timeout `alive PID` with one that is left.
fn change_state(base: &str, signal: &str, test: &str, unchanged: &str) -> String {
    format!(
        r#"{find}
{functions}alive || {{ echo absent; exit 0; }}
n=0
while alive; do
  find_family "$base" "$pid $start"
  kill -{signal} $family "$pid" 2>/dev/null || true
  sleep 0.02
  find_family "$base" "$pid $start"
  left=$(grep -lsE '^State:.{unchanged}' /dev/null $(printf '/proc/%s/status ' $family) | cut -d/ -f3)
  if [ -z "$left" ] && alive && [ "$state" {test} T ]; then echo "state $pid $state"; exit 0; fi
  n=$((n+1))
  [ $n -gt {turns} ] && {{ echo alive $left "$pid"; exit 0; }}
done
echo absent
"#,
        find = find(base),
        functions = family_functions(),
        turns = PAUSE_WAIT_S * 1000 / SIGNAL_ROUND_MS
    )
}

/// Sends SIGSTOP. Prints `state PID T`, or `alive PID` on timeout.
pub fn pause(base: &str) -> String {
    // A parent whose child was stopped before its exec stays in state D, and runs nothing either.
    change_state(base, "STOP", "=", "[RS]")
}

/// Sends SIGCONT. Prints `state PID S` once the state is not T, or `alive PID` on timeout.
pub fn resume(base: &str) -> String {
    change_state(base, "CONT", "!=", "T")
}

/// Kills a process that has not stopped `stop_wait_s` after it was asked to, and what the last process left running.
/// Waits for the last process's threads, mounts the data folder, and archives the last exit record.
pub fn before_start(base: &str, stop_wait_s: u32) -> String {
    format!(
        r#"{find}
[ -d "$base/data" ] || mkdir -p "$base/data"
if [ -e "$base/stopping" ]; then
  read -r asked <"$base/stopping" || asked=$(cut -d. -f1 /proc/uptime)
  while alive && read -r now _ </proc/uptime && [ $((${{now%.*}} - asked)) -le {stop_wait_s} ]; do sleep 0.1; done
  if alive; then
    kill -KILL "$pid" "-$pid" 2>/dev/null
    n=0
    while alive && [ $n -lt {kill_turns} ]; do n=$((n+1)); sleep 0.02; done
    {AWAIT_EXIT_RECORD}
  fi
  rm -f "$base/stopping"
fi
if alive; then echo "running $pid $state"; exit 0; fi
{HAS_THREADS}if has_threads; then
  n=0
  while has_threads && [ $n -lt {kill_turns} ]; do n=$((n+1)); sleep 0.02; done
  {AWAIT_EXIT_RECORD}
fi
{functions}[ -z "$pid" ] || kill_family "$base" "$pid $start" || {{ echo "process $family does not end" >&2; exit 1; }}
{altered}
own=$base base=${{base%{OTHER_PROCESS}*}}
{mount}mount_data || {{ echo "the file system of $base/data cannot be mounted" >&2; exit 1; }}
{layer}mount_layer || {{ echo "there is no layer over $base/data" >&2; exit 1; }}
base=$own
if [ -s "$base/exit.json" ]; then cat "$base/exit.json" >>"$base/exits.jsonl"; echo >>"$base/exits.jsonl"; rm -f "$base/exit.json"; fi
echo absent
"#,
        find = find(base),
        functions = family_functions(),
        altered = super::alterations::apply_script(),
        mount = MOUNT_DATA,
        layer = MOUNT_LAYER,
        kill_turns = KILL_WAIT_S * 50
    )
}

/// Starts the program with only a shell, for the ledger, which cannot rely on the agent. If no process runs,
/// `choose` runs first with the command in `"$@"`; it may append arguments or exit.
pub fn start(
    base: &str,
    log: &str,
    env: &[(String, String)],
    argv: &[String],
    choose: &str,
    stop_wait_s: u32,
) -> String {
    let set = env.iter().map(|(name, value)| format!("{name}={value}"));
    let words = if env.is_empty() {
        argv.to_vec()
    } else {
        std::iter::once("env".to_owned())
            .chain(set)
            .chain(argv.iter().cloned())
            .collect()
    };
    let words: Vec<String> = words.iter().map(|word| quote(word)).collect();
    format!(
        r#"{before}
if alive; then exit 0; fi
set -- {command}
{choose}
setsid sh -c 'read -r line <"/proc/$$/stat"; line=${{line##*) }}; start=$(set -- $line; shift 19; echo "$1"); echo "$$ $start" >{base}/pid; set -a; [ ! -r {variables} ] || . {variables}; exec "$@"' sh "$@" </dev/null >>{base}/{log} 2>&1 &
n=0
pid=
while [ $n -lt 250 ]; do
  n=$((n+1)); sleep 0.02
  [ -e "$base/pid" ] && read -r pid start <"$base/pid"
  alive && {{ echo "running $pid $state"; exit 0; }}
done
exit 1
"#,
        before = before_start(base, stop_wait_s),
        variables = harness_core::frame::DAEMON_VARIABLES_FILE,
        command = words.join(" "),
    )
}

/// Kills the process, runs `release`, and empties `base`.
pub fn wipe(base: &str, release: &str) -> String {
    // Wiping the data of a live process would cause failures that are the harness's own.
    format!(
        "said=$({kill})\necho \"$said\"\ncase \"$said\" in alive*) exit 0 ;; esac\n{release}\nrm -rf {base}\nmkdir -p {base}\n{sync}\n",
        sync = sync(),
        kill = kill(base),
        base = quote(base),
    )
}

/// Runs `release` unless the process runs: `alive PID` or `absent`.
pub fn release(base: &str, release: &str) -> String {
    format!(
        "{find}\nif alive; then echo \"alive $pid\"; exit 0; fi\n{release}echo absent\n",
        release = change_data(base, release),
        find = find(base)
    )
}

/// Prints the id of each process that listens on a TCP port and is not stopped.
pub(super) fn running_listeners(port: u16) -> String {
    format!(
        r#"grep -hsE '^ *[0-9]+: [0-9A-F]+:{port:04X} [0-9A-F:]+ 0A ' /proc/net/tcp /proc/net/tcp6 |
while read -r _ _ _ _ _ _ _ _ _ inode _; do
  find /proc/[0-9]*/fd -lname "socket:\[$inode\]" 2>/dev/null | cut -d/ -f3
done | while read -r pid; do
  if grep -qsE '^State:.[RS]' "/proc/$pid/status"; then echo "$pid"; fi
done
"#
    )
}
