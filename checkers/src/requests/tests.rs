use harness_core::{
    event::ANSWERED_ERROR,
    history::Outcome,
    membership::{DATA_WRITE, JOIN, REMOVE},
    meta::{
        observed::Observed,
        record::{Measurements, requests::FailedAssertion},
    },
    signature,
    verdict::{CheckResult, Checker, FORMAT_VERSION, Unlimited, Verdict, VerdictFile, Witness},
};
use serde_json::json;

use super::{
    RequestChecker, RequestRules,
    planted::{
        BUSY, HEARTBEAT, REJECTED, REQUEST_S, SECOND, fail_removal, fault, hang_in_stop,
        healthy_run, keep_trusting, remove_with_hooks, request, rules,
    },
};
use crate::{processor, selftest::family::SimulatedRun};

fn judged_by(rules: RequestRules, run: &SimulatedRun) -> CheckResult {
    run.with_input(|input| RequestChecker(rules).check(input, &Unlimited))
}

/// The breaches of a healthy run to which `build` adds something; empty if there are none.
fn breaches_by(rules: RequestRules, build: impl FnOnce(&mut SimulatedRun)) -> String {
    let mut run = healthy_run();
    build(&mut run);
    let result = judged_by(rules, &run);
    match result.verdict {
        Verdict::Invalid => result.summary,
        _ => String::new(),
    }
}

fn breaches(build: impl FnOnce(&mut SimulatedRun)) -> String {
    breaches_by(rules(), build)
}

fn settle_at(run: &mut SimulatedRun, second: u64) {
    Measurements::update(&mut run.meta, |measured| {
        let span_ns = (second * SECOND, second * SECOND + 1);
        measured.step_facts.settled_ns.push(span_ns);
    });
}

fn starve(run: &mut SimulatedRun, percent: u64) {
    starve_nodes(run, &["n1", "n2", "n3"], percent);
}

/// These nodes wait for a processor for this share of the whole run.
fn starve_nodes(run: &mut SimulatedRun, nodes: &[&str], percent: u64) {
    let line = |node: &&str| {
        let (end_ns, waited_ns) = (200 * SECOND, 2 * percent * SECOND);
        json!({"node": node, "start_ns": 0, "end_ns": end_ns, "waited_ns": waited_ns}).to_string()
    };
    let text = Vec::from_iter(nodes.iter().map(line)).join("\n");
    run.logs.push((processor::FILE.to_owned(), text));
}

fn change_leader_at(run: &mut SimulatedRun, second: u64) {
    let mut observed = Observed::of_run(&run.meta);
    observed.leaders.push((second * SECOND, Some("n2".into())));
    observed.store_in(&mut run.meta);
}

#[test]
fn a_fault_excuses_until_the_cluster_has_recovered() {
    for (kind, from_s, until_s, settled_s, expected) in [
        ("kill", 80, 85, None, "remove fails"),
        ("kill", 80, 95, None, ""),
        ("kill", 80, 95, Some(97), "remove fails"),
        ("kill", 80, 95, Some(94), ""),
        ("kill", 101, 110, None, ""),
        ("kill", 104, 110, None, "remove fails"),
        ("partition", 80, 84, None, "remove fails"),
        // A link may stay silent for as long as it was cut, whatever a step has seen.
        ("partition", 70, 84, Some(97), ""),
        ("io-error", 10, 11, Some(97), ""),
    ] {
        let found = breaches(|run| {
            run.faults.push(fault(kind, "n2", from_s, until_s));
            settled_s.into_iter().for_each(|at| settle_at(run, at));
            fail_removal(run);
        });
        assert_eq!(found, expected, "{kind} {from_s}..{until_s} {settled_s:?}");
    }
}

#[test]
fn only_a_valid_request_must_succeed() {
    for (f, value, expected) in [
        (JOIN, json!({"member": "n4"}), "join fails"),
        ("canary-join", json!({"member": "n4"}), "join fails"),
        (JOIN, json!({"member": "n3"}), ""),
        (JOIN, json!({"member": "n4", "fail_by": "port-taken"}), ""),
        (
            REMOVE,
            json!({"member": "n3", "force": true}),
            "force-remove fails",
        ),
        (REMOVE, json!({"member": "n4"}), ""),
        (REMOVE, json!({"member": "n3", "via": "n4"}), ""),
        (REMOVE, json!({"member": "n3", "direct": true}), ""),
        ("rename", json!({"member": "n3"}), "rename fails"),
        ("rebuild", json!({"member": "n3"}), ""),
    ] {
        let found = breaches(|run| request(run, 50, 1, f, value.clone(), Some(ANSWERED_ERROR)));
        assert_eq!(found, expected, "{f} {value}");
    }
}

