//! The report of runs with membership: lanes against a brute-force oracle, the final state, sentences,
//! goldens, hostile names.

use std::{collections::BTreeMap, sync::Arc};

use harness_checkers::{membership as checker, selftest::membership as selftest};
use harness_core::{
    membership::invariants::INVARIANTS,
    meta::Plan,
    verdict::{CheckInput, Unlimited, Verdict},
    view::{Member, Reading, UnreadKind, View},
};
use harness_report::{
    Model, RenderError, html,
    internal::model_with_known_defects,
    junit,
    model::{
        block,
        finding::Step,
        membership::{
            MembershipView,
            cell::{CellKind, MatrixCell},
            lanes::{MemberLane, Presence, ValueInterval},
            standing::ChangeView,
        },
        witness::WitnessView,
    },
    summary,
};

use super::{
    model, page, plain,
    synthetic::{self, SyntheticRun, membership as runs},
    well_formed,
};

fn membership(model: &Model) -> &MembershipView {
    model.membership.as_ref().expect("membership")
}

fn lane<'a>(model: &'a Model, name: &str) -> &'a MemberLane {
    let mut lanes = membership(model).lanes.iter();
    lanes.find(|lane| lane.name == name).expect("a lane")
}

fn at<T: Copy>(stretches: &[ValueInterval<T>], at_ns: u64) -> Option<T> {
    let mut found = stretches.iter();
    found
        .find(|stretch| stretch.from_ns <= at_ns && at_ns < stretch.to_ns)
        .map(|stretch| stretch.value)
}

#[test]
fn goldens() -> Result<(), RenderError> {
    for (name, run) in [
        ("killed_joiner", runs::killed_joiner()),
        ("joins_and_removes", runs::joins_and_removes()),
        ("unread", runs::unread()),
    ] {
        let model = model(&run);
        insta::assert_snapshot!(format!("terminal_{name}"), plain(&model, 100));
        let comment = summary::render(&model);
        assert!(comment.lines().count() < 40, "{name}");
        insta::assert_snapshot!(format!("summary_{name}"), comment);
        let cases = junit::render(&model)?;
        for invariant in INVARIANTS {
            let case = format!("testcase name=\"{}\"", invariant.name);
            assert_eq!(cases.matches(&case).count(), 1, "{name}: {case}");
        }
    }
    Ok(())
}

#[test]
fn every_invariant_has_a_checker_and_a_sentence() {
    let checkers = checker::checkers();
    let judged: Vec<&str> = checkers.iter().map(|one| one.name()).collect();
    assert_eq!(judged, INVARIANTS.map(|invariant| invariant.name));
    assert!(
        INVARIANTS
            .iter()
            .all(|invariant| invariant.says.ends_with('.'))
    );
}

#[test]
fn a_half_joined_member_is_one_finding_linking_each_checker() {
    let run = runs::killed_joiner();
    let model = model(&run);
    let [finding] = model.findings.as_slice() else {
        panic!("{:#?}", model.findings);
    };
    assert_eq!(finding.title, "n4 is stuck half joined.");
    assert!(
        finding
            .explanation
            .as_ref()
            .is_some_and(|known| known.contains("inside cluster.Join"))
    );
    let violated = Vec::from_iter(finding.violated.iter().map(|it| &it.checker));
    let invalid = Vec::from_iter(model.with_verdict(Verdict::Invalid).map(|it| &it.name));
    assert_eq!(violated, invalid);
    // A note that repeats a witness is not shown.
    let page = html::render(&model).expect("a page");
    assert_eq!(
        page.matches("although no join is in progress").count(),
        2,
        "story and its timeline"
    );
}

#[test]
fn the_lane_of_a_half_joined_member_shows_sources_and_witnesses() {
    let run = runs::killed_joiner();
    let model = model(&run);
    let lane = lane(&model, "n4");
    let held: Vec<Option<Presence>> = lane
        .stripes
        .iter()
        .map(|stripe| at(&stripe.stretches, 100_000_000_000))
        .collect();
    assert_eq!(
        held,
        [
            Presence::Pending,
            Presence::Everywhere,
            Presence::Nowhere,
            Presence::Nowhere
        ]
        .map(Some)
    );
    assert_eq!(lane.witnesses, [1, 2, 3, 4, 5, 6]);
    assert_eq!(lane.faults.len(), 1, "the partition targeted n1");
    assert_eq!(lane.changes[0].1.end_ns, None, "an info has no end");
    let page = html::render(&model).expect("a page");
    let start = page.find("id=\"lane-n4\"").expect("the lane");
    let end = page[start..].find("id=\"lane-n5\"").expect("the next") + start;
    let drawn = &page[start..end];
    for witness in model.witnesses() {
        assert!(drawn.contains(&format!("href=\"#{}\"", witness.anchor)));
    }
    assert!(drawn.contains("proof-frame") && drawn.contains("held pending"));
    assert!(drawn.contains("n4. Database: not listed from 0.20 s; listed as pending from 41.20 s"));
}

