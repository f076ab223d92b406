//! One defect has one signature, in every run.

use harness_checkers::{registry, selftest};
use harness_core::{
    facts::{FIGURE, FaultFacts, UnknownCause},
    fault::{Evidence, FaultRecord},
    history::History,
    meta::{Meta, NodeMeta, ProcessExit},
    verdict::{CheckInput, CheckResult, LogText, Unlimited},
};
use harness_report::signature::signatures;
use harness_run::{check::merge, load::LoadedRun, store::RunFolder};

use super::*;

/// The witness names the join that was cut short. The cause is in the forced removals that followed.
#[test]
fn the_ghost_that_a_refused_removal_leaves_is_known_and_a_later_release_is_named() {
    let folder = Folder::new();
    let archive = fs::File::open(golden("ghost-after-refused-removal.tar.gz")).unwrap();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive));
    archive.unpack(folder.path()).unwrap();
    let check = || {
        let text = stdout(&folder.command("check ghost-after-refused-removal", 1));
        Vec::from_iter(text.split_whitespace()).join(" ")
    };
    let known = "known: A removal that fails in raft has deleted the member's row";
    let text = check();
    assert_eq!(text.matches(known).count(), 1, "{text}");
    assert!(!text.contains("new:"), "{text}");
    assert!(!text.contains("last seen"), "{text}");

    edit(
        &folder.at("ghost-after-refused-removal/meta.json"),
        |meta| {
            meta["system_versions"]["microcluster"] = json!("v3.2.0");
        },
    );
    let remark = "(last seen on microcluster v3.1.0, but this is microcluster v3.2.0)";
    let text = check();
    assert!(text.contains(&format!("{known} {remark}")), "{text}");
}

#[test]
fn the_join_ghost_has_one_id_across_seeds_members_and_wordings() {
    let folder = Folder::with_runs();
    copy(&golden("killed-joiner"), &folder.at("other"));
    let text = stdout(&folder.command("check other", 1));
    assert!(text.contains(&format!("signature {GHOST_ID}  three-source-agreement: member left pending in database+truststore, at cluster.Join\n")), "{text}");
    for run in ["0263", "other"] {
        let found = &folder.answer(&format!("show {run}"))["signatures"];
        assert_eq!(column(found, "id"), [GHOST_ID]);
        assert_eq!(found[0]["symptoms"][0], "no-pending");
    }
    assert_eq!(folder.answer("show 5a3b")["signatures"], json!([]));
}

#[test]
fn a_finding_says_whether_it_is_known_and_whether_earlier_runs_have_it() {
    let folder = Folder::with_runs();
    let ghost = stdout(&folder.command("show 0263", 0));
    let known = "known: A joiner that dies in cluster.Join stays pending\n";
    assert!(ghost.contains(known), "{ghost}");
    let plant = |seed: u8| {
        let run = "run --system sim --workload set --plant lost-write --time-limit 1 --seed";
        stdout(&folder.command(&format!("{run} {seed}"), 1))
    };
    let (first, second) = (plant(1), plant(2));
    assert!(first.contains("    new: "), "{first}");
    assert!(second.contains("in 1 earlier run since 2"), "{second}");
}

#[test]
fn unrelated_faults_change_no_id_and_unrelated_failures_stay_visible() {
    let load = |run| {
        LoadedRun::load_without_history(RunFolder::at(&golden("released").join(run))).unwrap()
    };
    let (mut ghost, crash) = (load(GHOST), load(CRASH));
    let mut bystanders = ghost.faults.clone();
    for trigger in bystanders
        .iter_mut()
        .filter_map(|fault| fault.triggered.as_mut())
    {
        trigger.what = "aaa.Other entered, 1st time, pid 7 on n6".to_owned();
    }
    ghost
        .faults
        .splice(..0, bystanders.into_iter().chain(crash.faults));
    let mut verdict = ghost.verdict.unwrap();
    verdict.results.extend(crash.verdict.unwrap().results);
    let found = signatures(&ghost.meta, &verdict, &ghost.faults);
    assert_eq!(found.len(), 2, "{found:?}");
    assert_eq!((&*found[0].id, &*found[1].checker), (GHOST_ID, "crashes"));
}