#[test]
fn the_members_follow_the_changes_that_succeeded() {
    let after_removals = |removed: &[&str], f, member: &str| {
        breaches(|run| {
            for (second, member) in (10..).step_by(2).zip(removed) {
                request(run, second, 1, REMOVE, json!({"member": member}), None);
            }
            request(run, 20, 1, f, json!({"member": member}), Some(REJECTED));
        })
    };
    assert_eq!(after_removals(&["n3"], JOIN, "n3"), "join fails");
    assert_eq!(after_removals(&["n3"], REMOVE, "n3"), "");
    assert_eq!(after_removals(&["n3"], REMOVE, "n2"), "remove fails");
    assert_eq!(after_removals(&["n3", "n2"], REMOVE, "n1"), "");
}

#[test]
fn a_change_excuses_another_while_it_runs_or_is_in_doubt() {
    let beside_join = |start_s, error, is_repaired| {
        breaches(|run| {
            let value = json!({"member": "n4", "fail_by": "port-taken"});
            request(run, start_s, 2, JOIN, value, error);
            if is_repaired {
                request(run, 60, 1, REMOVE, json!({"member": "n4"}), None);
            }
            fail_removal(run);
        })
    };
    assert_eq!(beside_join(50, None, false), "remove fails");
    assert_eq!(beside_join(REQUEST_S - 1, None, false), "");
    assert_eq!(beside_join(50, Some(ANSWERED_ERROR), false), "");
    assert_eq!(beside_join(50, Some(ANSWERED_ERROR), true), "remove fails");
}

#[test]
fn with_a_member_down_only_what_is_promised_and_keeps_a_majority_must_succeed() {
    let with_down = |down: &[&str], f, member: &str, promised: &[&str]| {
        let mut rules = rules();
        rules.with_member_down = promised.iter().map(|name| (*name).to_owned()).collect();
        breaches_by(rules, |run| {
            run.faults
                .extend(down.iter().map(|node| fault("kill", node, 10, 200)));
            request(run, 50, 1, f, json!({"member": member}), Some(REJECTED));
        })
    };
    let breach = "join fails with a member down";
    assert_eq!(with_down(&["n3"], JOIN, "n4", &[JOIN]), breach);
    assert_eq!(with_down(&["n3"], JOIN, "n4", &[]), "");
    assert_eq!(with_down(&["n2", "n3"], JOIN, "n4", &[JOIN]), "");
    assert_eq!(with_down(&["n4"], JOIN, "n4", &[JOIN]), "");
    assert_eq!(with_down(&["n3"], REMOVE, "n2", &[REMOVE]), "");
    assert_eq!(with_down(&["n4"], REMOVE, "n2", &[]), "remove fails");
}

#[test]
fn a_refusal_is_valid_if_the_system_documents_it() {
    let refused = |rules, f, member: &str| {
        breaches_by(rules, |run| {
            request(run, 50, 1, f, json!({"member": member}), Some(BUSY));
            run.history.operations[1].outcome = Outcome::Fail;
        })
    };
    assert_eq!(refused(rules(), REMOVE, "n3"), "");
    assert_eq!(refused(rules(), JOIN, "n4"), "join fails");
    assert_eq!(refused(RequestRules::default(), JOIN, "n4"), "");
}

#[test]
fn a_failure_that_the_scenario_expects_is_no_breach() {
    let found = breaches(|run| {
        Measurements::update(&mut run.meta, |measured| {
            let span_ns = (REQUEST_S * SECOND, (REQUEST_S + 3) * SECOND);
            measured.step_facts.expected_failures_ns = vec![span_ns];
        });
        fail_removal(run);
    });
    assert_eq!(found, "");
}

#[test]
fn a_failed_assertion_of_a_check_is_a_breach_unless_the_machine_was_starved() {
    let fail_assertion = |run: &mut SimulatedRun| {
        Measurements::update(&mut run.meta, |measured| {
            measured.step_facts.failed_assertion = Some(FailedAssertion {
                check: "mine".to_owned(),
                node: Some("n1".to_owned()),
                start_ns: REQUEST_S * SECOND,
                end_ns: (REQUEST_S + 3) * SECOND,
                ..FailedAssertion::default()
            });
        });
    };
    assert!(breaches(fail_assertion).contains("mine"));
    let when_starved = |percent| {
        breaches(|run| {
            fail_assertion(run);
            starve(run, percent);
        })
    };
    assert!(when_starved(5).contains("mine"));
    assert_eq!(when_starved(95), "");
}

