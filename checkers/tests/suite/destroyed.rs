//! What the checkers say if a system destroys its data, and no read shows a plain loss.

use harness_checkers::{registry, verify::Verification};
use harness_core::{
    event::{OpError, Process},
    history::{History, Operation, Outcome},
    meta::{
        Meta, NodeMeta, Outage, Phase, ProcessExit,
        record::{DrainState, Measurements},
    },
    signature::signatures,
    verdict::{
        CheckInput, CheckResult, Unlimited,
        Verdict::{Invalid, Unknown, Valid},
        VerdictFile,
    },
};
use serde_json::{Value, json};

use crate::common::{edn, judge_edn};

const SECOND_NS: u64 = 1_000_000_000;
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const HEALED_S: u64 = 10;
const FINAL_READS_S: u64 = 100;
const UNAVAILABLE: &[&str] = &["data-unavailable"];
const GONE: &[&str] = &["data-gone"];

/// A result, or the kind of an error.
type Answer<'a> = Result<Value, &'a str>;

struct Run {
    history: History,
    meta: Meta,
}

impl Run {
    /// One write is acknowledged, and the nodes of `serving` accept writes after the heal.
    fn after(f: &str, write: Value, serving: &[&str]) -> Self {
        let phase = |name: &str, start_s: u64| Phase {
            name: name.to_owned(),
            start_ns: (start_s * SECOND_NS).cast_signed(),
            end_ns: Some(i64::MAX),
        };
        let node = |name: &str| NodeMeta {
            name: name.to_owned(),
            ..NodeMeta::default()
        };
        let meta = Meta {
            phases: vec![
                phase("recover", HEALED_S),
                phase("final-reads", FINAL_READS_S),
            ],
            nodes: NODES.map(node).into(),
            ..Meta::default()
        };
        let history = History::default();
        let mut run = Self { history, meta };
        run.add(1, "n1", f, &write, Ok(write.clone()));
        for node in NODES {
            match serving.contains(&node) {
                true => run.add(
                    HEALED_S,
                    node,
                    "availability",
                    &Value::Null,
                    Ok(Value::Null),
                ),
                false => run.add(90, node, "availability", &Value::Null, Err("refused")),
            }
        }
        run
    }

    /// Adds an operation that takes a second.
    fn add(&mut self, at_s: u64, node: &str, f: &str, input: &Value, answer: Answer<'_>) {
        let index = self.history.event_count;
        self.history.event_count += 2;
        let error = answer.as_ref().err().map(|kind| OpError::new(*kind, "no"));
        self.history.operations.push(Operation {
            index,
            invoked_ns: at_s * SECOND_NS,
            process: Process::Client(index),
            node: Some(node.into()),
            f: f.into(),
            input: input.clone().into(),
            outcome: error.as_ref().map_or(Outcome::Ok, |_| Outcome::Fail),
            completed_index: Some(index + 1),
            completed_ns: Some((at_s + 1) * SECOND_NS),
            output: answer.unwrap_or_default().into(),
            error: error.map(Into::into),
        });
    }

