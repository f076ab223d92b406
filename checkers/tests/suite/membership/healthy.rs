//! Healthy or documented behaviour that looks like a violation, beside the violation that it looks like.

use harness_checkers::membership::procedures::settings::{self, RoleSettings};
use harness_checkers::selftest::membership::{
    ModelRun, Profile, RAFT_ONLY, REPLICATED_TRUST, SETTLE, TABLE, killed_joiner, run,
};
use harness_core::{
    event::{Event, EventType, OpError, Process},
    membership::{known::KnownBehaviour, shell},
    verdict::Verdict,
    view::{LOG, Member, MemberState, RaftPosition, Reading, Source, View},
};
use serde_json::{Value, json};

use super::{
    describe_problems,
    recorded::{confirms, false_result, folder, load, result},
    with,
};

#[test]
fn a_spare_that_missed_its_demotion_has_no_say_on_roles() {
    let mut run = load(&folder("demoted-spare"));
    assert_eq!(result(&run, "role-agreement").verdict, Verdict::Valid);
    assert_eq!(result(&run, "voter-target").verdict, Verdict::Valid);
    assert_eq!(confirms(&run, &false_result("demoted-spare")), [false]);
    // Without a sign of which configuration is newer, the two contradict each other.
    run.views.iter_mut().for_each(|view| view.raft = None);
    let roles = result(&run, "role-agreement");
    assert_eq!(confirms(&run, &roles), [true]);
}

#[test]
fn the_disk_of_a_dead_voter_does_not_say_who_votes_after_a_change() {
    let mut run = load(&folder("dead-voter-on-disk"));
    assert_eq!(result(&run, "quorum-safety").verdict, Verdict::Valid);
    assert_eq!(confirms(&run, &false_result("dead-voter-on-disk")), [false]);
    // Nor if it happens to lack the member that was removed.
    let without = |run: &mut ModelRun, node: &str, copy: &str| {
        for view in run.views.iter_mut().filter(|it| it.node.starts_with(copy)) {
            if let Reading::Members(members) = &mut view.reading {
                members.retain(|it| it.address.as_deref() != Some(node));
            }
        }
    };
    without(&mut run, "10.83.104.12:9001", "n1");
    assert_eq!(result(&run, "quorum-safety").verdict, Verdict::Valid);
    // If no copy has the third voter, the quorum is gone.
    without(&mut run, "10.83.104.14:9001", "n");
    assert_eq!(confirms(&run, &result(&run, "quorum-safety")), [true]);
}

#[test]
fn a_member_that_never_got_the_log_has_no_term_to_read() {
    let mut run = load(&folder("demoted-spare"));
    let is_own = |view: &View| view.source == Source::Raft && &*view.node == "n2";
    let terms = |run: &ModelRun| result(run, "one-leader-per-term").verdict;
    // The recorded answers lack either the term or the leader.
    for at in run.views.iter_mut().filter_map(|view| view.raft.as_mut()) {
        (at.term, at.leader) = (Some(2), Some(1));
    }
    assert_eq!(terms(&run), Verdict::Valid);
    for view in run.views.iter_mut().filter(|view| is_own(view)) {
        view.raft = None;
    }
    assert_eq!(terms(&run), Verdict::Unknown);
    for view in run.views.iter_mut().filter(|view| is_own(view)) {
        view.reading = Reading::Members(Vec::new());
    }
    assert_eq!(terms(&run), Verdict::Valid);
}

#[test]
fn a_removal_is_not_called_refused_right_after_one_that_may_have_worked() {
    let mut run = load(&folder("forced-removal-worked"));
    let way_out = |run: &ModelRun| {
        let mut progress = result(run, "membership-progress");
        assert!(!confirms(run, &progress).contains(&false));
        progress
            .witnesses
            .retain(|one| one.kind == "way-out-refused");
        progress.witnesses.remove(0)
    };
    let witness = way_out(&run);
    assert!(
        witness
            .title
            .starts_with("n4 cannot be joined again without a wipe;"),
        "{witness:#?}"
    );
    assert!(witness.operations.contains(&265) && !witness.operations.contains(&267));
    assert!(witness.story.contains("Operation 265 (retry-remove n4)"));
    let wrong = false_result("forced-removal-worked");
    assert_eq!(confirms(&run, &wrong), [false]);
    // A truststore that still has the member after the settle time does contradict "not found".
    run.meta.workload_options["settle_ms"] = json!(500);
    assert!(way_out(&run).title.contains("nor removed by force"));
}