#[test]
fn time_counts_only_while_the_nodes_had_the_processor() {
    for (length_s, waited_percent, expected) in [
        (15, 0, ""),
        (30, 0, "remove is too slow"),
        (30, 20, "remove is too slow"),
        (30, 40, ""),
    ] {
        let found = breaches(|run| {
            starve(run, waited_percent);
            let value = json!({"member": "n3"});
            request(run, 50, length_s, REMOVE, value, Some("timeout"));
        });
        assert_eq!(found, expected, "{length_s} s, {waited_percent} %");
    }
}

#[test]
fn an_error_on_a_starved_machine_is_a_warning() {
    for (waited_percent, has_election, expected) in [
        (30, false, Verdict::Invalid),
        (60, false, Verdict::Valid),
        (30, true, Verdict::Valid),
        (5, true, Verdict::Invalid),
    ] {
        let mut run = healthy_run();
        starve(&mut run, waited_percent);
        if has_election {
            change_leader_at(&mut run, REQUEST_S);
        }
        fail_removal(&mut run);
        let result = judged_by(rules(), &run);
        let is_warned = result.notes.iter().any(|note| note.kind == super::STARVED);
        assert_eq!(result.verdict, expected, "{waited_percent} {has_election}");
        assert_eq!(is_warned, expected == Verdict::Valid);
    }
}

#[test]
fn a_passing_error_of_data_requests_counts_only_if_it_persists() {
    let with_success_at = |success_s| {
        breaches(|run| {
            for second in 50..80 {
                let error = (second != success_s).then_some(BUSY);
                request(run, second, 1, DATA_WRITE, json!(second), error);
            }
        })
    };
    assert_eq!(with_success_at(52), "add is not served");
    assert_eq!(with_success_at(65), "");
    for (leaders_percent, expected) in [(5, "add is not served"), (15, "")] {
        let found = breaches(|run| {
            starve_nodes(run, &["n1"], leaders_percent);
            for second in 50..150 {
                request(run, second, 1, DATA_WRITE, json!(second), Some("timeout"));
            }
        });
        assert_eq!(found, expected, "{leaders_percent} %");
    }
    let at_election = breaches(|run| {
        change_leader_at(run, 51);
        request(run, 50, 1, DATA_WRITE, json!(1), Some(REJECTED));
    });
    assert_eq!(at_election, "");
}

#[test]
fn a_breach_has_a_signature_of_its_own_unless_an_earlier_failure_explains_it() {
    let signatures_beside = |checker: &str, start_s: u64| {
        let mut run = healthy_run();
        fail_removal(&mut run);
        let mut other = CheckResult::new(checker, Verdict::Invalid, "");
        other.witnesses.push(Witness {
            kind: "other".to_owned(),
            start_ns: start_s * SECOND,
            end_ns: 200 * SECOND,
            ..Witness::default()
        });
        let verdict = VerdictFile {
            format_version: FORMAT_VERSION,
            verdict: Verdict::Invalid,
            results: vec![other, judged_by(rules(), &run)],
        };
        let found = signature::signatures(&run.meta, &verdict, &[]).into_iter();
        Vec::from_iter(found.skip(1).map(|signature| signature.words))
    };
    assert!(signatures_beside("no-ghost", 50).is_empty());
    for (checker, start_s) in [("no-ghost", REQUEST_S + 1), ("set-full", 50)] {
        assert_eq!(
            signatures_beside(checker, start_s),
            ["requests: remove fails"]
        );
    }
}

#[test]
fn the_failed_step_of_a_check_comes_before_what_it_has_left_behind() {
    let mut run = healthy_run();
    Measurements::update(&mut run.meta, |measured| {
        measured.step_facts.failed_assertion = Some(FailedAssertion {
            check: "mine".to_owned(),
            start_ns: REQUEST_S * SECOND,
            end_ns: (REQUEST_S + 1) * SECOND,
            ..FailedAssertion::default()
        });
    });
    let mut ghost = CheckResult::new("no-ghost", Verdict::Invalid, "");
    ghost.witnesses.push(Witness {
        start_ns: (REQUEST_S + 1) * SECOND,
        end_ns: 200 * SECOND,
        ..Witness::default()
    });
    let verdict = VerdictFile {
        format_version: FORMAT_VERSION,
        verdict: Verdict::Invalid,
        results: vec![ghost, judged_by(rules(), &run)],
    };
    let found = signature::signatures(&run.meta, &verdict, &[]);
    let checkers: Vec<&str> = found.iter().map(|signature| &*signature.checker).collect();
    assert_eq!(checkers, ["requests", "no-ghost"]);
}

