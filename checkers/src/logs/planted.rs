//! Simulated logs for the selftest.

use harness_core::{history::History, meta::Meta, seed::Seed};
use rand::{Rng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

use crate::selftest::family::{Bug, Family, Judge, SimulatedRun};

/// Nodes of a run, one log each.
const NODES: usize = 3;
/// Lines of a log.
const LINES: std::ops::Range<usize> = 20..80;

/// Log lines of healthy processes, some under faults. `#` stands for a number.
const HEALTHY: [&str; 14] = [
    "[error] <0.#.0>     supervisor: {<0.#.0>,rabbit_channel_sup}\n    errorContext: shutdown\n    reason: reached_max_restart_intensity",
    "Traceback (most recent call last):",
    "WARN Exception in thread pool was handled: java.net.ConnectException",
    "Error: database is locked",
    "time=\"2026-01-05T07:#:04Z\" level=info msg=\"Started cluster heartbeat\" local=\"10.0.0.#:8443\"",
    "level=warning msg=\"Failed heartbeat\" err=\"Failed to send heartbeat request: dial tcp 10.0.0.#:8443: connect: connection refused\"",
    "level=warning msg=\"Dqlite: attempt #: server 10.0.0.#:8443: no known leader\"",
    "level=error msg=\"Failed to get leader cluster member address\" err=\"no available dqlite leader server found\"",
    "level=info msg=\"Received 'terminated signal', shutting down containers\"",
    "INFO: raft: log mismatch -> truncate (#)",
    "level=debug msg=\"Matched trusted cert\" fingerprint=9f2c subject=\"CN=root@n#,O=linuxcontainers.org\"",
    "[ #.0] audit: type=1400 apparmor=\"STATUS\" operation=\"profile_load\" name=\"panicle\"",
    "write /srv/x/data: No space left on device",
    "level=info msg=\"Assertions of joining members are asserted\" count=#",
];

/// The kind of witness, which names the bug, and the log line to insert.
static BROKEN: [(&str, &str); 12] = [
    (
        "assertion",
        "lxd: src/membership.c:#: f: Assertion `i < n' failed.",
    ),
    ("data-race", "WARNING: DATA RACE"),
    (
        "sanitizer",
        "==#==ERROR: AddressSanitizer: heap-use-after-free on address 0x602000000010",
    ),
    (
        "fatal-signal",
        "SIGSEGV: segmentation violation code=0x1 addr=0x# pc=0x7f",
    ),
    (
        "go-runtime",
        "fatal error: all goroutines are asleep - deadlock!",
    ),
    (
        "panic",
        "panic: runtime error: index out of range [#] with length #",
    ),
    ("heap", "free(): invalid pointer"),
    (
        "restart-failure",
        "raft_start(): io: closed segment 0000000000000#-0000000000000# is past last snapshot snapshot-1-#-5",
    ),
    (
        "committed-conflict",
        "ERROR: raft: entry # conflicts with committed entry",
    ),
    (
        "supervisor-gave-up",
        "[error] <0.#.0>     supervisor: {<0.#.0>,ra_server_sup}\n    errorContext: shutdown\n    reason: reached_max_restart_intensity",
    ),
    (
        "uncaught-exception",
        "Exception in thread \"raft-#\" java.lang.IllegalStateException: gap in the log",
    ),
    ("runtime-abort", "Fatal Python error: Aborted"),
];

fn fill_in(rng: &mut ChaCha8Rng, template: &str) -> String {
    let mut line = String::new();
    for (index, part) in template.split('#').enumerate() {
        if index > 0 {
            line.push_str(&rng.random_range(1..60).to_string());
        }
        line.push_str(part);
    }
    line
}

/// Logs of healthy processes. Bugs: a line of a broken one, as in [`BROKEN`].
pub(super) fn family() -> Family {
    let bug = |(kind, _): &'static (&str, &str)| {
        Bug::new(kind).found_by("logs", std::slice::from_ref(kind))
    };
    Family {
        name: "logs",
        judge_all: None,
        judges: vec![Judge::new("logs")],
        bugs: BROKEN.iter().map(bug).collect(),
        make: Box::new(|seed, bug| {
            let mut rng = Seed(seed).stream("selftest logs").draw(0);
            let mut logs = Vec::new();
            for node in 1..=NODES {
                let count = rng.random_range(LINES);
                let lines = (0..count).filter_map(|_| {
                    let template = HEALTHY.choose(&mut rng)?;
                    Some(fill_in(&mut rng, template))
                });
                logs.push((format!("n{node}"), lines.collect::<Vec<_>>()));
            }
            if let Some(bug) = bug {
                let (_, lines) = &mut logs[rng.random_range(0..NODES)];
                let at = rng.random_range(0..=lines.len());
                lines.insert(at, fill_in(&mut rng, BROKEN[bug].1));
            }
            let log = |(node, lines): (String, Vec<String>)| (node, lines.join("\n"));
            Some(SimulatedRun {
                logs: logs.into_iter().map(log).collect(),
                ..SimulatedRun::of_history(History::default(), Meta::default())
            })
        }),
    }
}
