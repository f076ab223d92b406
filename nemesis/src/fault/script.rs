//! The protocol of faults that are shell scripts, and fragments that such scripts share. Pure.
//!
//! Scripts run under `/bin/sh -c` (dash, coreutils, util-linux) and end by themselves. Before it
//! changes anything, an inject script writes what its heal needs into the folder `$notes`. A heal
//! reads nothing else, can be repeated, and succeeds only after confirming that nothing is left.
//!
//! | script | exit code | output |
//! | --- | --- | --- |
//! | check | 0 | nothing, `way HOW` for a fallback, or `lacks REASON` and optionally `mend REMEDY` |
//! | inject | 0 | evidence |
//! | observe | 0 | `seen TEXT` once it is in effect, `unseen TEXT` until then |
//! | heal | 0 | evidence |
//! | | [`DATA_LEFT`] | on stderr, the damage to the system's data that remains |

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
};

pub use harness_lab::provider::ssh::{DATA_LEFT, FAULT_NOTES as NOTES};

use super::options::FaultOptions;

/// The folder of a fault's notes on a node.
pub fn notes(fault: u32) -> String {
    format!("{NOTES}/{fault}")
}

/// The facts about a node that scripts need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScriptEnv {
    /// The addresses of the other nodes.
    pub peers: Vec<IpAddr>,
    /// The pid of the system's process, if the fault needs it.
    pub process: Option<u32>,
    /// The system's data folder, if it has one.
    pub data_folder: Option<PathBuf>,
}

impl ScriptEnv {
    /// The data folder, quoted for a shell.
    pub fn folder(&self) -> String {
        quote(self.data_folder.as_deref().unwrap_or(Path::new("")))
    }
}

/// The rendered scripts of one fault on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scripts {
    pub inject: String,
    pub observe: String,
    pub heal: String,
}

/// The method of a fault that consists of shell scripts.
///
/// If the fault keeps its nodes down, the system's process is first killed on all of them at one
/// instant. If it needs the capability `start`, the heal starts a process that has ended.
#[derive(Clone, Copy)]
pub struct Scripted {
    /// Renders the check script, which must change nothing.
    pub check: fn(&ScriptEnv) -> String,
    /// Renders the scripts for the fault with this number. The heal must not depend on the node.
    pub render: fn(&FaultOptions, u32, &ScriptEnv) -> Scripts,
    /// For a fault that a service on the node could undo: renders, given the observe script, one
    /// that confirms before the heal that it is still in effect. It may rely only on the notes.
    pub recheck: Option<fn(&str) -> String>,
}

impl Scripted {
    /// Without a `recheck`.
    pub const fn new(
        check: fn(&ScriptEnv) -> String,
        render: fn(&FaultOptions, u32, &ScriptEnv) -> Scripts,
    ) -> Self {
        Self {
            check,
            render,
            recheck: None,
        }
    }
}

impl Scripted {
    pub fn check_script(&self, env: &ScriptEnv) -> String {
        format!("{SETUP}{}", (self.check)(env))
    }

    /// The scripts of a fault with that number.
    pub fn scripts(&self, options: &FaultOptions, fault: u32, env: &ScriptEnv) -> Scripts {
        let scripts = (self.render)(options, fault, env);
        let setup = setup(fault);
        let heal = heal(&setup, &scripts.heal);
        // The notes contain the heal, so `heal_leftovers` needs no ledger.
        let begin = format!(
            "[ ! -d \"$notes\" ] || fail 'a fault of that number was left from an earlier run: harness lab heal'\n\
         mkdir -p \"$notes\" && cat >\"$notes/heal\" <<'HEAL_ENDS' || exit 1\n{heal}HEAL_ENDS\n"
        );
        Scripts {
            inject: format!("{setup}{begin}{}", scripts.inject),
            observe: format!("{setup}{}", scripts.observe),
            heal,
        }
    }

    /// The heal for use during the run. It accepts damaged data that the system has rewritten
    /// since, because the checkers judge those.
    pub fn heal_in_run(&self, options: &FaultOptions, fault: u32) -> String {
        let body = (self.render)(options, fault, &ScriptEnv::default()).heal;
        heal(&format!("{}in_run=yes\n", setup(fault)), &body)
    }

    pub fn recheck_script(&self, options: &FaultOptions, fault: u32) -> Option<String> {
        let observe = (self.render)(options, fault, &ScriptEnv::default()).observe;
        Some(setup(fault) + &self.recheck?(&observe))
    }
}

fn heal(setup: &str, body: &str) -> String {
    // Without notes, nothing was injected.
    let guard = "[ -d \"$notes\" ] || { echo 'nothing was done here'; exit 0; }\n";
    format!("{setup}{guard}{body}rm -rf \"$notes\"\n")
}

fn setup(fault: u32) -> String {
    format!("{SETUP}notes={}\nin_run=\n", notes(fault))
}

/// Whether this is the heal script of a scripted fault, whose output is evidence.
pub fn is_heal(script: &str) -> bool {
    script.starts_with(SETUP)
}

