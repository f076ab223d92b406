//! A signature names a cause only where the folders show it, so that a known defect hides no other.

use harness_core::{
    facts::{Clue, FaultFacts},
    fault::{Evidence, FaultRecord},
    history::History,
    meta::{Meta, NodeMeta},
    verdict::{LogText, Unlimited},
    view::Role,
};
use serde_json::json;

use super::*;

const SECOND_NS: u64 = 1_000_000_000;
const NODE_COUNT: u64 = 6;

/// The folder of node `n{number}`, whose last entry is a configuration with the first `voters` nodes as voters.
fn folder(number: u64, at_s: u64, last_index: u64, voters: u64) -> FolderState {
    let member = |id: u64| Member {
        address: Some(format!("10.0.0.{id}:9000")),
        raft_id: Some(id),
        role: Some(if id <= voters {
            Role::Voter
        } else {
            Role::StandBy
        }),
        ..Member::default()
    };
    FolderState {
        node: format!("n{number}"),
        start_ns: at_s * SECOND_NS,
        end_ns: at_s * SECOND_NS + 1,
        term: 1,
        log: vec![(1..=last_index, 1)],
        configurations: vec![(last_index, (1..=NODE_COUNT).map(member).collect())],
        ..FolderState::default()
    }
}

fn with_input<T>(
    states: Vec<FolderState>,
    faults: &[FaultRecord],
    read: impl Fn(&CheckInput<'_>) -> T,
) -> T {
    let node = |id: u64| NodeMeta {
        name: format!("n{id}"),
        address: format!("10.0.0.{id}"),
        ..NodeMeta::default()
    };
    let meta = Meta {
        nodes: (1..=NODE_COUNT).map(node).collect(),
        ..Meta::default()
    };
    let lines = states.into_iter().map(RaftLine::Folder);
    let text = String::from_iter(lines.map(|line| format!("{}\n", json!(line))));
    let history = History::default();
    read(&CheckInput {
        faults,
        logs: &[LogText {
            node: FILE,
            path: FILE,
            bytes: text.as_bytes(),
        }],
        ..CheckInput::of_history(&history, &meta)
    })
}

#[test]
fn a_voter_that_lacks_its_promotion_explains_an_outage_only_if_its_vote_is_needed() {
    // Each case has the voters before the promotion, the running nodes, and those of them that have the promotion.
    for (before, running, promoted_on, is_needed) in [
        (3, &[2, 3, 4][..], &[2][..], true),
        // The three old voters are a majority of four.
        (3, &[1, 2, 3, 4], &[1, 2], false),
        // Two voters without the promotion elect one of them by the old configuration.
        (3, &[1, 2, 3, 4], &[1], false),
        (4, &[2, 3, 4, 5], &[2], false),
        (4, &[3, 4, 5], &[3], true),
        // Even its vote would not be enough.
        (3, &[2, 4], &[2], false),
        (3, &[2, 3, 4], &[2, 4], false),
    ] {
        let state = |number: &u64| match promoted_on.contains(number) {
            true => folder(*number, 1, 6, before + 1),
            false => folder(*number, 1, 5, before),
        };
        let names = Vec::from_iter(running.iter().map(|number| format!("n{number}")));
        let names = Vec::from_iter(names.iter().map(String::as_str));
        let found = with_input(running.iter().map(state).collect(), &[], |input| {
            needs_vote_of_unaware_node(input, &names, 2 * SECOND_NS)
        });
        assert_eq!(found, is_needed, "{before} {running:?} {promoted_on:?}");
    }
}

/// A fault `io-error` on n1, from 5 s to 10 s.
fn io_error(is_observed: bool, is_met: bool) -> FaultRecord {
    FaultRecord {
        kind: "io-error".to_owned(),
        nodes: vec!["n1".to_owned()],
        intended_ns: 5 * SECOND_NS,
        asked_ns: Some(5 * SECOND_NS),
        observed_ns: is_observed.then_some(5 * SECOND_NS),
        healed_ns: Some(10 * SECOND_NS),
        evidence: vec![Evidence {
            node: "n1".to_owned(),
            text: FaultFacts::text(|facts| {
                facts.met = is_met;
                facts.has_failed_writes = is_met;
            }),
        }],
        ..FaultRecord::default()
    }
}

#[test]
fn a_wrong_log_is_put_down_to_an_io_error_only_if_that_left_a_segment_open() {
    const AFTER_ERROR: &str = "malformed-log, after an I/O error";
    const PLAIN: &str = "malformed-log, a gap";
    // The second field says from which second on a segment is left open; `None` is a run that did not record it.
    for (fault, left_open_s, expected) in [
        (io_error(true, true), Some(8), AFTER_ERROR),
        (io_error(true, true), Some(u64::MAX), PLAIN),
        (io_error(true, true), Some(40), PLAIN),
        (io_error(false, false), Some(8), PLAIN),
        (io_error(true, true), None, AFTER_ERROR),
        (io_error(true, false), None, PLAIN),
    ] {
        let state = |at_s: u64| {
            let gap = Flaw {
                kind: "a gap".to_owned(),
                breaks_log: true,
                ..Flaw::default()
            };
            FolderState {
                flaws: Vec::from_iter((at_s >= 40).then_some(gap)),
                has_segment_left_open: left_open_s.map(|from_s| at_s >= from_s),
                ..folder(1, at_s, 5, 3)
            }
        };
        let detail = with_input((0..60).map(state).collect(), &[fault], |input| {
            let result = judge(input, &Unlimited).unwrap();
            result.witnesses_with_facts(input.meta).remove(0).1.detail
        });
        assert_eq!(detail.as_deref(), Some(expected), "{left_open_s:?}");
    }
}

#[test]
fn a_fault_does_not_excuse_the_broken_log_that_prevents_its_heal() {
    for (kind, started_s, breaks_log, expected) in [
        ("stop", Some(6), true, &["malformed-log"][..]),
        ("stop", None, true, &[]),
        ("stop", Some(6), false, &[]),
        ("kill", Some(6), true, &["malformed-log"]),
        ("kill", None, true, &[]),
        ("lose-writes", Some(6), true, &["malformed-log"]),
        ("clock", None, false, &["malformed-log"]),
        ("pause", Some(6), true, &[]),
    ] {
        let unhealed = FaultRecord {
            kind: kind.to_owned(),
            nodes: vec!["n1".to_owned()],
            intended_ns: 5 * SECOND_NS,
            observed_ns: Some(5 * SECOND_NS),
            heal_asked_ns: started_s.map(|at_s| at_s * SECOND_NS),
            ..FaultRecord::default()
        };
        let flaw = Flaw {
            breaks_log,
            ..Flaw::default()
        };
        let state = |at_s: u64| FolderState {
            flaws: Vec::from_iter((at_s >= 5).then(|| flaw.clone())),
            ..folder(1, at_s, 5, 3)
        };
        let result = with_input((0..20).map(state).collect(), &[unhealed], |input| {
            judge(input, &Unlimited).unwrap()
        });
        let found = Vec::from_iter(result.witnesses.iter().map(|one| one.kind.as_str()));
        assert_eq!(found, expected, "{kind} {started_s:?} {breaks_log}");
    }
}

#[test]
fn a_wrong_entry_is_put_after_a_snapshot_only_if_the_others_have_it_there_and_writes_failed() {
    let mut failed_reads = io_error(true, true);
    failed_reads.evidence[0].text = FaultFacts::text(|facts| facts.met = true);
    // Each entry's digest is its index. So 4 means that n1 has skipped one entry, and 99 that it has a foreign one.
    for (third_digest, seen_s, fault, is_after_snapshot) in [
        (7, 11, io_error(true, true), true),
        (4, 11, io_error(true, true), false),
        (8, 11, io_error(true, true), false),
        (99, 11, io_error(true, true), false),
        (7, 2, io_error(true, true), false),
        (7, 11, failed_reads, false),
        (7, 11, io_error(false, false), false),
    ] {
        let sound = |number| FolderState {
            digests: (1..=8).collect(),
            snapshot: (6, 1),
            ..folder(number, 1, 8, 3)
        };
        let wrong = FolderState {
            digests: vec![1, 2, third_digest],
            has_segment_left_open: Some(false),
            ..folder(1, seen_s, 3, 3)
        };
        let (witness, facts) = with_input(vec![sound(2), sound(3), wrong], &[fault], |input| {
            judge(input, &Unlimited).unwrap().take_witnesses().remove(0)
        });
        assert_eq!(
            facts.clue,
            is_after_snapshot.then_some(Clue::UnstoredSnapshot)
        );
        assert_eq!(facts.detail, None, "the signature must keep its id");
        let story = witness.story;
        assert!(story.contains("with different contents"), "{story}");
        let has_cause = story.contains("belongs after snapshot 6");
        assert_eq!(has_cause, is_after_snapshot, "{story}");
    }
}

#[test]
fn a_leader_that_gives_up_its_vote_at_once_is_still_a_possible_winner() {
    // n3 wins the term 2, and its first entry leaves n1 and n2 as the voters. n1 has the vote that decides.
    for (vote_of_n1, is_won) in [(3, true), (1, false)] {
        let after = |number: u64| FolderState {
            term: 2,
            vote: Some(if number == 1 { vote_of_n1 } else { number }),
            log: vec![(1..=5, 1), (6..=6, 2)],
            digests: vec![6],
            ..folder(number, 3, 6, 2)
        };
        let later = |number| FolderState {
            start_ns: 5 * SECOND_NS,
            end_ns: 5 * SECOND_NS + 1,
            digests: Vec::new(),
            ..after(number)
        };
        let states =
            [1, 2, 3].map(|number| [folder(number, 1, 5, 3), after(number), later(number)]);
        let result = with_input(states.concat(), &[], |input| {
            judge(input, &Unlimited).unwrap()
        });
        assert_eq!(result.witnesses.is_empty(), is_won, "{}", result.summary);
    }
}