    /// Each node gives its answer once a second.
    fn end_with(mut self, f: &str, input: Value, length_s: u64, answers: [Answer<'_>; 3]) -> Self {
        for at_s in FINAL_READS_S..FINAL_READS_S + length_s {
            for (node, answer) in NODES.into_iter().zip(&answers) {
                self.add(at_s, node, f, &input, answer.clone());
            }
        }
        self
    }

    fn judge(&self, checker: &str) -> CheckResult {
        let input = CheckInput::of_history(&self.history, &self.meta);
        let made = registry::checker(checker, &Value::Null).unwrap();
        let result = made.check(&input, &Unlimited);
        for finding in registry::verify(&Value::Null, &input, &result) {
            assert_eq!(finding, Verification::Confirmed, "{result:?}");
        }
        result
    }

    /// The kinds of the witnesses about data.
    fn unread(&self) -> Vec<String> {
        let result = self.judge("availability");
        assert_eq!(result.verdict == Invalid, !result.witnesses.is_empty());
        let kinds = result.witnesses.into_iter().map(|witness| witness.kind);
        kinds.filter(|kind| kind != "not-recovered").collect()
    }
}

fn all_fail(kind: &str) -> [Answer<'_>; 3] {
    [Err(kind), Err(kind), Err(kind)]
}

fn set_that_answers(serving: &[&str], answers: [Answer<'_>; 3]) -> Run {
    Run::after("add", json!(7), serving).end_with("read", Value::Null, 31, answers)
}

#[test]
fn data_that_no_member_returns_is_invalid_in_every_workload() {
    let transfer = json!({"from": 0, "to": 1, "amount": 1});
    for (write_f, write, read_f, read) in [
        ("add", json!(7), "read", Value::Null),
        ("transfer", transfer, "read", Value::Null),
        ("write", json!([3, 7]), "read", json!([3, null])),
        ("write", json!([3, 7]), "receipts", Value::Null),
        (
            "txn",
            json!([["append", 3, 7]]),
            "txn",
            json!([["r", 3, null]]),
        ),
        ("enqueue", json!(7), "dequeue", Value::Null),
    ] {
        for (error, expected) in [
            ("no-leader", UNAVAILABLE),
            ("timeout", UNAVAILABLE),
            ("missing", GONE),
        ] {
            let run = Run::after(write_f, write.clone(), &NODES);
            let run = run.end_with(read_f, read.clone(), 31, all_fail(error));
            assert_eq!(run.unread(), expected, "{write_f} {read_f} {error}");
        }
    }
}

#[test]
fn one_member_proves_a_loss_only_if_it_is_certain() {
    let has_it = || Ok(json!([7]));
    for (answers, expected) in [
        ([has_it(), has_it(), Err("missing")], GONE),
        ([has_it(), has_it(), Err("sql-missing-table")], GONE),
        ([has_it(), Err("no-leader"), Err("no-leader")], &[]),
        ([Err("behind"), Err("no-leader"), Err("no-leader")], &[]),
        (
            [Err("client-died"), Err("no-leader"), Err("no-leader")],
            &[],
        ),
        (all_fail("garbage"), &[]),
    ] {
        let run = set_that_answers(&NODES, answers.clone());
        assert_eq!(run.unread(), expected, "{answers:?}");
    }
}

#[test]
fn failed_reads_prove_nothing_without_data_time_or_a_majority() {
    let never_written = Run::after("write", json!([3, 7]), &NODES);
    let never_written = never_written.end_with("read", json!([4, null]), 31, all_fail("missing"));
    let short = Run::after("add", json!(7), &NODES);
    let short = short.end_with("read", Value::Null, 20, all_fail("missing"));
    let mut interrupted = set_that_answers(&NODES, all_fail("missing"));
    interrupted.meta.phases[1].end_ns = None;
    let mut out_of_reach = set_that_answers(&NODES, all_fail("timeout"));
    out_of_reach.meta.nodes[0].outages.push(Outage {
        from_ns: FINAL_READS_S * SECOND_NS,
        until_ns: None,
        restarted: false,
    });
    let mut outgrown = Run::after("add", json!(7), &NODES);
    outgrown.add(95, "n1", "read", &Value::Null, Ok(json!([7])));
    let outgrown = outgrown.end_with("read", Value::Null, 31, all_fail("timeout"));
    let no_majority = set_that_answers(&["n1"], all_fail("no-leader"));
    let runs = [
        never_written,
        short,
        interrupted,
        out_of_reach,
        outgrown,
        no_majority,
    ];
    for (number, run) in runs.iter().enumerate() {
        assert!(run.unread().is_empty(), "{number}");
    }
    assert_eq!(
        set_that_answers(&["n1"], all_fail("missing")).unread(),
        GONE
    );
}

#[test]
fn a_crash_of_one_member_does_not_hide_that_the_others_have_no_data() {
    let mut run = set_that_answers(&["n2", "n3"], all_fail("no-leader"));
    run.meta.nodes[1].exits.push(ProcessExit {
        pid: 7,
        code: Some(1),
        signal: None,
        core: false,
        wall_ns: 5 * SECOND_NS,
        expected: false,
    });
    let verdict = VerdictFile {
        format_version: 1,
        verdict: Invalid,
        results: vec![run.judge("availability"), run.judge("crashes")],
    };
    let found = signatures(&run.meta, &verdict, &[]);
    let kinds = Vec::from_iter(found.iter().map(|signature| signature.kind.as_str()));
    assert_eq!(kinds, ["not-recovered", "data-unavailable", "exit"]);
}

#[test]
fn a_member_that_fails_the_drain_does_not_hide_an_emptied_queue() {
    for (length_s, expected) in [(31, Invalid), (20, Unknown)] {
        let answers = [Err("empty"), Err("empty"), Err("refused")];
        let run = Run::after("enqueue", json!(7), &NODES);
        let mut run = run.end_with("dequeue", Value::Null, length_s, answers);
        Measurements::update(&mut run.meta, |it| it.drain = Some(DrainState::Unfinished));
        assert_eq!(run.judge("total-queue").verdict, expected, "{length_s}");
    }
}

#[test]
fn null_is_what_a_store_has_before_the_first_write_and_after_a_loss() {
    let add = || edn(0, "add", "3", ("ok", "3"), "");
    let read = |value| edn(1, "read", "nil", ("ok", value), "");
    for (checker, whole) in [("counter", "3"), ("set-full", "[3]")] {
        let healthy = [read("nil"), add(), read(whole)].concat();
        assert_eq!(judge_edn(checker, &Value::Null, &healthy).verdict, Valid);
        let emptied = healthy + &read("nil");
        assert_eq!(judge_edn(checker, &Value::Null, &emptied).verdict, Invalid);
    }
}

#[test]
fn a_recovery_does_not_excuse_what_was_lost_before_it() {
    for (before_recovery, expected) in [("[3]", Valid), ("[]", Invalid)] {
        let (asked, done) = ("{:member \"n1\"}", "{:member \"n1\", :held []}");
        let text = [
            edn(0, "add", "3", ("ok", "3"), ""),
            edn(0, "read", "nil", ("ok", before_recovery), ""),
            edn(0, "recover", asked, ("ok", done), ""),
            edn(0, "availability", "nil", ("ok", "nil"), ""),
            edn(0, "read", "nil", ("ok", "[]"), ""),
        ];
        let result = judge_edn("set-full", &json!({"linearizable": true}), &text.concat());
        assert_eq!(result.verdict, expected, "{}", result.summary);
    }
}
