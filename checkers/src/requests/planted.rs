//! Simulated runs in which a request does not get its expected outcome.
//!
//! The checker must report each of these symptoms in a healthy cluster, and none of them after an event that excuses it.

use std::time::Duration;

use harness_core::{
    event::{ANSWERED_ERROR, OpError},
    fault::FaultRecord,
    history::Outcome,
    membership::{DATA_WRITE, JOIN, REMOVE},
    meta::{
        NodeMeta, ProcessExit,
        observed::Observed,
        record::{
            Measurements, MembershipSettings,
            requests::{
                DocumentedRefusal, EFFECT_LATE, FAILED, HOOK_SKIPPED, HookNodes, LoggedHooks,
                PromisedHook, PromptSource, RequestRules, RoleRequest, RoleRequestEnd, STALLED,
                START_EXITED, START_UNREADY, STOP, STOP_HUNG, TOO_SLOW,
            },
        },
    },
    view::{Member, Reading, Source, UnreadKind, View},
};
use serde_json::{Value, json};

use super::NAME;
use crate::{
    selftest::family::{Bug, ExpectedKinds, Family, Judge, SimulatedRun},
    service::MS,
};

pub(super) const SECOND: u64 = 1_000 * MS;
const BOUND_S: u64 = 20;
const RECOVERY_S: u64 = 10;
/// When the planted request begins. The excuses are placed around this time.
pub(super) const REQUEST_S: u64 = 100;
/// Too long for a request that succeeds, and for a start after the time to recover.
const TOO_LONG_S: u64 = 2 * BOUND_S + 5;
pub(super) const REJECTED: &str = "rejected";
pub(super) const BUSY: &str = "busy";
const ANNOUNCEMENT: &str = "hooks are logged";
pub(super) const HEARTBEAT: &str = "hook heartbeat";
const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];