/// Compares the signatures from sentences alone with those from facts alone: of the run, and of each witness by itself,
/// since a symptom has none. Returns the number of witnesses.
fn assert_same_ids(input: &CheckInput<'_>, results: Vec<CheckResult>) -> usize {
    let mut faults = input.faults.to_vec();
    for fault in &mut faults {
        let text = FaultFacts::text(|facts| *facts = fault.facts());
        fault.evidence = vec![Evidence {
            node: "n1".into(),
            text,
        }];
        fault
            .triggered
            .iter_mut()
            .for_each(|trigger| trigger.what.clear());
    }
    let mut cases = Vec::new();
    for result in &results {
        for (at, witness) in result.witnesses.iter().enumerate() {
            let mut alone = result.clone();
            alone.witnesses = vec![witness.clone()];
            if let Some(facts) = alone.figures.get_mut(FIGURE) {
                facts["witnesses"] = json!([facts["witnesses"][at]]);
            }
            cases.push(vec![alone]);
        }
    }
    let count = cases.len();
    for case in cases.into_iter().chain([results]) {
        let (mut stored, mut reworded) = (merge(case.clone()), merge(case));
        for (old, new) in stored.results.iter_mut().zip(&mut reworded.results) {
            // These checkers and kinds of witnesses were never stored without facts.
            let has_newer_kind = old.witnesses.iter().any(|witness| {
                ["supervisor-gave-up", "uncaught-exception"].contains(&witness.kind.as_str())
            });
            let newer_checkers = [
                "api",
                "digests",
                "holdings",
                "raft-rules",
                "requests",
                "revisions",
                "service",
                "sql-errors",
                "stream",
                "wrong-requests",
            ];
            if !has_newer_kind && !newer_checkers.contains(&old.checker.as_str()) {
                old.figures.remove(FIGURE);
            }
            for witness in &mut new.witnesses {
                witness.title = "n1 is odd.".into();
                witness.story = "n2 is not in raft, and died of SIGBUS.".into();
            }
            let verified = |result| registry::verify(&Value::Null, input, result);
            assert_eq!(verified(old), verified(new), "{old:?}");
        }
        assert_eq!(
            signatures(input.meta, &stored, input.faults),
            signatures(input.meta, &reworded, &faults)
        );
    }
    count
}

#[test]
fn every_planted_witness_has_one_id_from_facts_and_from_sentences() {
    let mut count = 0;
    selftest::each_planted(&mut |input, results| count += assert_same_ids(input, results));
    assert!(count > 200, "{count}");
}

#[test]
fn every_golden_run_has_the_same_ids_from_facts_and_from_sentences() {
    let (mut folders, mut count) = (vec![golden("")], 0);
    while let Some(path) = folders.pop() {
        if !path.join("meta.json").exists() {
            let entries = std::fs::read_dir(path).into_iter().flatten();
            folders.extend(entries.map(|entry| entry.unwrap().path()));
            continue;
        }
        let run = LoadedRun::load(RunFolder::at(&path)).unwrap();
        let logs = run.log_texts();
        let input = run.input(&logs);
        let mut results = harness_checkers::membership::judge_membership(&input, &Unlimited);
        for name in ["crashes", "logs", "procedures"] {
            let checker = registry::checker(name, &Value::Null).unwrap();
            results.push(checker.check(&input, &Unlimited));
        }
        count += assert_same_ids(&input, results);
    }
    assert!(count >= 8, "{count}");
}

#[test]
fn the_cause_of_an_unknown_verdict_does_not_depend_on_quoted_text() {
    let reply = br#"{:process 0 :type :invoke :f :read} {:process 0 :type :info :f :read :error [:garbage "out of time"]}"#;
    let history = harness_core::format::read(reply, harness_core::format::Format::Edn).unwrap();
    let never = format!(
        "{}: it waited for out of memory",
        harness_core::fault::NEVER_FIRED
    );
    let faults = [FaultRecord {
        problems: vec![never],
        ..FaultRecord::default()
    }];
    let meta = Meta::default();
    let input = CheckInput {
        faults: &faults,
        ..CheckInput::of_history(&history, &meta)
    };
    for (name, cause) in [
        ("faults", UnknownCause::TriggerNeverFired),
        ("stats", UnknownCause::ClientReply),
    ] {
        let checker = registry::checker(name, &Value::Null).unwrap();
        assert_eq!(checker.check(&input, &Unlimited).cause(), cause);
    }
}

/// The words of the signatures of a node that logs `text` and then ends.
fn after_logging(text: &str, signal: Option<i32>, code: Option<i32>) -> Vec<String> {
    let exit = ProcessExit {
        pid: 7,
        code,
        signal,
        core: false,
        wall_ns: 0,
        expected: false,
    };
    let node = NodeMeta {
        name: "n2".to_owned(),
        exits: vec![exit],
        ..NodeMeta::default()
    };
    let (meta, history) = (
        Meta {
            nodes: vec![node],
            ..Meta::default()
        },
        History::default(),
    );
    let logs = [LogText {
        node: "n2",
        path: "out.log",
        bytes: text.as_bytes(),
    }];
    let input = CheckInput {
        logs: &logs,
        ..CheckInput::of_history(&history, &meta)
    };
    let results = ["crashes", "logs"].map(|name| {
        registry::checker(name, &Value::Null)
            .unwrap()
            .check(&input, &Unlimited)
    });
    column(
        &json!(signatures(&meta, &merge(results.into()), &[])),
        "words",
    )
}

