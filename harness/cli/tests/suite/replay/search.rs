//! The pure search, against oracles that know which faults matter.

use std::collections::BTreeSet;

use harness_core::rate::Rate;
use harness_run::{
    load::LoadedRun,
    shrink::{
        candidate::{Candidate, CandidateSpace},
        evidence::rank_faults,
        search::{Recurrence, SearchLimits, ShrinkSearch, UNDECIDED_LIMIT, confidence},
    },
    store::RunFolder,
};

const MAX_TRIES: usize = 40;

fn candidate(
    faults: impl IntoIterator<Item = u32>,
    operations: &[&str],
    [clients, nodes, time_limit_s]: [u64; 3],
) -> Candidate {
    let operations = operations.iter().map(ToString::to_string).collect();
    Candidate {
        faults: faults.into_iter().collect(),
        operations,
        clients,
        nodes,
        time_limit_s,
    }
}

/// Shrinks 21 faults in 7 lanes, ranked by their numbers. Returns the search and the number of tries.
fn shrink(
    jobs: usize,
    mut oracle: impl FnMut(&Candidate) -> Recurrence,
) -> (ShrinkSearch<'static>, usize) {
    let operations = ["join", "remove", "add"];
    let space = CandidateSpace {
        original: candidate(1..=21, &operations, [12, 6, 30]),
        faults: (1..=21).map(|id| (id, id % 7)).collect(),
        operations: operations.map(str::to_owned).into(),
        is_runnable: &|run| {
            run.clients >= 4
                && run.nodes >= 3
                && run.time_limit_s >= 4
                && !run.operations.is_empty()
        },
    };
    let limits = SearchLimits {
        confidence: 0.95,
        max_tries: MAX_TRIES,
        confirmations: 2,
    };
    let (mut search, mut running) = (ShrinkSearch::new(space, limits), Vec::new());
    for tries in 0..2000 {
        while running.len() < jobs
            && let Some(proposal) = search.next(&running)
        {
            running.push(proposal);
        }
        if running.is_empty() {
            return (search, tries);
        }
        // Tries do not end in the order of their start.
        let ended = running.remove(usize::from(tries % 3 == 2) % running.len());
        search.record(ended.dimension, &ended.candidate, oracle(&ended.candidate));
    }
    panic!("the search does not end");
}

/// Fails in `percent` of the tries that contain `needed`.
fn flaky(needed: &Candidate, percent: u64, seed: u64) -> impl FnMut(&Candidate) -> Recurrence {
    let mut state = seed;
    move |tried| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        match needed.is_within(tried) && (state >> 33) % 100 < percent {
            true => Recurrence::Reproduced,
            false => Recurrence::Missed,
        }
    }
}

#[test]
fn good_evidence_takes_one_try_for_each_dimension() {
    let needed = candidate([1], &["join"], [4, 3, 4]);
    let (search, tries) = shrink(1, flaky(&needed, 100, 0));
    assert_eq!(search.best(), Some(&needed));
    // The original, six dimensions, three misses without the fault, two repeats.
    assert_eq!(tries, 12);
    assert_eq!(search.confirmation(), Rate { seen: 2, tries: 2 });
}

#[test]
fn the_result_is_minimal_whatever_the_evidence_and_the_jobs() {
    for faults in [&[][..], &[21], &[2, 9], &[5, 13, 20]] {
        for jobs in [1, 2, 5] {
            let needed = candidate(faults.iter().copied(), &["remove", "add"], [4, 5, 4]);
            let (search, _) = shrink(jobs, flaky(&needed, 100, 0));
            assert_eq!(search.best(), Some(&needed), "{jobs} jobs");
            assert_eq!(search.remaining_steps().count(), faults.len() + 3);
            assert!(search.remaining_steps().all(|step| step.confidence >= 0.95));
        }
    }
}

#[test]
fn flaky_failures_keep_needless_parts_no_more_often_than_stated() {
    // 19 faults, 2 kinds of operations and 3 numbers.
    const NEEDLESS_PARTS: usize = 24;
    const PERCENTS: [u64; 3] = [30, 60, 90];
    const SEARCHES: usize = 20;
    let needed = candidate([3, 11], &["join"], [4, 4, 4]);
    let mut all_kept = 0;
    for percent in PERCENTS {
        let (mut kept, mut minimal, mut all_tries) = (0, 0, 0);
        for seed in (0..).take(SEARCHES) {
            let (search, tries) = shrink(2, flaky(&needed, percent, seed));
            assert!(needed.is_within(search.best().unwrap()));
            minimal += usize::from(search.best() == Some(&needed));
            kept += search
                .remaining_steps()
                .filter(|step| needed.is_within(&step.candidate))
                .count();
            all_tries += tries;
        }
        println!(
            "{percent} %: {minimal} of {SEARCHES} minimal, {kept} needless parts kept, {all_tries} tries"
        );
        all_kept += kept;
    }
    // The confidence is an average over the rates that a failure may have; a rare one does worse.
    assert!(all_kept * 100 <= 5 * NEEDLESS_PARTS * SEARCHES * PERCENTS.len());
}

#[test]
fn a_failure_that_never_returns_has_no_result() {
    for (outcome, expected) in [
        (Recurrence::Missed, MAX_TRIES),
        (Recurrence::Undecided, UNDECIDED_LIMIT),
    ] {
        let (search, tries) = shrink(1, |_| outcome);
        assert_eq!((search.best(), tries), (None, expected));
    }
}

#[test]
fn undecided_tries_are_no_evidence() {
    let (search, _) = shrink(1, |tried| match tried.faults.contains(&1) {
        true => Recurrence::Reproduced,
        false => Recurrence::Undecided,
    });
    assert_eq!(search.best().unwrap().faults, BTreeSet::from([1]));
    assert_eq!(
        search
            .remaining_steps()
            .map(|step| step.misses)
            .collect::<Vec<_>>(),
        [0]
    );
}

#[test]
fn confidence_follows_the_rule_of_succession() {
    for (seen, tries, misses, all_miss) in [
        (0, 0, 1, 0.5),
        (3, 3, 2, 1.0 / 15.0),
        (1, 2, 2, 0.3),
        (5, 5, 0, 1.0),
    ] {
        assert!((1.0 - confidence(Rate { seen, tries }, misses) - all_miss).abs() < 1e-12);
    }
}

#[test]
fn the_fault_that_hit_the_witness_comes_first() {
    let folder = super::golden("released/runs/lxd-membership-kill/20261218T020739Z-0263");
    let run = LoadedRun::load_without_history(RunFolder::at(&folder)).unwrap();
    let results = run.verdict.iter().flat_map(|verdict| &verdict.results);
    let witnesses = results.flat_map(|result| &result.witnesses).take(2);
    let first: Vec<u32> = witnesses
        .map(|witness| rank_faults(&run.plan, &run.faults, Some(witness))[0].id)
        .collect();
    // Fault 2 killed n4, of which the first witness is; fault 1 killed n5.
    assert_eq!(first, [2, 1]);
}