/// Witness kinds about which sources list a member.
const PRESENCE_KINDS: [&str; 10] = [
    "half-a-member",
    "ghost",
    "lost",
    "pending",
    "joined-and-gone",
    "remains-of-a-join",
    "half-a-join",
    "removed-and-there",
    "harmed-by-a-refused-remove",
    "half-a-remove",
];

/// A run of the checkers' own model, judged.
fn of_model(run: selftest::ModelRun) -> SyntheticRun {
    let results = run.judge();
    let history = run.history();
    SyntheticRun {
        plan: Plan {
            format_version: 1,
            seed: 1,
            faults: Vec::new(),
        },
        verdict: synthetic::file(results),
        logs: Vec::new(),
        meta: run.meta,
        faults: run.faults,
        views: run.views,
        history,
    }
}

/// Whether the text gives this time as `since 41.20 s`, with any number of decimals.
fn says_since(text: &str, since_ns: u64) -> bool {
    text.to_lowercase().split("since ").skip(1).any(|rest| {
        let number = rest.split(' ').next().unwrap_or_default();
        let decimals = number.split_once('.').map_or(0, |(_, digits)| digits.len());
        number == format!("{:.decimals$}", since_ns as f64 / 1e9)
    })
}

/// Each signature is in one finding, each invalid checker in some, and the steps are in order and have evidence.
fn assert_findings_are_complete(model: &Model) {
    let findings = || model.findings.iter();
    let mut told = Vec::from_iter(
        findings()
            .flat_map(|it| &it.signatures)
            .map(|it| &it.signature),
    );
    let mut all = Vec::from_iter(&model.signatures);
    told.sort();
    all.sort();
    assert_eq!(told, all);
    for check in model.with_verdict(Verdict::Invalid) {
        let mut violated = findings().flat_map(|finding| &finding.violated);
        assert!(
            violated.any(|it| it.checker == check.name),
            "{}",
            check.name
        );
    }
    for finding in findings() {
        let seconds = |step: &Step| step.at.strip_suffix(" s")?.parse::<f64>().ok();
        assert!(
            finding.steps.iter().filter_map(seconds).is_sorted(),
            "{finding:#?}"
        );
        for index in finding
            .steps
            .iter()
            .filter_map(|it| it.anchor.strip_prefix("op-"))
        {
            let mut rows = model.operations.iter();
            assert!(
                rows.any(|row| row.index.to_string() == index),
                "{finding:#?}"
            );
        }
    }
}

#[test]
fn the_signatures_of_one_known_defect_share_a_finding_and_a_new_one_stays_apart() {
    let run = synthetic::rich();
    let apart = model(&run);
    let [first, second] = apart.findings.as_slice() else {
        panic!("{:#?}", apart.findings);
    };
    let all_known = |_: &_| Some("A defect".to_owned());
    let merged = run.with(|input| model_with_known_defects(input, None, &all_known));
    assert_eq!(merged.findings.len(), 1);
    assert!(
        merged.findings[0]
            .signatures
            .contains(&second.signatures[0])
    );
    assert_findings_are_complete(&merged);

    let first_known = |signature: &_| {
        (*signature == first.signatures[0].signature).then(|| "A defect".to_owned())
    };
    let partly_known = run.with(|input| model_with_known_defects(input, None, &first_known));
    assert_eq!(partly_known.findings[1].signatures, second.signatures);
}

