//! Checks that no process of the system crashed.
//!
//! - An exit by a crash signal (SIGSEGV, SIGABRT, …) is **invalid**, with or without a core dump, and also
//!   while the process is being stopped: the harness sends no such signal.
//! - An unexpected exit with a non-zero code or by any other signal is **invalid**. For SIGKILL, the note
//!   names the OOM killer as a possible cause.
//! - An unexpected exit with code 0 is a **warning**. `availability` and the data checkers judge its effects.
//! - An exit with an error code after a fault damaged a file of that node is a **warning** (see `damage`).
//! - A death at a breakpoint of the harness is **unknown** (see `own_trap`).
//! - A core dump is **invalid** even if the exit was expected, since SIGKILL and SIGTERM leave none.
//!
//! The exit statuses decide: if no crash is found, the verdict is `unknown` only where they were not read. A core
//! dump adds the crashes of helper processes. Many machines keep none, and the harness never changes their
//! `core_pattern`, so that is a **warning**.

use std::collections::BTreeMap;

use harness_core::{
    facts::{UnknownCause, WitnessFacts},
    meta::{
        NodeData, ProcessExit,
        observed::{Observed, exit_key, with_process},
        record::Measurements,
    },
    order::InsertAll,
    text::signal_in,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, Witness},
};
use serde::Deserialize;

use crate::{
    damage::{self, NodeDamage},
    descriptor::{CheckerInfo, option_names, parse_options},
    own_trap, reach, selftest,
    verify::{self, Verifier},
    words,
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: "crashes",
    about: "no process died by itself or left a core dump",
    aliases: Vec::new,
    options: option_names::<Options>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(Crashes::new(parse_options(options)?))),
    verifier: Verifier::WithFacts(verify::nodes::crash),
    planted: || vec![selftest::runs::crashes()],
};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// System-specific background, added to the witness of a SIGSEGV.
    pub explanation_for_sigsegv: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Crashes {
    options: Options,
}

impl Crashes {
    pub const fn new(options: Options) -> Self {
        Self { options }
    }
}

struct CrashEvidence {
    node: String,
    kind: &'static str,
    text: String,
    at_ns: u64,
    facts: WitnessFacts,
}

const SIGSEGV: i32 = 11;
/// Witness kind for a core file found on a node.
const CORE_DUMP: &str = "core-dump";
/// Note kind for nodes on which a core dump would not have been found.
pub const CORES_LOST: &str = "cores-lost";

/// Linux signals that a program's own error raises.
const CRASH_SIGNALS: [(i32, &str, &str); 7] = [
    (SIGSEGV, "SIGSEGV", "an invalid memory access"),
    (6, "SIGABRT", "a failed assertion, or abort()"),
    (
        7,
        "SIGBUS",
        "it accessed a mapped file that is truncated or unavailable",
    ),
    (4, "SIGILL", "it ran into an illegal instruction"),
    (8, "SIGFPE", "an arithmetic error such as division by zero"),
    (5, "SIGTRAP", "it ran into a trap"),
    (31, "SIGSYS", "it made a forbidden system call"),
];

fn signal_name(signal: i32) -> String {
    match signal {
        1 => "SIGHUP".to_owned(),
        2 => "SIGINT".to_owned(),
        9 => "SIGKILL".to_owned(),
        13 => "SIGPIPE".to_owned(),
        15 => "SIGTERM".to_owned(),
        other => CRASH_SIGNALS
            .iter()
            .find(|(number, ..)| *number == other)
            .map_or_else(
                || format!("signal {other}"),
                |(_, name, _)| (*name).to_owned(),
            ),
    }
}