/// A script that lists the faults left on a node, one per line. It first runs the heals of file
/// damage, which clears the notes about data of an earlier cluster.
pub fn leftovers() -> String {
    format!(
        "for notes in {NOTES}/*/; do [ ! -e \"$notes/file\" ] || sh \"$notes/heal\" >/dev/null 2>&1; done\n\
         ls {NOTES} 2>/dev/null || true\n"
    )
}

/// A script that heals every fault with notes on a node. It has the exit codes of a heal script.
pub fn heal_leftovers() -> String {
    format!(
        "bad=0\nfor notes in {NOTES}/*/; do\n[ -e \"$notes/heal\" ] || continue\n\
         echo \"fault $(basename \"$notes\"):\"\nsh \"$notes/heal\"\n\
         case $? in 0) ;; {DATA_LEFT}) [ $bad != 0 ] || bad={DATA_LEFT} ;; *) bad=1 ;; esac\ndone\nexit $bad\n"
    )
}

/// The start of every script. The locale is fixed because the output of tools is parsed.
const SETUP: &str = "PATH=\"$PATH:/usr/sbin:/sbin\" LC_ALL=C\nexport PATH LC_ALL\n\
    fail() { echo \"$*\" >&2; exit 1; }\n\
    way() { echo \"way $1\"; exit 0; }\n\
    lacks() { echo \"lacks $1\"; [ -z \"$2\" ] || echo \"mend $2\"; exit 0; }\n";

/// Defines a function that prints the start time of process `$1` in ticks since boot, or nothing if
/// the process is gone.
pub(crate) const START_TIME: &str = r#"begun() {
  line=$(cat "/proc/$1/stat" 2>/dev/null) || return 0
  line=${line##*) }
  set -- $line
  case "$1" in Z|X) return 0 ;; esac
  echo "${20}"
}
"#;

/// The executable of the script's parent: the agent or its guard.
pub(crate) const STARTER: &str = "\"/proc/$PPID/exe\"";

/// Sets `$pid`, and refuses if there is no such process.
pub fn process(env: &ScriptEnv) -> String {
    match env.process {
        None => "fail 'no process of the system was ever started here'\n".to_owned(),
        Some(pid) => format!(
            "{START_TIME}pid={pid}\nstart=$(begun $pid)\n[ -n \"$start\" ] || fail \"process $pid does not run\"\n"
        ),
    }
}

/// Reads the notes: `$pid $start` and more, and sets `$there` if that process still runs.
pub fn read_notes(more: &str) -> String {
    format!(
        "{START_TIME}pid= there=\n[ -s \"$notes/process\" ] && read -r pid start {more} <\"$notes/process\"\n\
         [ -n \"$pid\" ] && [ \"$(begun \"$pid\")\" = \"$start\" ] && there=yes\n"
    )
}

/// A command that adds facts to the evidence. `lab heal` shows a script's last line, so a sentence must follow.
pub(crate) fn print_facts(fill: impl FnOnce(&mut harness_core::facts::FaultFacts)) -> String {
    let text = harness_core::facts::FaultFacts::text(fill);
    format!("printf '%s\\n' {}", quote(text.as_ref()))
}

/// Seconds for `sleep`.
pub(crate) fn seconds(ms: i64) -> String {
    format!("{}.{:03}", ms / 1000, ms % 1000)
}

/// Quotes a path for a shell.
fn quote(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', r"'\''"))
}

/// Why a node does not support a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lack {
    pub reason: String,
    /// A remedy, if there is one.
    pub remedy: Option<String>,
}

/// Parses the output of a check script; `None` if the fault is supported.
pub fn parse_lack(output: &str) -> Option<Lack> {
    let find = |word: &str| output.lines().find_map(|line| line.strip_prefix(word));
    Some(Lack {
        reason: find("lacks ")?.trim().to_owned(),
        remedy: find("mend ").map(|remedy| remedy.trim().to_owned()),
    })
}

/// The fallback that the output of a check script names, if any.
pub fn parse_fallback(output: &str) -> Option<String> {
    let way = output.lines().find_map(|line| line.strip_prefix("way "));
    way.map(|way| way.trim().to_owned())
}

/// The result of an observe script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScriptObservation {
    /// The fault is in effect, with this evidence.
    Observed(String),
    /// The fault was not observed, for this reason.
    NotObserved(String),
}

/// Parses the output of an observe script.
pub fn parse_observation(output: &str) -> ScriptObservation {
    let line = output.lines().rev().find_map(|line| {
        let seen = line
            .strip_prefix("seen ")
            .map(|text| ScriptObservation::Observed(text.trim().to_owned()));
        seen.or_else(|| {
            let unseen = line.strip_prefix("unseen ");
            unseen.map(|text| ScriptObservation::NotObserved(text.trim().to_owned()))
        })
    });
    line.unwrap_or_else(|| ScriptObservation::NotObserved(format!("its script printed {output:?}")))
}
