//! Makes the wall clock jump, alternate or run at a wrong rate.
//!
//! - A node that owns its clock has it set. Time services would undo that, so they are noted,
//!   stopped, and started by the heal. After a boot the notes no longer apply.
//! - A clock shared with the host is never touched. There, and always for a rate, the agent patches
//!   the clock functions of the system's process; its copy in the notes restores them.

use harness_lab::doctor::{CLOCK_SERVICES, KernelFeature};

use crate::fault::{
    Capability, Fault, FaultNeeds,
    options::{FaultOptions, ONE_PROCESS, OptionType, option},
    script::{STARTER, ScriptEnv, Scripted, Scripts, print_facts, process, seconds},
};

pub static FAULT: Fault = Fault {
    summary: "makes the wall clock jump, strobe or drift. On a node that owns its clock, time services are stopped and that clock is set. In a container, and always for drift, only the system's process (C and Go) is affected, until it restarts",
    evidence: "the offset, measured against the monotonic clock; for a process, the result of running its patched clock functions",
    heal: "resets the clock and starts the time services, or restores the process's clock functions; confirmed when the clock is correct, the functions match the original bytes, or the process is gone",
    needs: FaultNeeds {
        node: "a clock of its own, or x86-64 and permission to trace processes",
        kernel: &[KernelFeature::ProcessClock],
        ..FaultNeeds::system(&[Capability::Program])
    },
    options: &[
        option(
            "how",
            OptionType::OneOf(&["jump", "strobe", "skew"]),
            "jump",
            "jump once, jump back and forth, or drift",
        ),
        option(
            "by",
            OptionType::Shift,
            "+60s",
            "size and direction of the jump",
        )
        .only_with("how", &["jump", "strobe"]),
        option(
            "period",
            OptionType::Time,
            "1s",
            "for strobe: time between jumps",
        )
        .only_with("how", &["strobe"]),
        option(
            "rate",
            OptionType::Drift,
            "+5%",
            "for skew: how much faster or slower the clock runs",
        )
        .only_with("how", &["skew"]),
        ONE_PROCESS,
    ],
    exclusive: Some("clock"),
    hatch: Some(4),
    ..Fault::of_scripts("clock", &SCRIPTS)
};

static SCRIPTS: Scripted = Scripted {
    check,
    render,
    recheck: Some(recheck),
};

/// The tolerance for the clock's offset. A small jump uses half its own size instead.
const NEAR_MAX_MS: i64 = 1_000;
/// Allowance for the latency of setting the clock.
const SETTING_MS: i64 = 100;
/// Attempts to set the clock, since a busy node may be late each time.
const SETS_MAX: u32 = 10;
/// How long a strobing clock is observed.
const WATCH_MS: i64 = 3_000;
/// A strobe ends by itself after this many seconds.
const STROBE_MAX_S: u32 = 1_800;
const NS_PER_MS: i64 = 1_000_000;

/// For ledgers without facts: whether this evidence is of a node's own clock, rather than of one process.
pub fn is_of_node(evidence: &str) -> bool {
    harness_core::facts::old_sentences::is_of_node_clock(evidence)
}

/// Succeeds where the node owns its clock and may set it; else `$why` says why not.
// Bit 25 of the effective capabilities: CAP_SYS_TIME.
const OWNS: &str = r#"owns_clock() {
  why='a container shares the clock of its host'
  tr '\0' '\n' </proc/1/environ 2>/dev/null | grep -q '^container=' && return 1
  [ -e /run/systemd/container ] && return 1
  awk '$5 == "/" { for (i = 7; i <= NF; i++) if ($i == "-") { exit ($(i+1) == "overlay") ? 0 : 1 } }' /proc/self/mountinfo && return 1
  why='the node may not set its clock'
  caps=$(sed -n 's/^CapEff:[[:space:]]*//p' /proc/self/status)
  [ $(( (0x$caps >> 25) & 1 )) = 1 ]
}
"#;

fn check(env: &ScriptEnv) -> String {
    let pid = env.process.map(|pid| pid.to_string()).unwrap_or_default();
    format!(
        "{OWNS}owns_clock && exit 0\n\
         said=$({STARTER} clock-check {pid} 2>&1) || lacks \"$why, and that of a process cannot be shifted: $said\" \
         'take nodes of x86-64 whose agent may trace processes (CAP_SYS_PTRACE), or machines that own their clock (provider ssh)'\n"
    )
}