#[test]
fn a_crash_is_named_by_its_last_message_without_what_varies() {
    let assertion = "demo: src/replication.c:1402: applyChange: Assertion `entry->type == RAFT_CHANGE' failed.\n";
    let named = "logs: assertion `entry->type == RAFT_CHANGE' failed in applyChange";
    assert_eq!(after_logging(assertion, Some(6), None), [named]);
    let other_build = assertion.replace("1402", "977") + "SIGABRT: abort\nPC=0x7f m=3\n";
    assert_eq!(after_logging(&other_build, None, Some(2)), [named]);
    assert_eq!(
        after_logging(assertion, Some(11), None),
        ["crashes: process died of SIGSEGV", named]
    );
    let segment = "Error: start: closed segment 0000000000000090-0000000000000099 is past last snapshot snapshot-1-64-123";
    assert_eq!(
        after_logging(segment, None, Some(1)),
        ["logs: restart-failure: closed segment … is past last snapshot …"]
    );
    let fatal = "panic: runtime error: index out of range [7]";
    assert_eq!(
        after_logging(fatal, None, Some(2)),
        ["logs: fatal panic: runtime error: index out of range …"]
    );
    let survived = "2026/12/01 04:00:00 http: panic serving 10.0.0.3:5112: runtime error: index out of range [4]";
    assert_eq!(
        after_logging(survived, None, Some(2)),
        [
            "crashes: process exited with code 2",
            "logs: panic: runtime error: index out of range …"
        ]
    );
}

#[test]
fn a_dead_thread_or_task_is_named_by_its_exception() {
    let java = "\njava.lang.IllegalStateException: gap\n\tat a.B.run(B.java:7)\n";
    for line in [
        "[2027-01-01 12:00:00,000] ERROR Uncaught exception in thread 'data-plane-kafka-network-thread-1': (org.apache.kafka.common.utils.KafkaThread)",
        "[2027-01-01 12:00:00,000] ERROR [ReplicaFetcherThread-0-2]: Error due to (kafka.server.ReplicaFetcherThread)",
        "ERROR [CompactionExecutor:1] 2027-01-01 12:00:00,000 JVMStabilityInspector.java:70 - Exception in thread Thread[CompactionExecutor:1,5,main]",
    ] {
        let named = "logs: uncaught-exception: java.lang.IllegalStateException";
        assert_eq!(
            after_logging(&(line.to_owned() + java), None, Some(0)),
            [named]
        );
    }
    let task = "ERROR:asyncio:Task exception was never retrieved
future: <Task finished name='Task-2' coro=<beat() done, defined at /a.py:2> exception=KeyError('term')>";
    assert_eq!(
        after_logging(task, None, Some(0)),
        ["logs: uncaught-exception: KeyError"]
    );
    for handled in [
        "[2027-01-01 12:00:00,000] ERROR Uncaught exception in scheduled task 'flush' (kafka.utils.KafkaScheduler)",
        "[2027-01-01 12:00:00,000] ERROR [Controller id=1] Error due to a lost session, retrying",
    ] {
        assert!(after_logging(&(handled.to_owned() + java), None, Some(0)).is_empty());
    }
}

#[test]
fn a_recorded_cause_gives_a_crash_its_own_id_and_the_general_id_still_selects_it() {
    let folder = Folder::with_runs();
    let id_with = |cause: &str| {
        super::edit(&folder.at(CRASH).join("meta.json"), |meta| {
            let nodes = meta["nodes"].as_array().unwrap().iter();
            let exits = nodes.flat_map(|node| node["exits"].as_array().unwrap());
            let causes = exits.map(|exit| (format!("{}@{}", exit["pid"], exit["wall_ns"]), cause));
            meta["workload_options"]["exit_causes"] = causes.collect::<Value>();
        });
        folder.command("check 04c9", 1);
        let run = LoadedRun::load(RunFolder::at(&folder.at(CRASH))).unwrap();
        let verdict = run.verdict.as_ref().unwrap();
        let signature = signatures(&run.meta, verdict, &run.faults).remove(0);
        assert_eq!(
            signature.words,
            format!("crashes: process died of SIGSEGV: {cause}")
        );
        assert_eq!(signature.general_id(), CRASH_ID);
        signature
    };
    let (one, other) = (id_with("in walRead"), id_with("in uvSendWriteCb"));
    assert!(one.has_id(CRASH_ID) && !one.has_id(&other.id));
    assert!(!one.has_like_detail(&other));
    assert_eq!(folder.listed(&format!("--signature {CRASH_ID}")), "04c9");
}