#[test]
fn a_node_that_alone_is_wrong_is_named() {
    let mut run = runs::joins_and_removes();
    for view in run.views.iter_mut().filter(|view| &*view.node == "n3") {
        if let Reading::Members(members) = &mut view.reading {
            members.retain(|member| number_of(member) != 1);
        }
    }
    let input = CheckInput {
        views: &run.views,
        faults: &run.faults,
        ..CheckInput::of_history(&run.history, &run.meta)
    };
    let checkers = checker::checkers();
    let results = checkers.iter().map(|it| it.check(&input, &Unlimited));
    run.verdict = synthetic::file(results.collect());
    let model = model(&run);
    assert_eq!(
        model.findings[0].title, "n3 alone is wrong about n1.",
        "{:#?}",
        model.findings
    );
    assert_findings_are_complete(&model);
}

/// Page, table, witnesses and lanes give the same start time for a state, never one before its cause.
#[test]
fn one_fact_has_one_time() {
    let mut runs = vec![runs::killed_joiner(), runs::repaired()];
    runs.extend((0..6).map(|seed| of_model(selftest::killed_joiner(seed))));
    let per_mutation = std::env::var_os("HARNESS_TEST_FULL").map_or(1, |_| 2);
    for mutation in selftest::TABLE {
        let broken = (0..200).filter_map(|seed| {
            let mut run = selftest::run(seed, mutation.layout, mutation.profile);
            (mutation.breaks)(&mut run).then_some(run)
        });
        runs.extend(broken.take(per_mutation).map(of_model));
    }
    let mut compared = 0;
    for run in &runs {
        let model = model(run);
        for check in &model.checks {
            let about_whereabouts =
                |witness: &&WitnessView| PRESENCE_KINDS.contains(&&*witness.kind);
            for witness in check.witnesses.iter().filter(about_whereabouts) {
                let actual = || format!("{}: {witness:#?}", check.name);
                let since_ns = witness.start_ns;
                let changes = &membership(&model).changes;
                let named = |change: &&ChangeView| {
                    let mut own = witness.operations.iter().filter(|shown| !shown.neighbour);
                    own.any(|shown| shown.index == change.index)
                };
                let causes: Vec<&ChangeView> = changes.iter().filter(named).collect();
                assert!(
                    causes.iter().all(|cause| cause.start_ns <= since_ns),
                    "{}",
                    actual()
                );
                let Some(member) = membership(&model).subject(witness) else {
                    panic!("{}", actual());
                };
                let lane = membership(&model).lane(member).expect("a lane");
                let drawn = lane.stripes.iter().flat_map(|stripe| &stripe.stretches);
                let ended = changes.iter().filter(|change| change.member == member);
                let ended = ended.filter_map(|change| change.end_ns.or(change.given_up_ns));
                assert!(
                    drawn
                        .map(|stretch| stretch.from_ns)
                        .chain(ended)
                        .any(|at_ns| at_ns == since_ns),
                    "{} {:#?}",
                    actual(),
                    lane.stripes
                );
                // The checker writes the story independently of the report.
                assert!(says_since(&witness.story, since_ns), "{}", actual());
                compared += 1;
            }
            let first = check.witnesses.first().filter(about_whereabouts);
            if let (Some(first), Verdict::Invalid) = (first, check.verdict) {
                let actual = &check.summary;
                assert!(
                    says_since(actual, first.start_ns),
                    "{} in {actual}",
                    first.start_ns
                );
            }
        }
        assert_findings_are_complete(&model);
        for step in model.findings.iter().flat_map(|finding| &finding.steps) {
            let mut witnesses = model.witnesses();
            let proof = witnesses.find(|witness| witness.anchor == step.anchor);
            if let Some(proof) = proof.filter(|proof| PRESENCE_KINDS.contains(&&*proof.kind)) {
                let actual = &step.text;
                assert!(
                    says_since(actual, proof.start_ns),
                    "{} in {actual}",
                    proof.start_ns
                );
            }
        }
    }
    assert!(compared > 40 * per_mutation, "{compared}");
}