#[test]
fn a_removal_that_ends_with_an_error_and_works_is_no_refusal() {
    let mut run = run(1, REPLICATED_TRUST, Profile::Rich);
    let mut ends = run
        .events
        .iter_mut()
        .filter(|event| &*event.f == "canary-remove");
    let end = ends.nth(1).unwrap();
    end.event_type = EventType::Info;
    end.error = Some(OpError {
        kind: "answered-error".to_owned(),
        message: "a hook failed".to_owned(),
    });
    let progress = result(&run, "membership-progress");
    assert_eq!(progress.verdict, Verdict::Valid, "{progress:#?}");
    assert_eq!(progress.notes[0].kind, "removed-with-error");
}

#[test]
fn a_retry_that_got_no_answer_was_not_refused() {
    for (kind, is_refusal) in [
        ("refused", true),
        ("connection-lost", false),
        ("not-running", false),
        ("timeout", false),
    ] {
        let retried = |run: &ModelRun| run.events.iter().any(|one| &*one.f == "retry-unwiped");
        let mut run = (0..).map(killed_joiner).find(retried).unwrap();
        for event in run
            .events
            .iter_mut()
            .filter(|one| &*one.f == "retry-unwiped")
        {
            if let Some(error) = &mut event.error {
                (event.event_type, error.kind) = (EventType::Fail, kind.to_owned());
            }
        }
        let witnesses = result(&run, "membership-progress").witnesses;
        let blamed = witnesses
            .iter()
            .any(|one| one.title.contains("without a wipe"));
        assert_eq!(blamed, is_refusal, "{kind}");
    }
}

/// The first node's `cluster.yaml` lists only itself until its first refresh, which can fall into a remove.
#[test]
fn a_copy_that_learns_of_a_member_late_has_not_brought_it_back() {
    let row = TABLE
        .iter()
        .find(|row| row.fails == ["no-resurrection"])
        .unwrap();
    let broken = (1..).find_map(|seed| {
        let mut run = run(seed, row.layout, row.profile);
        (row.breaks)(&mut run).then_some(run)
    });
    let mut late = broken.unwrap();
    let back = result(&late, "no-resurrection");
    assert_eq!(confirms(&late, &back), [true]);
    let dropped_ns = back.witnesses[0].start_ns;
    for view in late
        .views
        .iter_mut()
        .filter(|view| view.start_ns <= dropped_ns)
    {
        if let Reading::Members(members) = &mut view.reading {
            members.retain(|one| {
                one.name.as_deref() != Some("n7") && one.address.as_deref() != Some("10.0.0.7:8443")
            });
        }
    }
    assert_eq!(result(&late, "no-resurrection").verdict, Verdict::Valid);
    assert_eq!(confirms(&late, &back), [false]);
}

/// A seed whose run has enough samples after its last change to show that a member stays offline.
fn long_sampled_seed() -> u64 {
    let row = TABLE.iter().find(|row| row.fails == ["members-online"]);
    let applies =
        |seed: &u64| row.is_some_and(|row| (row.breaks)(&mut run(*seed, row.layout, row.profile)));
    (1..100).find(applies).expect("about half of the seeds")
}

#[test]
fn a_member_that_is_shown_offline_for_a_moment_is_healthy() {
    let row = TABLE
        .iter()
        .find(|row| row.fails == ["members-online"])
        .unwrap();
    let mut flapping = run(long_sampled_seed(), row.layout, row.profile);
    assert!((row.breaks)(&mut flapping));
    let lasting = result(&flapping, "members-online");
    assert_eq!(confirms(&flapping, &lasting), [true]);
    let last = flapping.views.iter().map(|view| view.sample).max().unwrap();
    for view in flapping
        .views
        .iter_mut()
        .filter(|view| view.sample == last - 2)
    {
        if let Reading::Members(members) = &mut view.reading {
            for member in members {
                member.online = member.online.map(|_| true);
            }
        }
    }
    assert_eq!(result(&flapping, "members-online").verdict, Verdict::Valid);
    assert_eq!(confirms(&flapping, &lasting), [false]);
}

