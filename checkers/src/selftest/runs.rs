//! Simulated runs for `availability`, `crashes` and `completeness`.

use harness_core::{
    event::{Event, EventType, OpError, Process},
    history::{History, pair},
    meta::{Meta, NodeData, NodeMeta, Outage, Phase, ProcessExit, Unread, record::RunSettings},
    order::OrderBy,
    seed::Seed,
};
use rand::{Rng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::family::{Bug, Family, Judge, SimulatedRun};

const NODES: usize = 5;
/// The recovery timeout.
const TIMEOUT_MS: u64 = 2_000;
/// Interval between attempts on a node.
const EVERY_MS: u64 = 100;
const ATTEMPT_MS: u64 = 20;
/// When the last fault was healed, milliseconds.
const HEALED_MS: u64 = 5_000;
const MS: u64 = 1_000_000;

fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

/// A node that does not serve in time after healing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FailedRecovery {
    Never,
    Late,
}

/// Generates attempts on each node until it serves. The `broken` node serves late or never.
fn attempts(
    rng: &mut ChaCha8Rng,
    broken: Option<(usize, FailedRecovery)>,
) -> Option<(History, Meta)> {
    let mut attempts = Vec::new();
    for node in 0..NODES {
        // Leave time for one more interval and for the attempt itself.
        let soon = rng.random_range(0..TIMEOUT_MS - EVERY_MS - ATTEMPT_MS);
        let serves_ms = match broken {
            Some((at, FailedRecovery::Never)) if at == node => None,
            Some((at, FailedRecovery::Late)) if at == node => Some(TIMEOUT_MS + soon),
            _ => Some(soon),
        };
        let mut at_ms = rng.random_range(1..EVERY_MS);
        loop {
            let serves = serves_ms.is_some_and(|serves| at_ms >= serves);
            attempts.push((HEALED_MS + at_ms, node, EventType::Invoke));
            let end = match serves {
                true => EventType::Ok,
                false => EventType::Fail,
            };
            attempts.push((HEALED_MS + at_ms + ATTEMPT_MS, node, end));
            if serves || at_ms > TIMEOUT_MS && serves_ms.is_none() {
                break;
            }
            at_ms += EVERY_MS;
        }
    }
    attempts.order_by_key(|(at_ms, node, _)| (*at_ms, *node));
    let events = (0..)
        .zip(attempts)
        .map(|(index, (at_ms, node, event_type))| Event {
            index,
            time_ns: at_ms * MS,
            process: Process::Client(node as u64),
            node: Some(name(node).into()),
            event_type,
            f: "availability".into(),
            value: Value::Null,
            error: (event_type == EventType::Fail).then(|| OpError::new("refused", "simulated")),
        });
    let mut meta = Meta {
        phases: vec![Phase {
            name: "recover".to_owned(),
            start_ns: (HEALED_MS * MS) as i64,
            end_ns: None,
        }],
        ..Meta::default()
    };
    RunSettings::update(&mut meta, |settings| {
        settings.recovery_timeout_ms = Some(TIMEOUT_MS);
        settings.live_nodes = Some((0..NODES).map(name).collect());
    });
    Some((pair(events.collect::<Vec<_>>()).ok()?, meta))
}

/// Attempts at each node until it serves. Bugs: 0 a node never does, 1 one does too late.
pub(crate) fn availability() -> Family {
    Family {
        name: "availability",
        judge_all: None,
        judges: vec![Judge::new("availability")],
        bugs: vec![
            Bug::new("never-back").found_by("availability", &["not-recovered"]),
            Bug::new("back-late").found_by("availability", &["not-recovered"]),
        ],
        make: Box::new(|seed, bug| {
            let mut rng = Seed(seed).stream("selftest availability").draw(0);
            let broken = bug.map(|bug| {
                let serves = [FailedRecovery::Never, FailedRecovery::Late][bug];
                (rng.random_range(0..NODES), serves)
            });
            let (history, meta) = attempts(&mut rng, broken)?;
            Some(SimulatedRun::of_history(history, meta))
        }),
    }
}

/// Start of the phase `collect`.
const COLLECTED_MS: u64 = HEALED_MS + 2 * TIMEOUT_MS;
/// The recorded reason for missing data.
const LOST: &str = "simulated: it does not answer any more";