/// The table shows the state that the load left; the repairs are reported separately.
#[test]
fn the_final_state_is_that_before_the_harness_s_own_repairs() {
    let run = runs::repaired();
    let model = model(&run);
    let membership = membership(&model);
    let words = membership.matrix.words();
    assert!(
        words.starts_with("The sources disagree about n4."),
        "{words}"
    );
    let repairs = membership.repairs.as_ref().expect("repairs");
    let actual = repairs.words();
    for part in [
        "The table shows the state at 101.23 s, before the harness's final repairs: n4 (wiped and joined, removed).",
        "After the repairs: All sources that were read agree about every member",
    ] {
        assert!(actual.contains(part), "{part} in {actual}");
    }
    let page = html::render(&model).expect("a page");
    let shown = page.split("id=\"membership\"").nth(1).expect("the section");
    assert!(shown.contains("The state after the repairs"));
    // The membership of n4 is indeterminate, so its columns have no ticks.
    assert!(shown.contains("n4<small>in doubt</small>"));
    let cells: Vec<&str> = shown
        .split("<td class=\"")
        .filter_map(|cell| cell.split("</td>").next())
        .filter(|cell| {
            cell.split('"')
                .next()
                .is_some_and(|class| class.contains("aside"))
        })
        .collect();
    assert!(cells.iter().any(|cell| cell.contains("lists it")));
    assert!(!cells.iter().any(|cell| cell.contains('✓')), "{cells:#?}");
    assert!(
        self::membership(&self::model(&runs::killed_joiner()))
            .repairs
            .is_none()
    );
}

/// The number of the node that a member is, from 1: by its name, or by the last part of its address.
fn number_of(member: &Member) -> usize {
    let of_name = member
        .name
        .as_deref()
        .and_then(|name| name[1..].parse().ok());
    let host = |address: &str| address.split(':').next()?.rsplit('.').next()?.parse().ok();
    of_name
        .or_else(|| member.address.as_deref().and_then(host))
        .or_else(|| {
            let print = member.fingerprint.as_deref()?;
            let number = u32::from_str_radix(&print[..8], 16).ok()? - 0x9f2c_0000;
            Some(number as usize / 0x1357 + 1)
        })
        .expect("a known node")
}

/// A member's presence in one source according to one sample, whose readings are nearly simultaneous.
fn oracle(views: &[&View], number: usize) -> Option<Presence> {
    let stopped = |view: &&&View| {
        views.iter().any(|other| {
            other.node == view.node
                && matches!(
                    other.reading,
                    Reading::Unread {
                        kind: UnreadKind::Stopped,
                        ..
                    }
                )
        })
    };
    let (mut inside, mut outside, mut unread, mut pending) = (0, 0, 0, false);
    for view in views.iter().filter(|view| !stopped(view)) {
        match view.members() {
            None => unread += 1,
            Some(members) => {
                let mut entries = members.iter().filter(|member| number_of(member) == number);
                match entries.next() {
                    None => outside += 1,
                    Some(member) => {
                        inside += 1;
                        pending |= member.state == Some(harness_core::view::MemberState::Pending);
                    }
                }
            }
        }
    }
    Some(match (inside, outside, unread) {
        (0, 0, 0) => return None,
        (0, 0, _) => Presence::Unread(None),
        (0, _, 0) => Presence::Nowhere,
        (0, _, _) => Presence::Unread(Some(false)),
        (_, 0, 0) if pending => Presence::Pending,
        (_, 0, 0) => Presence::Everywhere,
        (_, 0, _) => Presence::Unread(Some(true)),
        _ => Presence::Differ,
    })
}

#[test]
fn stripes_match_each_sample() {
    for (name, run) in [
        ("killed joiner", runs::killed_joiner()),
        ("joins and removes", runs::joins_and_removes()),
        ("unread", runs::unread()),
    ] {
        let model = model(&run);
        let mut samples: BTreeMap<(u64, &str), Vec<&View>> = BTreeMap::new();
        for view in &run.views {
            samples
                .entry((view.sample, view.source.as_str()))
                .or_default()
                .push(view);
        }
        let mut compared = 0;
        for ((sample, source), views) in &samples {
            // Just after all readings of the sample have started; the cluster does not change in between.
            let at_ns = views.iter().map(|view| view.start_ns).max().expect("one") + 1_000_000;
            for lane in &membership(&model).lanes {
                let mut stripes = lane.stripes.iter();
                let stripe = stripes
                    .find(|stripe| stripe.source.as_str() == *source)
                    .expect("a stripe");
                let number = lane.name[1..].parse().expect("a number");
                let Some(expected) = oracle(views, number) else {
                    continue;
                };
                assert_eq!(
                    at(&stripe.stretches, at_ns),
                    Some(expected),
                    "{name}, sample {sample}, {source} of {}",
                    lane.name
                );
                compared += 1;
            }
        }
        assert!(compared > 1_000, "{name}: {compared}");
    }
}