/// Returns the witness kind and a description, or `None` if the exit is not a crash.
fn crash(node: &str, process: &str, exit: &ProcessExit) -> Option<(&'static str, String)> {
    let dumped = if exit.core { ", and dumped core" } else { "" };
    let own = exit
        .signal
        .and_then(|signal| CRASH_SIGNALS.iter().find(|(number, ..)| *number == signal));
    if let Some((_, name, meaning)) = own {
        return Some((
            "crash",
            format!("Process {process} on {node} died of {name}: {meaning}{dumped}."),
        ));
    }
    if exit.expected {
        return exit.core.then(|| {
            (
                "crash",
                format!("Process {process} on {node} dumped core while it was being stopped."),
            )
        });
    }
    match (exit.signal, exit.code) {
        (Some(9), _) => Some((
            "killed",
            format!(
                "Process {process} on {node} was killed by SIGKILL, but no fault sent it; the kernel's out-of-memory killer may have."
            ),
        )),
        (Some(signal), _) => Some((
            "exit",
            format!(
                "Process {process} on {node} ended by {}, but no fault sent it.",
                signal_name(signal)
            ),
        )),
        (None, Some(0)) => None,
        (None, Some(code)) => Some((
            "exit",
            format!("Process {process} on {node} exited by itself with code {code}."),
        )),
        (None, None) => Some((
            "exit",
            format!("Process {process} on {node} is gone, and its exit status is unknown."),
        )),
    }
}

/// The nodes on which a core dump would not have been found, by reason. Leaves out those of `unread`.
fn cores_lost<'a>(
    input: &CheckInput<'a>,
    unread: &BTreeMap<&str, String>,
) -> BTreeMap<String, Vec<&'a str>> {
    let not_searched: BTreeMap<&str, String> = reach::unread(input, NodeData::CoreDumps)
        .into_iter()
        .insert_all();
    let mut lost: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for node in &input.meta.nodes {
        let name = node.name.as_str();
        let why = match (node.cores_visible, not_searched.get(name)) {
            _ if unread.contains_key(name) => continue,
            (Some(true), None) => continue,
            (Some(true), Some(why)) => why.as_str(),
            _ if !node.cores_reason.is_empty() => node.cores_reason.as_str(),
            (Some(false), _) => "no reason was recorded",
            (None, _) => "this was not checked",
        };
        lost.entry(words::excerpt(why.as_bytes()))
            .or_default()
            .push(name);
    }
    lost
}