/// One operation after the other on a cluster of n1 to n3 that lists uncommitted changes. No source is read.
fn sequence(operations: &[(&str, Value, EventType)]) -> ModelRun {
    let mut run = run(1, RAFT_ONLY, Profile::Rich);
    (run.views, run.faults, run.events) = (Vec::new(), Vec::new(), Vec::new());
    run.meta.workload_options["initial_members"] = json!(["n1", "n2", "n3"]);
    run.meta.known_behaviour = Some(KnownBehaviour {
        list_anomaly: Some("Lists are not committed.".to_owned()),
        ..KnownBehaviour::default()
    });
    for ((f, value, end), process) in operations.iter().zip(0..) {
        for event_type in [EventType::Invoke, *end] {
            let index = run.events.len() as u64;
            run.events.push(Event {
                index,
                time_ns: 10 + index,
                process: Process::Client(process),
                node: None,
                event_type,
                f: (*f).into(),
                value: value.clone(),
                error: None,
            });
        }
    }
    run
}

fn committed(index: u64, members: &[&str]) -> View {
    let member = |name: &&str| Member {
        name: Some((*name).to_owned()),
        ..Member::default()
    };
    View {
        sample: 0,
        source: Source::Raft,
        label: Some(LOG.into()),
        node: "n1".into(),
        start_ns: 20,
        end_ns: 21,
        reading: Reading::Members(members.iter().map(member).collect()),
        raft: Some(RaftPosition {
            index: Some(index),
            previous_index: Some(index - 1),
            committed: Some(true),
            ..RaftPosition::default()
        }),
    }
}

#[test]
fn a_configuration_is_compared_with_the_entry_that_has_overwritten_its_predecessor() {
    let entry = |start_ns, index, term, names: &[&str]| {
        let mut view = committed(index, names);
        (view.start_ns, view.end_ns) = (start_ns, start_ns + 1);
        if let (Reading::Members(members), Some(at)) = (&mut view.reading, &mut view.raft) {
            (at.entry_term, at.committed) = (Some(term), None);
            for member in members {
                member.address.clone_from(&member.name);
            }
        }
        view
    };
    for (next, expected) in [
        (&["n1", "n3", "n4"][..], Verdict::Valid),
        (&["n1", "n2"][..], Verdict::Invalid),
    ] {
        let mut run = sequence(&[("list", json!(["n1", "n2", "n3"]), EventType::Ok)]);
        run.views = vec![
            entry(20, 7, 2, &["n1", "n2", "n5"]),
            entry(30, 8, 3, next),
            entry(30, 7, 3, &["n1", "n3"]),
        ];
        assert_eq!(result(&run, "single-change").verdict, expected, "{next:?}");
    }
}

#[test]
fn a_list_may_show_an_uncommitted_change_that_is_undone() {
    use EventType::{Info, Ok};
    let (three, four) = (["n1", "n2", "n3"], ["n1", "n2", "n3", "n4"]);
    let list = |names: &[&str]| ("list", json!(names), Ok);
    let change = |f, member, end| (f, json!({ "member": member }), end);
    let joined = |end| sequence(&[change("join", "n4", end), list(&four), list(&three)]);
    let removed = |end| sequence(&[change("remove", "n3", end), list(&three[..2]), list(&three)]);
    for undone in [joined(Info), removed(Info)] {
        let lists = result(&undone, "linearizable-membership");
        assert_eq!(lists.verdict, Verdict::Valid, "{lists:#?}");
        assert_eq!(lists.notes[0].kind, "uncommitted-change");
    }
    let promised = |mut run: ModelRun| {
        run.meta.known_behaviour = None;
        run
    };
    let wrong = result(&promised(removed(Info)), "linearizable-membership");
    assert_eq!(confirms(&promised(removed(Info)), &wrong), [true]);
    assert_eq!(confirms(&removed(Info), &wrong), [false]);
    let mut in_the_log = joined(Info);
    in_the_log.views = vec![committed(7, &three), committed(8, &four)];
    let another_is_lost = sequence(&[change("join", "n4", Info), list(&four), list(&three[1..])]);
    for contradicted in [joined(Ok), removed(Ok), in_the_log, another_is_lost] {
        let lists = result(&contradicted, "linearizable-membership");
        assert_eq!(confirms(&contradicted, &lists), [true]);
    }
}

