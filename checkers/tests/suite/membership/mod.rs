//! The membership checker against a model: no false alarm in consistent runs, and each mutation found by
//! exactly the invariants of its row in [`TABLE`].
//!
//! `MEMBERSHIP_RUNS` sets the number of consistent runs.

mod healthy;
mod recorded;
mod resting;

use std::collections::BTreeSet;

use harness_checkers::{
    membership::{INVARIANTS, MembershipChecker, judge_membership},
    selftest::membership::{
        ModelRun, Profile, RAFT_ONLY, REPLICATED_TRUST, SETTLE, TABLE, consistent, gain,
        killed_joiner, run,
    },
};
use harness_core::{
    event::EventType,
    membership::ChangeKind,
    membership::known::{KnownBehaviour, KnownCrash, Listing},
    verdict::{Budget, CheckInput, CheckResult, Checker, Exhausted, Unlimited, Verdict},
    view::{LOG, MemberState, Reading, Role, Source, UnreadKind},
};

/// Consistent runs that are tried.
fn runs() -> u64 {
    crate::common::repetitions(200, 10_000)
}

fn runs_per_mutation() -> u64 {
    crate::common::repetitions(2, 50)
}

fn with(results: &[CheckResult], verdict: Verdict) -> Vec<&str> {
    let mut names: Vec<&str> = results
        .iter()
        .filter(|result| result.verdict == verdict)
        .map(|result| result.checker.as_str())
        .collect();
    names.sort_unstable();
    names
}

fn describe_problems(results: &[CheckResult]) -> String {
    results
        .iter()
        .filter(|result| !matches!(result.verdict, Verdict::Valid | Verdict::NotApplicable))
        .map(|result| {
            format!(
                "{} {:?}: {}\n{:#?}\n",
                result.checker, result.verdict, result.summary, result.notes
            )
        })
        .collect()
}

#[test]
fn no_invariant_is_begun_after_the_time_limit() {
    struct Spent;
    impl Budget for Spent {
        fn spend(&self, _memory_bytes: u64) -> Result<(), Exhausted> {
            Err(Exhausted::Time)
        }
    }
    let (history, meta) = Default::default();
    for result in judge_membership(&CheckInput::of_history(&history, &meta), &Spent) {
        assert_eq!(result.verdict, Verdict::Unknown);
        assert!(result.summary.starts_with("out of time"));
    }
}

#[test]
fn consistent_runs_raise_no_alarm() {
    let count: u64 = std::env::var("MEMBERSHIP_RUNS").map_or(runs(), |text| text.parse().unwrap());
    let mut judged = BTreeSet::new();
    for seed in 0..count {
        let results = consistent(seed).judge();
        let bad = describe_problems(&results);
        assert!(bad.is_empty(), "seed {seed}:\n{bad}");
        judged.extend(
            with(&results, Verdict::Valid)
                .iter()
                .map(|name| (*name).to_owned()),
        );
    }
    let all: BTreeSet<String> = INVARIANTS
        .iter()
        .map(|invariant| invariant.name.to_owned())
        .collect();
    assert_eq!(judged, all, "each invariant was judged somewhere");
}