impl Checker for Crashes {
    fn name(&self) -> &'static str {
        CHECKER.name
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let meta = input.meta;
        let mut found: Vec<CrashEvidence> = Vec::new();
        let mut result = CheckResult::new(self.name(), Verdict::Valid, "");
        let mut exits = 0;
        let mut killed_by_harness = None;
        let causes = Measurements::of(meta).exit_causes;
        for node in &meta.nodes {
            exits += node.exits.len();
            let damage = NodeDamage::of(input, &node.name);
            let trapped = own_trap::exits(input, node);
            for exit in &node.exits {
                let process = with_process(&exit.pid, meta.process_of(exit));
                let refused = damage.as_ref().and_then(|damage| damage.refused_by(exit));
                if let Some((_, fault)) = trapped.iter().find(|(own, _)| *own == exit) {
                    let text = format!(
                        "the harness's fault {} ({}) killed process {process} on {} with a breakpoint",
                        fault.id, fault.label, node.name
                    );
                    result.note(own_trap::NOTE, Severity::Warning, text.clone());
                    killed_by_harness.get_or_insert(text);
                } else if let (Some(fault), Some(code)) = (refused, exit.code) {
                    let (name, cause) = (&node.name, damage::describe(fault));
                    let text = format!(
                        "{name} exited with code {code} after {cause}; a system may refuse such a file"
                    );
                    result.note(damage::REFUSED, Severity::Warning, text);
                } else if let Some((kind, text)) = crash(&node.name, &process, exit) {
                    let mut facts = WitnessFacts::default();
                    facts.pid = Some(exit.pid);
                    facts.subject = meta.process_of(exit).map(str::to_owned);
                    facts.detail = causes.get(&exit_key(exit)).cloned();
                    let is_own = |signal: &i32| CRASH_SIGNALS.iter().any(|own| own.0 == *signal);
                    let signal = exit
                        .signal
                        .filter(|signal| !exit.expected || is_own(signal));
                    facts.signal = signal.and_then(|signal| signal_in(&signal_name(signal)));
                    facts.exit_code = exit.code.filter(|_| !exit.expected && signal.is_none());
                    found.push(CrashEvidence {
                        node: node.name.clone(),
                        kind,
                        text,
                        at_ns: exit.wall_ns.saturating_sub(meta.started_wall_ns),
                        facts,
                    });
                } else if !exit.expected {
                    result.note(
                        "left",
                        Severity::Warning,
                        format!(
                            "process {process} on {} exited unexpectedly with code 0",
                            node.name
                        ),
                    );
                }
            }
            let own_cores = trapped.iter().filter(|(exit, _)| exit.core).count();
            if node.core_dumps.len() <= own_cores {
                continue;
            }
            for path in &node.core_dumps {
                let mut facts = WitnessFacts::default();
                facts.file = Some(path.clone());
                let text = format!(
                    "A core dump was found on {}: {}.",
                    node.name,
                    words::excerpt(path.as_bytes())
                );
                found.push(CrashEvidence {
                    node: node.name.clone(),
                    kind: CORE_DUMP,
                    text,
                    at_ns: 0,
                    facts,
                });
            }
        }
        let severity = if found.is_empty() {
            Severity::Error
        } else {
            Severity::Warning
        };
        let unread: BTreeMap<&str, String> = reach::unread(input, NodeData::Exits)
            .into_iter()
            .insert_all();
        for (node, why) in &unread {
            let text = format!(
                "the exit status of processes on {node} was not read: {}",
                words::excerpt(why.as_bytes())
            );
            result.note("not-read", severity, text);
        }
        let lost = cores_lost(input, &unread);
        for (why, nodes) in &lost {
            let text = format!(
                "a core dump on {} would have been lost: {why}",
                nodes.join(", ")
            );
            result.note(CORES_LOST, Severity::Warning, text);
        }
        let blind: usize = lost.values().map(Vec::len).sum();
        (result.verdict, result.summary) = if let Some(CrashEvidence { text, .. }) = found.first() {
            let more = if found.len() > 1 {
                format!(" (and {} more)", found.len() - 1)
            } else {
                String::new()
            };
            (
                Verdict::Invalid,
                format!("{}{more}", text.trim_end_matches('.')),
            )
        } else if let Some(text) = &killed_by_harness {
            (Verdict::Unknown, text.clone())
        } else if meta.nodes.is_empty() {
            (Verdict::Unknown, "no node is recorded".to_owned())
        } else if !unread.is_empty() {
            let names: Vec<&str> = unread.keys().copied().collect();
            (
                Verdict::Unknown,
                format!(
                    "the exit status of processes was not read on {} of {}: {}",
                    names.len(),
                    words::plural(meta.nodes.len(), "node", "nodes"),
                    names.join(", ")
                ),
            )
        } else {
            let cores = match blind {
                0 => ", no core dumps".to_owned(),
                _ => format!("; core dumps would have been lost on {blind}"),
            };
            (
                Verdict::Valid,
                format!(
                    "no process died unexpectedly on {}{cores}",
                    words::plural(meta.nodes.len(), "node", "nodes")
                ),
            )
        };
        let cores = found.iter().filter(|found| found.kind == CORE_DUMP).count();
        let crashes = found.len() - cores;
        for found in found {
            let CrashEvidence {
                node, kind, text, ..
            } = found;
            result.note(kind, Severity::Error, text.clone());
            let title = if kind == CORE_DUMP {
                format!("{node} left a core dump.")
            } else {
                format!("A process on {node} died by itself.")
            };
            let explanation = self.options.explanation_for_sigsegv.clone();
            let witness = Witness {
                nodes: vec![node],
                start_ns: found.at_ns,
                end_ns: found.at_ns,
                explanation: explanation
                    .filter(|_| found.facts.signal.as_deref() == Some("SIGSEGV")),
                ..words::witness(kind, &title, text, &[], &[])
            };
            result.add_witness(witness, found.facts);
        }
        result.set_cause(match killed_by_harness {
            Some(_) => UnknownCause::Other,
            None => UnknownCause::NodeUnread,
        });
        for (at_ns, node) in Observed::of_run(meta).restarts {
            let text = format!(
                "{node} had exited, and was started again at {}",
                words::seconds(at_ns)
            );
            result.note("started-again", Severity::Info, text);
        }
        result.looked_at = exits as u64;
        result.set_figure("exit_count", exits);
        result.set_figure("crash_count", crashes);
        result.set_figure("core_dump_count", cores);
        result.set_figure("nodes_where_cores_are_lost", blind);
        words::finish(result)
    }
}