fn cells<'a>(model: &'a Model, member: &str) -> &'a [MatrixCell] {
    let mut rows = membership(model).matrix.rows.iter();
    let row = rows.find(|row| row.name == member).expect("a row");
    &row.cells
}

#[test]
fn the_final_state_marks_what_differs_and_says_why_something_is_unread() {
    let run = runs::killed_joiner();
    let half = model(&run);
    let actual: Vec<&str> = cells(&half, "n4")
        .iter()
        .map(|cell| cell.differs.as_str())
        .collect();
    let places = ["pending", "", "", "absent", "absent"];
    let wanted: Vec<&str> = places.iter().flat_map(|word| [*word; 3]).collect();
    assert_eq!(actual, wanted);
    assert!(
        cells(&half, "n1")
            .iter()
            .all(|cell| cell.differs.is_empty())
    );
    assert!(
        membership(&half)
            .matrix
            .words()
            .starts_with("The sources disagree about n4.")
    );

    let run = runs::unread();
    let unread = model(&run);
    let matrix = &membership(&unread).matrix;
    assert_eq!(matrix.stopped, ["n2"]);
    assert_eq!(matrix.unread.len(), 1);
    assert!(matrix.unread[0].starts_with("database of n3, since 50.20 s: timeout: no answer"));
    let kinds = |kind: CellKind| {
        cells(&unread, "n1")
            .iter()
            .filter(|cell| cell.kind == kind)
            .count()
    };
    assert_eq!((kinds(CellKind::Unread), kinds(CellKind::Stopped)), (1, 5));
    let seconds = |ns: u64| ns / 1_000_000_000;
    let stopped: Vec<(u64, u64)> = lane(&unread, "n2")
        .stopped
        .iter()
        .map(|(from, to)| (seconds(*from), seconds(*to)))
        .collect();
    assert_eq!(stopped, [(80, 84), (90, 120)]);
    let page = page(&run);
    assert!(page.contains("<span class=\"heard\">unread</span><small>timeout</small>"));
    assert!(page.contains("n2<small>stopped</small>"));
}

#[test]
fn a_wrong_role_id_or_certificate_is_marked_in_its_cell() {
    use harness_core::view::{Role, Source};
    let mut run = runs::joins_and_removes();
    let last = run
        .views
        .iter()
        .map(|view| view.sample)
        .max()
        .expect("views");
    for view in run
        .views
        .iter_mut()
        .filter(|view| view.sample + 5 > last && &*view.node == "n2")
    {
        if let Reading::Members(members) = &mut view.reading {
            match view.source {
                Source::Raft => members[0].role = Some(Role::Spare),
                Source::Truststore => members[1].fingerprint = Some("00ff00ff00ff".to_owned()),
                Source::Cache => members[2].raft_id = Some(77),
                Source::Database => {}
            }
        }
    }
    let model = model(&run);
    for (member, word) in [("n1", "spare"), ("n3", "id 77")] {
        let odd: Vec<_> = cells(&model, member)
            .iter()
            .filter(|cell| !cell.differs.is_empty())
            .collect();
        assert_eq!(odd.len(), 1, "{member}: {odd:#?}");
        assert_eq!(odd[0].differs, word);
    }
    let odd: Vec<_> = cells(&model, "n2")
        .iter()
        .map(|cell| cell.differs.as_str())
        .collect();
    assert_eq!(
        odd.iter().filter(|word| **word == "00ff00ff").count(),
        2,
        "{odd:?}"
    );
}

#[test]
fn invariants_stand_in_groups_the_worst_first_and_what_does_not_apply_is_folded() {
    let run = runs::killed_joiner();
    let model = model(&run);
    let blocks = block::blocks(&model.checks);
    assert_eq!(blocks.len(), 5, "four groups and the others");
    let shown: usize = blocks
        .iter()
        .map(|block| block.rows.len() + block.folded.len())
        .sum();
    assert_eq!(shown, model.checks.len());
    assert_eq!(blocks[0].rows[0].verdict, Verdict::Invalid);
    for block in &blocks {
        let verdicts = block.rows.iter().map(|check| check.verdict);
        assert!(
            verdicts
                .clone()
                .all(|verdict| block.group.is_none() || verdict != Verdict::NotApplicable)
        );
        let ranks: Vec<bool> = verdicts.map(|verdict| verdict == Verdict::Valid).collect();
        assert!(ranks.is_sorted(), "{ranks:?}");
    }
    let page = html::render(&model).expect("a page");
    for invariant in INVARIANTS {
        assert!(
            page.contains(&format!("id=\"checker-{}\"", invariant.name)),
            "{}",
            invariant.name
        );
    }
}