/// Stops the active time services, noting each one first.
const STOP_SERVICES: &str = r#"stop_services() {
  command -v systemctl >/dev/null || return 0
  for service in SERVICES; do
    systemctl is-active --quiet "$service" 2>/dev/null || continue
    echo "$service" >>"$notes/services" || exit 1
    systemctl stop "$service" || fail "$service cannot be stopped, and would set the clock right at once"
    echo "$service, which keeps the clock right, is stopped"
  done
}
"#;

/// Starts the noted services, and sets `$bad` if one fails.
const START_SERVICES: &str = r#"start_services() {
  [ -s "$notes/services" ] || return 0
  while read -r service; do
    if systemctl start "$service" </dev/null && systemctl is-active --quiet "$service"; then echo "$service runs again"
    else bad="${bad:+$bad; }$service does not start again"; fi
  done <"$notes/services"
}
"#;

/// Sets `$wall` and `$mono` to milliseconds of the two clocks. Starts no process between the two readings.
const CLOCKS: &str = "clocks() { wall=$(($(date +%s%N) / 1000000)); read -r mono _ </proc/uptime; mono=$((${mono%.*} * 1000 + 1${mono#*.} * 10 - 1000)); }\n";
/// Identifies the boot that the notes belong to.
const BOOT: &str = "boot_id() { cat /proc/sys/kernel/random/boot_id; }\n";
/// Reads the notes to `$was` and `$since`, and sets `$booted` if the node has booted since.
const NOTED: &str = "was= since= boot= booted=\n\
    [ -s \"$notes/clocks\" ] && read -r was since boot <\"$notes/clocks\"\n\
    [ -z \"$boot\" ] || [ \"$boot\" = \"$(boot_id)\" ] || booted=yes\n";
/// Sets the wall clock to `$1` milliseconds since 1970.
const SET: &str =
    "set_wall() { date -u -s \"@$(($1 / 1000)).$(printf %03d $(($1 % 1000)))\" >/dev/null; }\n";
/// Sets `$off` to how far the wall clock is off since the notes were made. Succeeds if that is near `$1`.
const OFF: &str = "near() { clocks; off=$((wall - was - (mono - since))); far=$((off - ($1))); [ $far -ge 0 ] || far=$((-far)); [ $far -le $2 ]; }\n";

fn render(options: &FaultOptions, _fault: u32, env: &ScriptEnv) -> Scripts {
    let how = options.word("how");
    let (by, period) = (options.number("by"), options.number("period"));
    let near = NEAR_MAX_MS.min(by.abs() / 2);
    let (on_process, on_node) = match how {
        "strobe" => (
            format!("strobe {} {}", by * NS_PER_MS, period * NS_PER_MS),
            Some(alternate(by, period)),
        ),
        "skew" => (format!("skew {}", options.number("rate")), None),
        _ => (format!("jump {}", by * NS_PER_MS), Some(set(by, near))),
    };
    let of_process = format!(
        "{process}cp {STARTER} \"$notes/agent\" && \"$notes/agent\" --version >/dev/null || fail 'the agent cannot be run from the folder of the fault'\n\
         \"$notes/agent\" clock-shift $pid \"$notes/process\" {on_process} || exit 1\n",
        process = process(env),
    );
    let inject = match on_node {
        Some(on_node) => format!(
            "{OWNS}{stop}{CLOCKS}{BOOT}{SET}if owns_clock; then\nstop_services\n\
             clocks\necho \"$wall $mono $(boot_id)\" >\"$notes/clocks\" || exit 1\n{on_node}else\n{of_process}fi\n",
            stop = STOP_SERVICES.replace("SERVICES", CLOCK_SERVICES),
        ),
        None => of_process,
    };
    let look = match how {
        "strobe" => observe_strobe(by, near, period),
        _ => format!(
            "if near {by} {near}; then echo \"seen the wall clock is off by $off ms\"; else echo \"unseen the wall clock is off by $off ms\"; fi\n"
        ),
    };
    let observe = format!(
        "if [ -e \"$notes/process\" ]; then exec \"$notes/agent\" clock-look \"$notes/process\"; fi\n\
         {CLOCKS}{BOOT}{OFF}{NOTED}[ -n \"$was\" ] || fail 'the state of the fault is missing'\n\
         [ -z \"$booted\" ] || {{ echo 'unseen the node booted since, and has its clock from its hardware'; exit 0; }}\n{look}"
    );
    let back = near.max(SETTING_MS);
    let heal = format!(
        "{CLOCKS}{BOOT}{SET}{OFF}{START_SERVICES}if [ -e \"$notes/process\" ]; then\n\
         \"$notes/agent\" clock-restore \"$notes/process\" || fail 'the clock of the process is not as it was'\nfi\n\
         {END_STROBE}{NOTED}bad=\n\
         if [ -n \"$booted\" ]; then echo 'the node booted since, and has its clock from its hardware'\n\
         elif [ -n \"$was\" ]; then\n\
         near 0 {near} || set_wall $((wall - off)) || bad='the clock cannot be set'\n\
         n=0\nuntil [ -n \"$bad\" ] || near 0 {back}; do\n\
         n=$((n+1)); [ $n -le {SETS_MAX} ] || {{ bad=\"the wall clock is still off by $off ms\"; break; }}\nset_wall $((wall - off))\ndone\n\
         [ -n \"$bad\" ] || echo \"the wall clock is off by $off ms\"\nfi\n\
         start_services\n[ -z \"$bad\" ] || fail \"$bad\"\n"
    );
    Scripts {
        inject,
        observe,
        heal,
    }
}

