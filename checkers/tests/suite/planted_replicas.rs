//! Histories and a log of real products, in which one replica was damaged on purpose.
//!
//! The scenarios of `harness/cli/tests/suite/live/replicas` made them.

use harness_checkers::{final_reads, registry};
use harness_core::{
    format::{self, Format},
    history::History,
    meta::{Meta, Phase},
    verdict::{CheckInput, CheckResult, LogText, Unlimited, Verdict},
};
use serde_json::Value;

use crate::common::judge;

const FOLDER: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/recorded/planted-replicas"
);

fn recorded(name: &str) -> String {
    std::fs::read_to_string(format!("{FOLDER}/{name}")).unwrap()
}

#[test]
fn the_replica_that_lacks_data_is_named() {
    for (system, final_reads_ns, lacking) in [
        ("etcd", 6_434_449_739, 11),
        ("nats", 5_999_146_353, 5),
        ("ovsdb", 5_582_387_698, 17),
        ("valkey", 6_503_938_857, 24),
    ] {
        let text = recorded(&format!("{system}.jsonl"));
        let history = format::read(text.as_bytes(), Format::Ours).unwrap();
        let mut meta = Meta::default();
        meta.phases.push(Phase {
            name: final_reads::PHASE.to_owned(),
            start_ns: final_reads_ns,
            end_ns: None,
        });
        let checker = registry::checker("set-full", &Value::Null).unwrap();
        let result = judge(&*checker, &history, &meta);
        assert_eq!(result.verdict, Verdict::Invalid, "{system}");
        let expected = format!("the last reads differ: n3 lacks {lacking}");
        assert!(result.summary.ends_with(&expected), "{}", result.summary);
    }
}

fn judge_log(text: &str) -> CheckResult {
    let (history, meta) = (History::default(), Meta::default());
    let logs = [LogText {
        node: "n2",
        path: "rabbitmq.log",
        bytes: text.as_bytes(),
    }];
    let input = CheckInput {
        logs: &logs,
        ..CheckInput::of_history(&history, &meta)
    };
    let checker = registry::checker("logs", &Value::Null).unwrap();
    checker.check(&input, &Unlimited)
}

#[test]
fn a_supervisor_that_gives_up_is_invalid_unless_it_serves_one_connection() {
    let of_replica = recorded("rabbitmq.txt");
    let of_channel = of_replica.replace("ra_server_sup", "rabbit_channel_sup");
    assert_eq!(judge_log(&of_channel).verdict, Verdict::Valid);

    let result = judge_log(&format!("{of_channel}{of_replica}{of_channel}"));
    assert_eq!(result.verdict, Verdict::Invalid);
    assert_eq!(result.figures["lines_by_kind"]["supervisor-gave-up"], 1);
    let (_, facts) = &result.witnesses_with_facts(&Meta::default())[0];
    assert_eq!(
        facts.detail.as_deref(),
        Some("supervisor-gave-up: ra_server_sup")
    );
}