#[test]
fn a_shared_reason_for_unknown_is_reported_once() {
    let model = model(&runs::unread());
    let unknown: Vec<_> = model
        .sentences
        .iter()
        .filter(|sentence| sentence.verdict == Verdict::Unknown)
        .collect();
    assert_eq!(unknown.len(), 1, "{unknown:#?}");
    assert_eq!(unknown[0].lead, "10 invariants could not be judged.");
    assert!(unknown[0].text.contains("atabase of n3"));
}

#[test]
fn a_run_without_views_has_no_lanes_and_no_final_state() {
    let page = page(&synthetic::rich());
    for part in ["id=\"membership\"", "class=\"row member\"", "held in"] {
        assert!(
            !page
                .split("</style>")
                .nth(1)
                .expect("a body")
                .contains(part),
            "{part}"
        );
    }
}

#[test]
fn the_leader_and_its_term_have_a_row() {
    let model = model(&runs::killed_joiner());
    let led: Vec<(u64, String)> = membership(&model)
        .leaders
        .iter()
        .map(|stretch| (stretch.from_ns / 1_000_000_000, stretch.value.words()))
        .collect();
    assert_eq!(
        led,
        [
            (0, "n1 · term 2".to_owned()),
            (63, "n3 · term 3".to_owned())
        ]
    );
}

/// Every text that a system under test can put into a view.
fn poison(run: &mut SyntheticRun, evil: &str) {
    for view in &mut run.views {
        view.label = view.label.as_ref().map(|_| evil.into());
        match &mut view.reading {
            Reading::Members(members) => {
                for member in members.iter_mut().filter(|member| number_of(member) > 3) {
                    member.name = Some(evil.to_owned());
                    member.address = Some(evil.to_owned());
                    member.fingerprint = Some(evil.to_owned());
                }
            }
            Reading::Unread { message, .. } => evil.clone_into(message),
        }
    }
}

#[test]
fn hostile_names_in_views_stay_text() -> Result<(), RenderError> {
    let evil = "</script><img src=x onerror=alert(1)>\"' \u{202e}\x1b[31m| @all `";
    for mut run in [runs::killed_joiner(), runs::unread()] {
        poison(&mut run, evil);
        for operation in &mut run.history.operations {
            if let Some(error) = &mut operation.error {
                Arc::make_mut(error).message = evil.to_owned();
            }
        }
        let model = model(&run);
        let page = html::render(&model)?;
        assert!(page.contains("onerror=alert"), "it is shown");
        assert!(!page.contains("<img") && !page.contains('\u{202e}') && !page.contains('\x1b'));
        assert_eq!(page.matches("</script").count(), 2);
        well_formed(&page);
        let comment = summary::render(&model);
        assert!(!comment.contains("<img") && !comment.contains("@all"));
        assert!(!plain(&model, 100).contains('\x1b'));
        assert!(!junit::render(&model)?.contains("<img"));
    }
    Ok(())
}

#[test]
fn ten_minutes_of_twelve_nodes_stay_small() {
    let run = runs::long();
    assert!(run.views.len() > 40_000, "{} views", run.views.len());
    let page = page(&run);
    assert!(page.len() < 5_000_000, "{} bytes", page.len());
    well_formed(&page);
}

#[test]
fn crash_ids_of_a_stored_verdict_are_not_shown() {
    let mut run = runs::killed_joiner();
    let stored = "Crash points known to leave this, by who dies when: \
                  LJ2 (the joiner, after A); LJ3 (the joiner, after B); R4 (the leader, in C).";
    run.verdict.results[0].witnesses[0].explanation = Some(stored.to_owned());
    let expected = "when the joiner dies after A, or after B; or when the leader dies in C.";
    let page = page(&run);
    assert!(page.contains(expected) && !page.contains("LJ2"));
}

#[test]
fn an_interval_that_starts_at_a_heal_is_not_during_the_fault() {
    let faults = model(&runs::unread()).faults;
    let healed_ns = faults.rows[0].healed_ns.expect("a heal");
    assert_eq!(
        faults.around(healed_ns, healed_ns + 1).as_deref(),
        Some("right after fault 1 (kill n2) was healed")
    );
}