/// A bug's name, the kinds of its witnesses, and what it adds to a healthy run.
type PlantedBug = (&'static str, ExpectedKinds, fn(&mut SimulatedRun));

const BUGS: [PlantedBug; 11] = [
    ("removal-answers-500", &[FAILED], fail_removal),
    ("join-takes-too-long", &[TOO_SLOW], |run| {
        request(
            run,
            REQUEST_S,
            TOO_LONG_S,
            JOIN,
            json!({"member": "n4"}),
            None,
        );
    }),
    ("dead-member-cannot-be-removed", &[FAILED], |run| {
        run.faults.push(fault("kill", "n3", 10, 200));
        let value = json!({"member": "n3", "force": true});
        request(run, REQUEST_S, 1, REMOVE, value, Some(ANSWERED_ERROR));
    }),
    ("transfer-fails", &[FAILED], |run| {
        let span_ns = (REQUEST_S * SECOND, (REQUEST_S + 1) * SECOND);
        let end = RoleRequestEnd::Failed("transfer failed".to_owned());
        Measurements::update(&mut run.meta, |measured| {
            measured.step_facts.role_requests = vec![RoleRequest::new("n2", None, span_ns, end)];
        });
    }),
    ("write-is-rejected", &[FAILED], |run| {
        request(run, REQUEST_S, 1, DATA_WRITE, json!(1), Some(REJECTED));
    }),
    ("writes-stay-busy", &[STALLED], |run| {
        for second in REQUEST_S..REQUEST_S + TOO_LONG_S {
            request(run, second, 1, DATA_WRITE, json!(second), Some(BUSY));
        }
    }),
    ("first-to-start-exits", &[START_EXITED], exit_alone),
    ("start-never-ends", &[START_UNREADY], stay_unready),
    ("stop-never-ends", &[STOP_HUNG], hang_in_stop),
    ("hook-is-skipped", &[HOOK_SKIPPED], |run| {
        remove_with_hooks(run, "hook other force false");
    }),
    ("removed-stays-trusted", &[EFFECT_LATE], keep_trusting),
];

pub(super) fn rules() -> RequestRules {
    let mut rules = RequestRules::new(
        Duration::from_secs(BOUND_S),
        Duration::from_secs(RECOVERY_S),
    );
    rules.removes_down_member = true;
    rules.data_errors = vec![REJECTED.to_owned()];
    let hook = PromisedHook::new(REMOVE, HookNodes::OtherMembers, "gone", "name {member}");
    rules.hooks = Some(LoggedHooks::new(ANNOUNCEMENT, vec![hook]));
    rules.prompt_source = Some(PromptSource::new(Source::Truststore, HEARTBEAT));
    rules.or_refused(DocumentedRefusal::of(&[REMOVE]).with_kind(BUSY))
}

/// Three members that all vote, a node that stands by, and one write that succeeds.
pub(super) fn healthy_run() -> SimulatedRun {
    let mut run = SimulatedRun::with_phase("load", 0);
    run.meta.nodes.push(NodeMeta {
        name: "n4".to_owned(),
        ..NodeMeta::default()
    });
    let members = Vec::from(MEMBERS.map(str::to_owned));
    let mut observed = Observed::default();
    observed.voters = (0..40)
        .map(|round| (round * 5 * SECOND, members.clone()))
        .collect();
    observed.leaders = vec![(0, Some("n1".to_owned()))];
    observed.store_in(&mut run.meta);
    MembershipSettings::update(&mut run.meta, |settings| {
        settings.initial_members = Some(members)
    });
    request(&mut run, 0, 1, DATA_WRITE, json!(0), None);
    run
}

/// Adds an operation. With an error kind it ends as `info`.
pub(super) fn request(
    run: &mut SimulatedRun,
    start_s: u64,
    length_s: u64,
    f: &str,
    value: Value,
    error_kind: Option<&str>,
) {
    let outcome = error_kind.map_or(Outcome::Ok, |_| Outcome::Info);
    run.push(start_s * SECOND, "n1", f, outcome, [value.clone(), value]);
    if let Some(operation) = run.history.operations.last_mut() {
        operation.completed_ns = Some((start_s + length_s) * SECOND);
        operation.error = error_kind.map(|kind| OpError::new(kind, "it went wrong").into());
    }
}

pub(super) fn fault(kind: &str, node: &str, from_s: u64, until_s: u64) -> FaultRecord {
    FaultRecord {
        kind: kind.to_owned(),
        nodes: vec![node.to_owned()],
        keeps_node_down: kind == "kill",
        intended_ns: from_s * SECOND,
        asked_ns: Some(from_s * SECOND),
        observed_ns: Some(from_s * SECOND),
        heal_asked_ns: Some(until_s * SECOND),
        healed_ns: Some(until_s * SECOND),
        ..FaultRecord::default()
    }
}

pub(super) fn fail_removal(run: &mut SimulatedRun) {
    let value = json!({"member": "n3"});
    request(run, REQUEST_S, 3, REMOVE, value, Some(ANSWERED_ERROR));
}

/// n3 is removed. n1 logs the promised hook, and n2 logs this line. n2 has logged the hook a minute before, too.
pub(super) fn remove_with_hooks(run: &mut SimulatedRun, line_of_n2: &str) {
    const PROMISED: &str = "hook gone name n3";
    request(run, REQUEST_S, 3, REMOVE, json!({"member": "n3"}), None);
    let stamp = |second: u64| format!("1970-01-01T00:{:02}:{:02}Z", second / 60, second % 60);
    let (before, during) = (stamp(REQUEST_S - 60), stamp(REQUEST_S + 1));
    for (node, line) in [("n1", PROMISED), ("n2", line_of_n2)] {
        let log = format!("{before} {ANNOUNCEMENT}\n{before} {PROMISED}\n{during} {line}\n");
        run.logs.push((node.to_owned(), log));
    }
}

/// A second after the removal of n3, the truststore of n2 still lists it.
pub(super) fn keep_trusting(run: &mut SimulatedRun) {
    remove_with_hooks(run, "hook gone name n3");
    let log = format!("1970-01-01T00:00:01Z {ANNOUNCEMENT}\n");
    run.logs.push(("n3".to_owned(), log));
    let members = MEMBERS.map(|name| Member {
        name: Some(name.to_owned()),
        ..Member::default()
    });
    run.views.push(View {
        sample: 0,
        source: Source::Truststore,
        label: None,
        node: "n2".into(),
        start_ns: (REQUEST_S + 4) * SECOND,
        end_ns: (REQUEST_S + 4) * SECOND + MS,
        reading: Reading::Members(members.into()),
        raft: None,
    });
}

/// All members are killed. The first that is started exits before the others follow.
fn exit_alone(run: &mut SimulatedRun) {
    for (position, node) in (0..).zip(MEMBERS) {
        let started_s = REQUEST_S + position * 5;
        run.faults
            .push(fault("kill", node, REQUEST_S - 5, started_s));
    }
    run.meta.nodes[0].exits.push(ProcessExit {
        pid: 7,
        code: Some(1),
        signal: None,
        core: false,
        wall_ns: (REQUEST_S + 2) * SECOND,
        expected: false,
    });
}

/// The database of n2 answers until its daemon is killed, and never after the start.
fn stay_unready(run: &mut SimulatedRun) {
    let killed_s = REQUEST_S - 5;
    run.faults.push(fault("kill", "n2", killed_s, REQUEST_S));
    for second in killed_s - 5..REQUEST_S + TOO_LONG_S {
        let silence = Reading::Unread {
            kind: UnreadKind::Refused,
            message: "still starting".to_owned(),
        };
        run.views.push(View {
            sample: second,
            source: Source::Database,
            label: None,
            node: "n2".into(),
            start_ns: second * SECOND,
            end_ns: second * SECOND + MS,
            reading: if second < killed_s {
                Reading::Members(Vec::new())
            } else {
                silence
            },
            raft: None,
        });
    }
}

/// n2 ignores its stop, so the heal kills it.
pub(super) fn hang_in_stop(run: &mut SimulatedRun) {
    let killed_s = REQUEST_S + TOO_LONG_S;
    run.faults.push(FaultRecord {
        observed_ns: None,
        ..fault(STOP, "n2", REQUEST_S, killed_s)
    });
    run.meta.nodes[1].exits.push(ProcessExit {
        pid: 7,
        code: None,
        signal: Some(9),
        core: false,
        wall_ns: killed_s * SECOND,
        expected: true,
    });
}

/// Causes that excuse every planted bug. They come before the bug in the history.
const EXCUSES: [fn(&mut SimulatedRun); 3] = [
    |run| run.faults.push(fault("bitflip", "n1", 5, 6)),
    |run| {
        request(
            run,
            5,
            1,
            JOIN,
            json!({"member": "n5"}),
            Some(ANSWERED_ERROR),
        )
    },
    |run| {
        Measurements::update(&mut run.meta, |measured| {
            measured.shell_steps_ns = vec![(SECOND, SECOND)]
        })
    },
];

/// Without a bug, the seed chooses a symptom and its excuse.
fn simulate(seed: u64, bug: Option<usize>) -> SimulatedRun {
    let mut run = healthy_run();
    let seed = usize::try_from(seed).unwrap_or_default();
    match bug {
        Some(_) => run
            .faults
            .push(fault("partition", "n1", 2, 3 + seed as u64 % 30)),
        None => {
            // An expected failure of the join keeps it from being a breach of its own.
            Measurements::update(&mut run.meta, |measured| {
                measured.step_facts.expected_failures_ns = vec![(5 * SECOND, 6 * SECOND)];
            });
            EXCUSES[seed / BUGS.len() % EXCUSES.len()](&mut run);
        }
    }
    let (_, _, plant) = BUGS[bug.unwrap_or(seed % BUGS.len())];
    plant(&mut run);
    run
}

pub(super) fn family() -> Family {
    let bug = |(name, kinds, _): &PlantedBug| Bug::new(name).found_by(NAME, kinds);
    Family {
        name: NAME,
        judge_all: None,
        judges: vec![Judge {
            options: json!(rules()),
            ..Judge::new(NAME)
        }],
        bugs: BUGS.iter().map(bug).collect(),
        make: Box::new(|seed, bug| Some(simulate(seed, bug))),
    }
}