/// The few seeds of the suite's selftest do not reach every pair of a symptom and its excuse.
#[test]
fn every_excuse_holds_for_every_planted_symptom() {
    const CLEAN_SEEDS: u64 = 24;
    let mut families = crate::selftest::families();
    families.retain(|family| [super::NAME, crate::membership::spread::NAME].contains(&family.name));
    assert_eq!(families.len(), 2);
    for family in &families {
        let bugs = (0..family.bugs.len()).map(Some);
        for bug in bugs.chain([None]) {
            let line = crate::selftest::line(family, bug, CLEAN_SEEDS);
            assert!(line.is_right(), "{line:#?}");
        }
    }
}

#[test]
fn a_stop_without_a_quorum_is_judged_only_by_a_bound_of_its_own() {
    let without_quorum = |run: &mut SimulatedRun| {
        run.faults.push(fault("kill", "n1", 50, 200));
        run.faults.push(fault("kill", "n3", 50, 200));
        hang_in_stop(run);
    };
    let with_bound = |bound_ms| {
        let mut rules = rules();
        rules.stop_without_quorum_ms = bound_ms;
        breaches_by(rules, without_quorum)
    };
    assert_eq!(breaches(hang_in_stop), "stop does not end");
    assert_eq!(with_bound(None), "");
    assert_eq!(with_bound(Some(60_000)), "");
    assert_eq!(
        with_bound(Some(30_000)),
        "stop does not end with a member down"
    );
}

#[test]
fn a_stop_is_not_blamed_for_a_pause_or_for_a_starved_machine() {
    let paused = breaches(|run| {
        hang_in_stop(run);
        run.faults
            .push(fault("pause", "n2", REQUEST_S + 1, REQUEST_S + 2));
    });
    let starved = |percent| {
        breaches(|run| {
            hang_in_stop(run);
            starve(run, percent);
        })
    };
    assert_eq!((&*paused, &*starved(80)), ("", ""));
    assert_eq!(starved(10), "stop does not end");
}

#[test]
fn a_hook_must_be_logged_with_its_arguments_by_each_member_that_runs() {
    let skipped = "remove skips the hook gone";
    let with_line = |line| breaches(|run| remove_with_hooks(run, line));
    assert_eq!(with_line("hook gone name n3"), "");
    assert_eq!(with_line("hook gone name n30"), skipped);
    assert_eq!(with_line("nothing"), skipped);

    let beside = |other: fn(&mut SimulatedRun)| {
        breaches(|run| {
            remove_with_hooks(run, "nothing");
            other(run);
        })
    };
    assert_eq!(
        beside(|run| run.faults.push(fault("kill", "n2", 10, 200))),
        ""
    );
    assert_eq!(
        beside(|run| run.faults.push(fault("kill", "n1", 10, 200))),
        skipped
    );
    assert_eq!(
        beside(|run| run.faults.push(fault("power-cut", "n2", 150, 160))),
        ""
    );
    // A daemon that does not say that it logs its hooks is not judged.
    assert_eq!(beside(|run| run.logs[1].1 = "started\n".to_owned()), "");
}

#[test]
fn a_source_must_show_a_removal_at_once_unless_a_heartbeat_overlapped_it() {
    let late = "remove does not update the truststore";
    let with_heartbeat = |time: &str| {
        breaches(|run| {
            keep_trusting(run);
            run.logs[0].1 += &format!("1970-01-01T00:{time}Z {HEARTBEAT}\n");
        })
    };
    // The removal lasts from 01:40 to 01:43, and the source is read at 01:44.
    let verdicts = ["01:39", "01:41", "01:46", "01:48"].map(with_heartbeat);
    assert_eq!(verdicts, [late, "", "", late]);

    let read_during_removal = breaches(|run| {
        keep_trusting(run);
        run.views[0].start_ns -= 2 * SECOND;
    });
    assert_eq!(read_during_removal, "");
}

#[test]
fn a_skipped_hook_that_a_later_fault_may_explain_is_counted() {
    let mut run = healthy_run();
    remove_with_hooks(&mut run, "nothing");
    run.faults.push(fault("power-cut", "n2", 150, 160));
    let summary = judged_by(rules(), &run).summary;
    assert!(summary.ends_with("1 failure not judged"), "{summary}");
}