#[test]
fn a_list_may_show_a_join_that_is_reverted() {
    use EventType::{Fail, Info, Ok};
    let list = |names: &[&str]| ("list", json!(names), Ok);
    let reverted = |ends: &[EventType]| {
        let joins = ends
            .iter()
            .map(|end| ("join", json!({ "member": "n4" }), *end));
        let lists = [list(&["n1", "n2", "n3", "n4"]), list(&["n1", "n2", "n3"])];
        let mut run = sequence(&Vec::from_iter(joins.chain(lists)));
        run.meta.known_behaviour = None;
        run
    };
    let lists = result(&reverted(&[Info]), "linearizable-membership");
    assert_eq!(lists.verdict, Verdict::Valid, "{lists:#?}");
    assert_eq!(lists.notes[0].kind, "reverted-join");
    for contradicted in [reverted(&[Ok]), reverted(&[Fail]), reverted(&[Info, Ok])] {
        let lists = result(&contradicted, "linearizable-membership");
        assert_eq!(confirms(&contradicted, &lists), [true]);
    }
    let lost = result(&reverted(&[Ok]), "linearizable-membership");
    assert_eq!(confirms(&reverted(&[Info]), &lost), [false]);
}

/// A run in which `change` is applied to n4's entries and to lists in the last quiet window, and the same run
/// with a `shell` step before that.
fn changed(which: fn(&View) -> bool, change: fn(&mut Vec<Member>)) -> (ModelRun, ModelRun) {
    let mut plain = run(long_sampled_seed(), REPLICATED_TRUST, Profile::Rich);
    let step_ns = plain.final_ns - SETTLE;
    for view in plain
        .views
        .iter_mut()
        .filter(|view| view.start_ns > step_ns && which(view))
    {
        if let Reading::Members(members) = &mut view.reading {
            change(members);
            view.raft
                .iter_mut()
                .for_each(|raft| raft.index = raft.index.map(|index| index + 100));
        }
    }
    let mut stepped = plain.clone();
    stepped.meta.workload_options[shell::OPTION] = json!([[step_ns, step_ns]]);
    (plain, stepped)
}

fn replace(value: &mut Option<String>, old: &str, new: &str) {
    *value = value.as_ref().map(|value| value.replace(old, new));
}

/// As in Incus 6.0.4, the certificate keeps its name.
fn rename(members: &mut [Member]) {
    for member in members.iter_mut().filter(|member| member.address.is_some()) {
        replace(&mut member.name, "n4", "fourth");
    }
}

fn readdress(members: &mut Vec<Member>) {
    for member in members {
        replace(&mut member.address, "10.0.0.4:", "10.0.0.104:");
    }
}

fn remove(members: &mut Vec<Member>) {
    let is_n4 = |one: &Member| {
        one.name.as_deref() == Some("n4") || one.address.as_deref() == Some("10.0.0.4:8443")
    };
    members.retain(|member| !is_n4(member));
}

#[test]
fn a_member_that_changed_everywhere_after_a_shell_step_is_unknown() {
    type Change = fn(&mut Vec<Member>);
    let table: [(Change, &str, &str); 3] = [
        (
            |members| rename(members),
            "identity-agreement",
            "n4 has the member name fourth in all sources",
        ),
        (
            readdress,
            "identity-agreement",
            "n4 has the address 10.0.0.104 in all sources",
        ),
        (remove, "no-lost", "n4 is no longer a member in all sources"),
    ];
    for (change, checker, words) in table {
        let (plain, stepped) = changed(|_| true, change);
        let results = stepped.judge();
        let problems = describe_problems(&results);
        assert!(with(&results, Verdict::Invalid).is_empty(), "{problems}");
        assert!(
            result(&stepped, checker).summary.starts_with(words),
            "{problems}"
        );
        let wrong = result(&plain, checker);
        assert!(!confirms(&plain, &wrong).contains(&false), "{wrong:#?}");
        assert!(!confirms(&stepped, &wrong).contains(&true), "{wrong:#?}");

        let (_, partly) = changed(|view| view.source == Source::Database, change);
        let found = result(&partly, checker);
        assert!(!confirms(&partly, &found).contains(&false), "{found:#?}");
    }
}