/// Skips the recheck for a patched process. Only its exit undoes the patch, and other faults or the
/// system itself may cause that.
fn recheck(observe: &str) -> String {
    format!(
        "[ ! -e \"$notes/process\" ] || {{ echo 'seen it is of a process'; exit 0; }}\n{observe}"
    )
}

fn set(by: i64, near: i64) -> String {
    format!(
        "{OFF}was=$wall since=$mono n=0\n\
         until near {by} {near} || [ $n -ge {SETS_MAX} ]; do\n\
         n=$((n+1)); set_wall $((wall - off + ({by}))) || fail 'the clock cannot be set'\ndone\n\
         {}; echo 'the wall clock was moved by {by} ms'\n",
        print_facts(|facts| facts.node_clock = true)
    )
}

/// Starts a process that moves the clock back and forth until the heal.
fn alternate(by: i64, period: i64) -> String {
    let sleep = seconds(period);
    format!(
        ": >\"$notes/on\"\ncat >\"$notes/strobe\" <<'END'\n\
         {CLOCKS}{SET}echo $$ >\"$1/pid\"\n\
         trap 'exit 0' TERM INT HUP\n\
         read -r was since boot <\"$1/clocks\" || exit 1\n\
         end=$(($(cut -d. -f1 /proc/uptime) + {STROBE_MAX_S}))\n\
         while [ -e \"$1/on\" ] && [ \"$(cut -d. -f1 /proc/uptime)\" -lt $end ]; do\n\
         clocks; set_wall $((was + mono - since + ({by}))) || break\n\
         sleep {sleep} & wait $!\n\
         clocks; set_wall $((was + mono - since))\n\
         sleep {sleep} & wait $!\n\
         done\n\
         rm -f \"$1/pid\"\nEND\n\
         setsid sh \"$notes/strobe\" \"$notes\" </dev/null >/dev/null 2>&1 &\n\
         n=0\nuntil [ -s \"$notes/pid\" ]; do n=$((n+1)); [ $n -le 100 ] || fail 'the process that sets the clock did not start'; sleep 0.05; done\n\
         {}; echo 'the wall clock is moved by {by} ms for {sleep} s, and back for {sleep} s, again and again'\n",
        print_facts(|facts| facts.node_clock = true)
    )
}

/// Polls until the clock was observed both shifted and correct. With a long period, shifted is
/// enough.
fn observe_strobe(by: i64, near: i64, period: i64) -> String {
    let both = if period * 2 <= WATCH_MS { "yes" } else { "" };
    format!(
        "clocks\nend=$((mono + {WATCH_MS})) there= back=\n\
         while [ $mono -lt $end ]; do\n\
         near {by} {near} && there=$off\n\
         near 0 {near} && back=$off\n\
         if [ -n \"$there\" ] && {{ [ -n \"$back\" ] || [ -z \"{both}\" ]; }}; then\n\
         echo \"seen the wall clock was off by $there ms${{back:+, then by $back ms, in turn}}\"; exit 0; fi\n\
         sleep 0.02\ndone\n\
         echo \"unseen the wall clock is off by $off ms\"\n"
    )
}

/// Ends the process that [`alternate`] started.
const END_STROBE: &str = "rm -f \"$notes/on\"\nsetter=\n[ -s \"$notes/pid\" ] && read -r setter <\"$notes/pid\"\n\
    if [ -n \"$setter\" ]; then\n\
    n=0\nwhile grep -q \"$notes/strobe\" \"/proc/$setter/cmdline\" 2>/dev/null; do\n\
    [ $n = 0 ] && kill -TERM \"$setter\" 2>/dev/null\n\
    n=$((n+1)); [ $n -le 400 ] || fail \"process $setter goes on setting the clock\"; sleep 0.05; done\nfi\n";