/// Incomplete runs whose recorded part looks valid. Bugs: 0 a node died permanently, 1 a node's data was not
/// collected, 2 a node was rebooted from outside, 3 the harness was killed during the load.
pub(crate) fn gaps() -> Family {
    Family {
        name: "completeness",
        judge_all: None,
        judges: ["completeness", "availability", "crashes", "logs"]
            .map(Judge::new)
            .into(),
        bugs: vec![
            Bug::new("dead-node")
                .found_by("completeness", &["no-answer"])
                .found_by("availability", &["no-answer"])
                .found_by("crashes", &["not-read"])
                .found_by("logs", &["not-read"]),
            Bug::new("unread-node")
                .found_by("completeness", &["not-read"])
                .found_by("crashes", &["not-read"])
                .found_by("logs", &["not-read"]),
            Bug::new("restarted-node")
                .found_by("completeness", &["restarted"])
                .found_by("availability", &["no-answer"]),
            Bug::new("killed-midway")
                .found_by("completeness", &["cut-off"])
                .found_by("crashes", &["not-read"])
                .found_by("logs", &["not-read"]),
        ],
        make: Box::new(|seed, bug| {
            let mut rng = Seed(seed).stream("selftest completeness").draw(0);
            let at = rng.random_range(0..NODES);
            let silent = matches!(bug, Some(0 | 2)).then_some((at, FailedRecovery::Never));
            let (history, mut meta) = attempts(&mut rng, silent)?;
            let phase = |name: &str, start_ms: u64, end_ms: u64| Phase {
                name: name.to_owned(),
                start_ns: (start_ms * MS) as i64,
                end_ns: Some((end_ms * MS) as i64),
            };
            meta.phases = vec![
                phase("load", 0, HEALED_MS),
                phase("recover", HEALED_MS, COLLECTED_MS),
                phase("collect", COLLECTED_MS, COLLECTED_MS + ATTEMPT_MS),
            ];
            meta.time_limit_s = HEALED_MS as f64 / 1000.0;
            meta.nodes = (0..NODES)
                .map(|node| NodeMeta {
                    name: name(node),
                    // Ended by the harness when the run was over.
                    exits: vec![ProcessExit {
                        expected: true,
                        wall_ns: (COLLECTED_MS + 1) * MS,
                        ..exit(&mut rng, Some(SIGKILL), None)
                    }],
                    cores_visible: Some(true),
                    ..NodeMeta::default()
                })
                .collect();
            let harmless_log = |node| (name(node), "Error: database is locked".to_owned());
            let mut logs: Vec<_> = (0..NODES).map(harmless_log).collect();
            let from_ns = rng.random_range(1..HEALED_MS) * MS;
            let node = &mut meta.nodes[at];
            match bug {
                Some(bug @ (0 | 1)) => {
                    node.exits.clear();
                    logs.remove(at);
                    // Runs of the first release do not record `unread`.
                    if bug == 0 || rng.random_bool(0.5) {
                        let all = [NodeData::Exits, NodeData::CoreDumps, NodeData::Logs];
                        let why = LOST.to_owned();
                        node.unread = all
                            .map(|what| Unread {
                                what,
                                why: why.clone(),
                            })
                            .into();
                    }
                    if bug == 0 {
                        node.outages.push(outage(from_ns, None));
                    }
                }
                Some(2) => node.outages.push(outage(from_ns, Some(from_ns + MS))),
                Some(_) => {
                    meta.phases.truncate(1);
                    meta.phases[0].end_ns = None;
                    meta.nodes.iter_mut().for_each(|node| node.exits.clear());
                    logs.clear();
                }
                None => {}
            }
            Some(SimulatedRun {
                logs,
                ..SimulatedRun::of_history(history, meta)
            })
        }),
    }
}

/// An outage with an end is marked as a restart.
fn outage(from_ns: u64, until_ns: Option<u64>) -> Outage {
    Outage {
        from_ns,
        until_ns,
        restarted: until_ns.is_some(),
    }
}

const SIGKILL: i32 = 9;
const SIGTERM: i32 = 15;
/// SIGILL, SIGABRT, SIGBUS and SIGSEGV.
const CRASH_SIGNALS: [i32; 4] = [4, 6, 7, 11];

fn exit(rng: &mut ChaCha8Rng, signal: Option<i32>, code: Option<i32>) -> ProcessExit {
    ProcessExit {
        pid: rng.random_range(1_000..30_000),
        code,
        signal,
        core: false,
        wall_ns: rng.random_range(1..HEALED_MS * MS),
        expected: false,
    }
}

/// Runs in which faults stop processes. Bugs: 0 a crash signal, 1 a non-zero exit, 2 an unexpected SIGKILL,
/// 3 a core dump while stopping, 4 a stray core file.
pub(crate) fn crashes() -> Family {
    Family {
        name: "crashes",
        judge_all: None,
        judges: vec![Judge::new("crashes")],
        bugs: vec![
            Bug::new("own-signal").found_by("crashes", &["crash"]),
            Bug::new("exit-code").found_by("crashes", &["exit"]),
            Bug::new("unasked-kill").found_by("crashes", &["killed"]),
            Bug::new("core-on-stop").found_by("crashes", &["crash"]),
            Bug::new("core-dump").found_by("crashes", &["core-dump"]),
        ],
        make: Box::new(|seed, bug| {
            let mut rng = Seed(seed).stream("selftest crashes").draw(0);
            let mut nodes: Vec<NodeMeta> = (0..NODES)
                .map(|node| {
                    let exits = (0..rng.random_range(0..3))
                        .map(|_| {
                            let signal = [SIGKILL, SIGTERM].choose(&mut rng).copied();
                            ProcessExit {
                                expected: true,
                                ..exit(&mut rng, signal, None)
                            }
                        })
                        .collect();
                    NodeMeta {
                        name: name(node),
                        exits,
                        cores_visible: Some(true),
                        ..NodeMeta::default()
                    }
                })
                .collect();
            let broken = &mut nodes[rng.random_range(0..NODES)];
            let own = CRASH_SIGNALS.choose(&mut rng).copied();
            match bug {
                Some(0) => broken.exits.push(exit(&mut rng, own, None)),
                Some(1) => {
                    let code = rng.random_range(1..100);
                    broken.exits.push(exit(&mut rng, None, Some(code)));
                }
                Some(2) => broken.exits.push(exit(&mut rng, Some(SIGKILL), None)),
                Some(3) => {
                    let stopped = exit(&mut rng, Some(SIGTERM), None);
                    broken.exits.push(ProcessExit {
                        core: true,
                        expected: true,
                        ..stopped
                    });
                }
                Some(_) => broken.core_dumps.push("/var/crash/core.dqlite".to_owned()),
                None => {}
            }
            let meta = Meta {
                nodes,
                ..Meta::default()
            };
            Some(SimulatedRun::of_history(History::default(), meta))
        }),
    }
}