#[test]
fn a_shell_step_does_not_excuse_another_member() {
    let (_, stepped) = changed(
        |_| true,
        |members| {
            rename(members);
            let n2 = |member: &&mut Member| member.name.as_deref() == Some("n2");
            for member in members.iter_mut().filter(n2) {
                member.online = member.online.map(|_| false);
            }
        },
    );
    assert_eq!(with(&stepped.judge(), Verdict::Invalid), ["members-online"]);
}

#[test]
fn an_evacuated_member_need_not_vote_but_another_must_take_its_place() {
    // The members are n1 to n6, and n8. Only the first two vote.
    let name = "there are too few voters";
    let mutation = TABLE.iter().find(|row| row.name == name).unwrap();
    for (evacuated, verdict) in [
        (&[3, 4, 5, 6, 8][..], Verdict::Valid),
        (&[3, 4, 5, 6][..], Verdict::Invalid),
    ] {
        let mut runs = (1..).map(|seed| run(seed, mutation.layout, mutation.profile));
        let changed = runs.find_map(|mut run| (mutation.breaks)(&mut run).then_some(run));
        let mut run = changed.unwrap();
        let without_evacuation = result(&run, "voter-target");
        let addresses = Vec::from_iter(evacuated.iter().map(|it| format!("10.0.0.{it}:8443")));
        for view in run
            .views
            .iter_mut()
            .filter(|it| it.source == Source::Database)
        {
            let Reading::Members(members) = &mut view.reading else {
                continue;
            };
            for member in members {
                if member
                    .address
                    .as_ref()
                    .is_some_and(|it| addresses.contains(it))
                {
                    member.state = Some(MemberState::Evacuated);
                }
            }
        }
        let judged = result(&run, "voter-target");
        assert_eq!(judged.verdict, verdict, "{}", judged.summary);
        assert_eq!(
            confirms(&run, &without_evacuation),
            [verdict == Verdict::Invalid]
        );
    }
}

#[test]
fn voters_are_judged_by_what_the_product_is_set_to() {
    use Verdict::{Invalid, Unknown, Valid};
    let set = |max_voters, spares: &[u8]| {
        let addresses = spares.iter().map(|node| format!("10.0.0.{node}:8443"));
        Some(RoleSettings::new(max_voters, 2, addresses.collect()))
    };
    // The members are n1 to n6, and n8. The first two vote, or the first four.
    let (two, four) = ("there are too few voters", "there are too many voters");
    for (name, read, verdict) in [
        (two, set(3, &[3, 4, 5, 6, 8]), Valid),
        (two, set(3, &[3, 4, 5, 6]), Invalid),
        (two, set(3, &[2, 4, 5, 6, 8]), Invalid),
        (two, None, Unknown),
        (four, set(5, &[5, 6, 8]), Valid),
        (four, set(4, &[]), Valid),
        (four, set(3, &[]), Invalid),
    ] {
        let mutation = TABLE.iter().find(|row| row.name == name).unwrap();
        let mut runs = (1..).map(|seed| run(seed, mutation.layout, mutation.profile));
        let changed = runs.find_map(|mut run| (mutation.breaks)(&mut run).then_some(run));
        let mut run = changed.unwrap();
        let by_options = result(&run, "voter-target");
        let step_ns = run.final_ns - SETTLE;
        run.meta.workload_options[shell::OPTION] = json!([[step_ns, step_ns]]);
        settings::record(&mut run.meta, 0, set(3, &[]));
        settings::record(&mut run.meta, step_ns, read.clone());
        let judged = result(&run, "voter-target");
        assert_eq!(
            judged.verdict, verdict,
            "{name}, {read:?}: {}",
            judged.summary
        );
        if verdict == Invalid {
            assert_eq!(confirms(&run, &judged), [true], "{read:?}");
        }
        assert_eq!(
            confirms(&run, &by_options),
            [verdict == Invalid],
            "{read:?}"
        );
    }
}