#[test]
fn each_mutation_violates_exactly_its_invariants() {
    let mut wrong = String::new();
    for mutation in TABLE {
        let (mut tried, mut seed) = (0, 0);
        while tried < runs_per_mutation() {
            assert!(
                seed < 40 * runs_per_mutation(),
                "{}: nothing to break",
                mutation.name
            );
            seed += 1;
            let mut run = run(seed, mutation.layout, mutation.profile);
            if !(mutation.breaks)(&mut run) {
                continue;
            }
            tried += 1;
            let results = run.judge();
            let failing = with(&results, Verdict::Invalid);
            let unknown = with(&results, Verdict::Unknown);
            if failing != mutation.fails || !unknown.is_empty() {
                wrong.push_str(&format!(
                    "{} (seed {seed}): {failing:?}, unknown {unknown:?}\n",
                    mutation.name
                ));
                if std::env::var("MEMBERSHIP_TOLD").is_ok() {
                    wrong.push_str(&describe_problems(&results));
                }
            }
            for result in results
                .iter()
                .filter(|result| result.verdict == Verdict::Invalid)
            {
                assert!(
                    !result.witnesses.is_empty(),
                    "{} has no witness",
                    result.checker
                );
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn every_invariant_has_a_mutation() {
    let all: BTreeSet<&str> = INVARIANTS.iter().map(|invariant| invariant.name).collect();
    let rows: BTreeSet<&str> = TABLE
        .iter()
        .flat_map(|mutation| mutation.fails)
        .copied()
        .collect();
    assert_eq!(rows, all);
    for mutation in TABLE {
        assert!(mutation.fails.is_sorted(), "{}", mutation.name);
    }
}

/// LXD 5.0.2's joiner killed between the leader's Accept and its own raft add.
#[test]
fn a_joiner_killed_inside_its_join_is_half_a_member() {
    let mut run = killed_joiner(7);
    let leaves = [Listing::All, Listing::Any, Listing::Absent];
    let crashes = ["Accept", "WriteCert", "ReplaceRaftNodes", "RemoveAll"].map(|step| {
        let dies = format!("the joiner, after {step}");
        KnownCrash::new("id", ChangeKind::Join, leaves, Some(true), &dies)
    });
    run.meta.known_behaviour.get_or_insert_default().crashes = crashes.into();
    let results = run.judge();
    assert_eq!(
        with(&results, Verdict::Invalid),
        [
            "convergence-time",
            "info-join-atomic",
            "membership-progress",
            "no-pending",
            "three-source-agreement"
        ],
        "{}",
        describe_problems(&results)
    );
    let of = |name: &str| {
        results
            .iter()
            .find(|result| result.checker == name)
            .unwrap()
    };
    for name in [
        "info-join-atomic",
        "membership-progress",
        "no-pending",
        "three-source-agreement",
    ] {
        let witness = &of(name).witnesses[0];
        assert!(witness.nodes.contains(&"n4".to_owned()), "{witness:#?}");
        assert!(
            witness
                .story
                .contains("Meanwhile fault 1 (kill n4 at cluster.Join) was observed at"),
            "{witness:#?}"
        );
        assert!(!witness.operations.is_empty());
    }
    let agreement = of("three-source-agreement");
    let summary = &agreement.summary;
    assert!(
        summary.starts_with("n4 in database+truststore"),
        "{summary}"
    );
    assert!(summary.contains(", not in raft, since "), "{summary}");
    let known = agreement.witnesses[0].explanation.as_ref().unwrap();
    for point in ["Accept", "WriteCert", "ReplaceRaftNodes", "RemoveAll"] {
        assert!(known.contains(point), "{known}");
    }

    run.faults.clear();
    let results = run.judge();
    let agreement = results
        .iter()
        .find(|result| result.checker == "three-source-agreement");
    assert_eq!(agreement.unwrap().witnesses[0].explanation, None);
}

fn unread(run: &mut ModelRun, node: &str, source: Source, kind: UnreadKind) {
    for view in &mut run.views {
        if view.start_ns >= run.final_ns && &*view.node == node && view.source == source {
            view.reading = Reading::Unread {
                kind,
                message: "no answer in 5 s".to_owned(),
            };
        }
    }
}

#[test]
fn a_needed_source_that_was_not_read_is_unknown() {
    let mut run = run(1, REPLICATED_TRUST, Profile::Rich);
    unread(&mut run, "n2", Source::Truststore, UnreadKind::Timeout);
    // The earlier windows around the canary are also in the final phase, and would be enough to judge.
    let last = run.final_ns;
    run.views.retain(|view| {
        view.start_ns >= last || view.start_ns < run.meta.phases[0].start_ns as u64 - 2_000_000_000
    });
    let results = run.judge();
    assert_eq!(
        with(&results, Verdict::Invalid),
        Vec::<&str>::new(),
        "{}",
        describe_problems(&results)
    );
    let unknown = with(&results, Verdict::Unknown);
    for name in [
        "identity-agreement",
        "no-ghost",
        "no-lost",
        "no-pending",
        "role-agreement",
        "three-source-agreement",
        "voter-target",
    ] {
        assert!(unknown.contains(&name), "{name}: {unknown:?}");
    }
    let agreement = results
        .iter()
        .find(|result| result.checker == "three-source-agreement")
        .unwrap();
    // Either of the two truststores may be reported first.
    let reported = &agreement.summary;
    assert!(
        reported.starts_with("truststore (")
            && reported.ends_with(") of n2 could not be read: timeout: no answer in 5 s"),
        "{reported}"
    );
}

#[test]
fn without_views_nothing_is_valid_that_needs_them() {
    let mut run = run(1, REPLICATED_TRUST, Profile::Rich);
    run.views.clear();
    let results = run.judge();
    assert_eq!(
        with(&results, Verdict::Valid),
        [
            "linearizable-membership",
            "membership-progress",
            "no-hang",
            "progress-after-heal",
            "removed-is-out",
            "token-single-use"
        ]
    );
    assert_eq!(with(&results, Verdict::Invalid), Vec::<&str>::new());
}

#[test]
fn views_of_a_removed_node_are_ignored() {
    let mut run = run(2, REPLICATED_TRUST, Profile::Rich);
    // A zombie: n7 was removed, still runs, and keeps its old view.
    let sample = run.views.iter().map(|view| view.sample).max().unwrap();
    let old: Vec<_> = run
        .views
        .iter()
        .filter(|view| view.sample == 1 && &*view.node == "n7")
        .cloned()
        .collect();
    assert!(!old.is_empty());
    run.views.extend(old.into_iter().map(|mut view| {
        view.sample = sample;
        view.start_ns = run.final_ns + 1;
        view.end_ns = run.final_ns + 2;
        view
    }));
    let results = run.judge();
    assert!(
        describe_problems(&results).is_empty(),
        "{}",
        describe_problems(&results)
    );
}

#[test]
fn a_difference_that_has_no_moment_in_common_is_not_judged() {
    let mut run = run(3, REPLICATED_TRUST, Profile::Rich);
    // Seen only in the very last reading of one copy, and nothing else was read after it started.
    let last = run.views.iter().map(|view| view.end_ns).max().unwrap();
    let sample = run.views.iter().map(|view| view.sample).max().unwrap();
    gain(&mut run, 9, 0, MemberState::Active, |view| {
        view.sample == sample && view.source == Source::Database && &*view.node == "n1"
    });
    for view in &mut run.views {
        if view.sample == sample && view.source == Source::Database && &*view.node == "n1" {
            (view.start_ns, view.end_ns) = (last + 1, last + 2);
        }
    }
    let results = run.judge();
    assert!(
        !with(&results, Verdict::Invalid).contains(&"no-ghost"),
        "{}",
        describe_problems(&results)
    );
}

#[test]
fn the_membership_checker_merges_all_invariants() {
    let run = killed_joiner(1);
    let history = run.history();
    let input = CheckInput {
        history: &history,
        faults: &run.faults,
        logs: &[],
        views: &run.views,
        meta: &run.meta,
    };
    let whole = MembershipChecker.check(&input, &Unlimited);
    assert_eq!(whole.verdict, Verdict::Invalid);
    assert!(whole.summary.contains("no-pending"), "{}", whole.summary);
    assert_eq!(whole.witnesses.len(), 5);
    assert_eq!(whole.figures["invariants"]["no-ghost"], "valid");
    for invariant in INVARIANTS {
        let one =
            harness_checkers::registry::checker(invariant.name, &serde_json::Value::Null).unwrap();
        let result = one.check(&input, &Unlimited);
        assert_eq!(result.checker, invariant.name);
        assert_eq!(
            whole.figures["invariants"][invariant.name],
            serde_json::json!(result.verdict)
        );
    }
    assert!(
        run.events
            .iter()
            .any(|event| event.event_type == EventType::Info)
    );
}

/// Raft's leader sends a spare no log: its view of raft is legitimately stale.
#[test]
fn raft_views_of_spares_are_not_compared() {
    let mut changed = 0;
    for seed in 0..60 {
        let mut run = run(seed, REPLICATED_TRUST, Profile::Random);
        let addresses: std::collections::BTreeMap<String, String> = run
            .views
            .iter()
            .filter_map(|view| view.members())
            .flatten()
            .filter_map(|member| Some((member.name.clone()?, member.address.clone()?)))
            .collect();
        for view in &mut run.views {
            let own_address = addresses.get(&*view.node);
            let in_log = view.raft.is_some_and(|raft| raft.index.is_some());
            let Reading::Members(members) = &mut view.reading else {
                continue;
            };
            let own = members
                .iter()
                .find(|member| member.address.as_ref() == own_address);
            let spare = own.is_some_and(|own| own.role == Some(Role::Spare));
            if view.source == Source::Raft && spare && !in_log {
                members.retain(|member| member.address.as_ref() == own_address);
                changed += 1;
            }
        }
        let results = run.judge();
        let bad = describe_problems(&results);
        assert!(bad.is_empty(), "seed {seed}:\n{bad}");
    }
    assert!(changed > 100, "{changed} views of spares were made old");
}

/// go-dqlite promotes periodically, and caches follow up to a settle time after raft has changed.
#[test]
fn a_cache_may_keep_an_old_role_for_the_settle_time() {
    let other = |role| match role {
        Some(Role::StandBy) => Some(Role::Voter),
        Some(Role::Voter) => Some(Role::StandBy),
        other => other,
    };
    for (late, verdict) in [(true, Verdict::Valid), (false, Verdict::Invalid)] {
        for seed in 0..20 {
            let mut run = run(seed, RAFT_ONLY, Profile::Rich);
            let last_ns = run.views.iter().map(|view| view.start_ns).max().unwrap();
            // Raft changed between two samples of the last settle time, or long ago.
            let late_samples = run
                .views
                .iter()
                .filter(|view| view.start_ns + SETTLE / 2 > last_ns);
            let first = late_samples.map(|view| view.sample).min().unwrap();
            let changed = if late { first } else { 0 };
            for view in &mut run.views {
                let stale = view.source == Source::Cache
                    || (view.source == Source::Raft && view.sample < changed);
                if view.label.as_deref() == Some(LOG) || !stale {
                    continue;
                }
                if let Reading::Members(members) = &mut view.reading {
                    members
                        .iter_mut()
                        .for_each(|member| member.role = other(member.role));
                }
            }
            let results = run.judge();
            let of_roles = results
                .iter()
                .find(|result| result.checker == "role-agreement");
            let of_roles = of_roles.unwrap();
            let said: Vec<&str> = of_roles.notes.iter().map(|note| &*note.text).collect();
            assert_eq!(of_roles.verdict, verdict, "seed {seed}: {said:#?}");
        }
    }
}

/// The workload may remove, wipe and rejoin a killed member. It then runs although the fault is not healed.
#[test]
fn a_killed_member_that_rejoined_counts_as_running() {
    let row = TABLE.iter().find(|row| row.fails == ["quorum-safety"]);
    let row = row.unwrap();
    let mut cleared = 0;
    for seed in 0..10 {
        let mut run = run(seed, row.layout, row.profile);
        let answers = run.views.clone();
        if !(row.breaks)(&mut run) {
            continue;
        }
        let verdict = |run: &ModelRun| {
            let results = run.judge();
            let found = results.iter().find(|one| one.checker == "quorum-safety");
            found.unwrap().verdict
        };
        assert_eq!(verdict(&run), Verdict::Invalid, "seed {seed}");
        // They answer while they should be down; in some runs they are not sampled in time.
        run.views = answers;
        cleared += u32::from(verdict(&run) == Verdict::Valid);
    }
    assert!(cleared >= 5, "{cleared}");
}

/// dqlite lists uncommitted members, which explains the anomaly; LXD has no known cause.
#[test]
fn a_list_that_forgets_is_explained_where_it_is_known() {
    let forgets = TABLE
        .iter()
        .find(|row| row.name == "a list forgets a member");
    for (layout, explained) in [(RAFT_ONLY, true), (REPLICATED_TRUST, false)] {
        let broken = (0..100).find_map(|seed| {
            let mut run = run(seed, layout, Profile::Rich);
            run.meta.known_behaviour = Some(KnownBehaviour {
                list_anomaly: explained.then(|| "Lists are not committed.".to_owned()),
                ..KnownBehaviour::default()
            });
            (forgets.unwrap().breaks)(&mut run).then_some(run)
        });
        let results = broken.unwrap().judge();
        let found = results
            .iter()
            .find(|result| result.checker == "linearizable-membership")
            .unwrap();
        assert_eq!(found.verdict, Verdict::Invalid);
        let reported = found.witnesses.iter().all(|one| one.explanation.is_some());
        assert_eq!(reported, explained, "{layout:?}: {found:#?}");
    }
}

#[test]
fn a_member_that_the_sources_have_just_dropped_is_rightly_not_found() {
    let mut run = killed_joiner(7);
    let mut removal_ns = 0;
    for event in run
        .events
        .iter_mut()
        .filter(|event| &*event.f == "retry-remove")
    {
        match &mut event.error {
            Some(error) => error.kind = "not-found".to_owned(),
            None => removal_ns = event.time_ns,
        }
    }
    let blames_removal = |run: &ModelRun| {
        let mut witnesses = run.judge().into_iter().flat_map(|result| result.witnesses);
        witnesses
            .any(|witness| witness.kind == "way-out-refused" && witness.story.contains("not-found"))
    };
    assert!(blames_removal(&run));
    // One more sample, incomplete because it lacks raft, just before the removal.
    let sample = run.views.iter().map(|view| view.sample).max().unwrap() + 1;
    let mut sources = BTreeSet::new();
    for mut view in run.views.clone() {
        if view.source != Source::Raft
            && sources.insert((view.source, view.label.clone(), view.node.clone()))
        {
            (view.sample, view.start_ns, view.end_ns) = (sample, removal_ns - 1, removal_ns);
            run.views.push(view);
        }
    }
    run.views.sort_by_key(|view| view.start_ns);
    assert!(!blames_removal(&run));
}

#[test]
fn every_unknown_names_the_error_of_a_source_that_is_never_read() {
    let mut run = run(1, REPLICATED_TRUST, Profile::Rich);
    run.final_ns = 0;
    unread(&mut run, "n2", Source::Raft, UnreadKind::Timeout);
    // The end of the run cuts the last sample short.
    let last = run.views.last().unwrap().sample;
    run.views
        .retain(|view| view.sample != last || &*view.node == "n1");
    let mut results = run.judge();
    results.retain(|result| result.verdict == Verdict::Unknown);
    assert!(results.len() > 5);
    for result in results {
        assert!(result.summary.contains("no answer in 5 s"), "{result:?}");
    }
}

#[test]
fn two_entries_of_one_member_are_told_apart_by_their_ids() {
    let mut run = run(1, RAFT_ONLY, Profile::Rich);
    for view in &mut run.views {
        if let Reading::Members(members) = &mut view.reading
            && let Some(mut twin) = members.first().cloned()
        {
            twin.raft_id = Some(4711);
            members.push(twin);
        }
    }
    let problems = describe_problems(&run.judge());
    assert!(problems.contains(" (raft id 4711)"), "{problems}");
}
