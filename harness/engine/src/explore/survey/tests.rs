use std::collections::BTreeSet;

use harness_core::{
    campaign::{CampaignRun, CampaignState, Shard},
    event::Process,
    history::{History, Operation, Outcome},
    membership::FailBy,
    seed::Seed,
    signature::Signature,
    verdict::Verdict,
    verdict::Witness,
};
use harness_report::campaign::{CampaignSummary, SignatureHistory};
use harness_run::scenario::outcome::StepRecord;
use harness_workloads::{
    procedures::wrong::WrongRequest,
    scenario::{ClusterCheck, Condition, Expected, FinalPhase, ScenarioFile, WrittenStep},
};
use serde_json::json;

use super::{
    outcome::{Culprits, Stage, onset_ns},
    steps::WalkStep,
    walk::WalkPurpose,
    *,
};
use crate::{
    explore::{
        open, plan,
        random::{draw::Drawing, knowledge::Knowledge, request::Request},
        trial::{Trial, edit::JUDGING_PHASES},
    },
    request::RunRequest,
    run::PreparedRun,
};

mod of_user;
mod on_machines;

const SECOND_NS: u64 = 1_000_000_000;
const REFUSED: SituationOutcome = SituationOutcome::Stopped {
    stage: Stage::Request,
    answer: Outcome::Fail,
};

fn survey_with(given: &RunRequest, exploration: Exploration) -> (Survey, Vocabulary) {
    let plan = plan(given, exploration).unwrap();
    let (_, vocabulary) = open(&plan).unwrap();
    (Survey::of(&plan, &vocabulary), vocabulary)
}

fn survey_of(system: &str) -> (Survey, Vocabulary) {
    let given = RunRequest::default().with("system", system);
    survey_with(&given, Exploration::default())
}

fn names(survey: &Survey) -> Vec<String> {
    survey.situations().map(SurveySituation::name).collect()
}

fn walk_of(survey: &Survey, names: &[&str]) -> Walk {
    let named = |name: &&str| survey.situations().find(|it| it.name() == *name).cloned();
    Walk::of_survey(names.iter().map(|name| named(name).unwrap()).collect())
}

/// The end of a walk in which each step takes a second, n2 leads, and each change is about n1. The steps stop at the
/// first change of the situation `refused`, which fails.
fn walked(walk: &Walk, vocabulary: &Vocabulary, refused: Option<&str>) -> WalkEnd {
    let script = walk.script(vocabulary).unwrap();
    let is_refused = |step: &WalkStep| {
        let is_change = step.written.join.is_some() || step.written.remove.is_some();
        let name = walk.situations[step.situation].name();
        is_change && step.stage == Stage::Request && refused == Some(&name)
    };
    let mut records = Vec::new();
    let mut stopped_line = None;
    for (index, step) in script.steps.iter().enumerate() {
        let fails = is_refused(step) || step.written.expected() == Expected::Error;
        let second = index as u64;
        records.push(StepRecord {
            line: index + 1,
            step: String::new(),
            name: None,
            start_ns: second * SECOND_NS,
            end_ns: (second + 1) * SECOND_NS,
            outcome: Some(if fails { Outcome::Fail } else { Outcome::Ok }),
            answer: step.written.check.map_or("n1", |_| "n2").to_owned(),
        });
        if is_refused(step) {
            stopped_line = Some(index + 1);
            break;
        }
    }
    WalkEnd::of_records(script, records, stopped_line)
}

/// Runs the survey with the change, on a system that refuses only this situation. Returns the number of walks.
fn run_change(
    progress: &mut SurveyProgress,
    (survey, vocabulary): &(Survey, Vocabulary),
    refused: Option<&str>,
) -> usize {
    let mut number = 0;
    while let Some(walk) = progress.next_walk(survey, &[]) {
        number += 1;
        let run = WalkRun {
            number,
            new_signatures: &[],
            is_out_of_time: false,
        };
        progress.record(&walk, &walked(&walk, vocabulary, refused), &run);
    }
    number
}

fn assert_accepted(walk: &Walk, vocabulary: &Vocabulary) {
    assert_is_accepted(walk.scenario(vocabulary).unwrap());
}

fn assert_is_accepted(mut scenario: ScenarioFile) {
    if scenario.reproduced.is_empty() {
        scenario.reproduced.push(Condition {
            checker: Some("availability".to_owned()),
            ..Condition::default()
        });
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("walk.yaml");
    std::fs::write(&file, serde_yaml::to_string(&scenario).unwrap()).unwrap();
    let mut request = RunRequest::default().with("scenario", file.to_string_lossy());
    request.in_pool = true;
    let refusal = PreparedRun::new(&request).err().map(|it| it.message);
    assert_eq!(refusal, None, "{:?}: {}", scenario.options, scenario.title);
}

#[test]
fn a_survey_includes_holdings_unless_the_option_is_given() {
    let with_holdings = |survey: &Survey| {
        let mut all = names(survey);
        all.retain(|name| name.contains("/holdings=true"));
        all
    };
    for system in ["lxd", "incus"] {
        let given = RunRequest::default().with("system", system);
        let (whole, vocabulary) = survey_with(&given, Exploration::default());
        let [only, without] = [true, false].map(|switch| {
            let given = given.clone().with("holdings", switch);
            survey_with(&given, Exploration::default()).0
        });
        let included = with_holdings(&whole);
        assert_eq!(included.len(), names(&only).len(), "{included:?}");
        assert_eq!(
            names(&whole).len(),
            names(&only).len() + names(&without).len()
        );
        assert_eq!(with_holdings(&without), [""; 0]);
        for name in [
            "move-resident/3/all-up/holdings=true",
            "evacuate/3/all-up/holdings=true+cluster-groups=1,2,1",
        ] {
            let walk = walk_of(&whole, &[name]);
            assert_eq!(
                walk.scenario(&vocabulary).unwrap().options["holdings"],
                true
            );
            assert_accepted(&walk, &vocabulary);
        }
    }
    assert_eq!(with_holdings(&survey_of("microcluster").0), [""; 0]);
}

#[test]
fn the_file_of_a_lab_limits_the_survey_only_if_it_names_its_nodes() {
    let folder = tempfile::tempdir().unwrap();
    let has_largest = |name: &str, text: &str| {
        let file = folder.path().join(name);
        std::fs::write(&file, text).unwrap();
        let given = RunRequest::default().with("system", "dqlite");
        let given = given.with("lab", file.to_string_lossy());
        let (survey, _) = survey_with(&given, Exploration::default());
        names(&survey).contains(&"join-via-leader/5/all-up".to_owned())
    };
    assert!(has_largest("open.yaml", "provider: lxc"));
    assert!(!has_largest("five.yaml", "{provider: lxc, nodes: 5}"));
}

#[test]
fn roles_are_handed_over_only_where_no_leader_adjusts_them_if_the_system_has_such_a_setting() {
    let hand_overs = |system| {
        let mut all = names(&survey_of(system).0);
        all.retain(|name| name.starts_with("hand-over/"));
        all
    };
    assert_eq!(hand_overs("microcluster"), ["hand-over/5/leader-stopped"]);
    let of_dqlite = hand_overs("dqlite@app");
    assert!(
        of_dqlite
            .iter()
            .all(|name| name.contains("roles-interval=10m"))
    );
    let of_stand_by = of_dqlite
        .iter()
        .filter(|name| name.contains("/stand-by-stopped/"));
    assert_eq!(
        Vec::from_iter(of_stand_by),
        ["hand-over/5/stand-by-stopped/roles-interval=10m+settle=45s+stand-bys=1"]
    );
}

#[test]
fn a_search_leaves_the_walk_with_the_slowest_tries_for_last() {
    let last = names(&survey_of("microcluster").0).pop();
    assert_eq!(last.unwrap(), "failed-join-by-schema-error/3/all-up");
}

#[test]
fn a_survey_alone_starts_with_the_walks_that_wait_longest() {
    let given = RunRequest::default().with("system", "microcluster");
    let exploration = Exploration {
        kinds: vec![RunKind::Survey],
        ..Exploration::default()
    };
    let groups = survey_with(&given, exploration).0.groups;
    let lasts = groups.iter().take(5).map(|group| group.last().unwrap());
    assert_eq!(
        Vec::from_iter(lasts.map(SurveySituation::name)),
        [
            "failed-join-by-schema-error/3/all-up",
            "tour-resets/3/all-up",
            "tour-trust/3/all-up",
            "upgrade-slowly/3/all-up",
            "remove-leader-via-follower/3/all-up/heartbeat=10s"
        ]
    );
}

#[test]
fn a_run_accepts_every_walk_and_no_two_situations_share_a_name() {
    for system in [
        "dqlite@app",
        "incus",
        "microcluster",
        "nats",
        "valkey",
        "rabbitmq",
    ] {
        let (survey, vocabulary) = survey_of(system);
        let mut all = names(&survey);
        assert!(!all.is_empty(), "{system}");
        all.extend(survey.left_out.iter().map(|(it, _)| it.name()));
        let mut seen = BTreeSet::new();
        let repeated = all.iter().find(|name| !seen.insert(*name));
        assert_eq!(repeated, None, "{system}");
        // A walk leaves out the reads and writes of the common checks if the workload has none.
        let origin = match applicability::has_set(&vocabulary) {
            true => CheckOrigin::Common,
            false => CheckOrigin::Product,
        };
        let refusal = validation::validate(&survey, &vocabulary, origin).err();
        assert_eq!(refusal.map(|it| it.message), None, "{system}");
        for group in survey.groups {
            assert_accepted(&Walk::of_survey(group), &vocabulary);
        }
    }
}

#[test]
fn each_situation_can_run_alone_in_a_few_steps() {
    let (survey, vocabulary) = survey_of("microcluster");
    for group in survey.groups {
        let walk = Walk::of_survey(group);
        for index in 0..walk.situations.len() {
            let [short, whole] = &walk.repetitions(Some(index), index + 1)[..] else {
                panic!("a finding has two walks");
            };
            assert_eq!(whole.situations, walk.situations[..=index]);
            assert_accepted(short, &vocabulary);
            let steps = short.scenario(&vocabulary).unwrap().steps;
            let is_change = |step: &&WrittenStep| step.join.is_some() || step.remove.is_some();
            // Some wrong requests need a join and a removal first.
            assert!(steps.iter().filter(is_change).count() <= 2, "{short:?}");
        }
    }
}

#[test]
fn what_does_not_apply_is_left_out_with_its_reason() {
    let reason = |survey: &Survey, name: &str| {
        let mut left_out = survey.left_out.iter();
        left_out
            .find(|(it, _)| it.name() == name)
            .map(|(_, reason)| reason.clone())
    };
    let (all, _) = survey_of("microcluster");
    let (fixed, _) = survey_of("valkey");
    let four_nodes = RunRequest::default()
        .with("system", "microcluster")
        .with("nodes", 4);
    let (small, _) = survey_with(&four_nodes, Exploration::default());
    for name in ["join-via-leader/3/all-up", "serve/5/leader-down"] {
        assert!(names(&all).contains(&name.to_owned()), "{name}");
        assert_eq!(
            reason(&small, name).as_deref(),
            Some("the lab has too few nodes")
        );
    }
    let of_join = reason(&fixed, "join-via-leader/5/all-up");
    assert_eq!(of_join.as_deref(), Some("the members are fixed"));
    assert!(
        names(&fixed)
            .iter()
            .any(|name| name.ends_with("/all-killed"))
    );
}

#[test]
fn a_narrowed_search_has_no_survey_and_shards_divide_it() {
    let given = RunRequest::default().with("system", "microcluster");
    for (kinds, faults, has_survey) in [
        (vec![RunKind::Plays], vec![], false),
        (vec![], vec!["pause".to_owned()], false),
        (vec![RunKind::Survey, RunKind::Plays], vec![], true),
    ] {
        let exploration = Exploration {
            kinds,
            faults,
            ..Exploration::default()
        };
        assert!(!is_alone(&exploration));
        assert_eq!(
            survey_with(&given, exploration).0.groups.is_empty(),
            !has_survey
        );
    }
    let mut plan = plan(&given, Exploration::default()).unwrap();
    let (_, vocabulary) = open(&plan).unwrap();
    let mut whole = names(&Survey::of(&plan, &vocabulary));
    let mut of_shards = Vec::new();
    for number in 1..=3 {
        plan.shard = Some(Shard { number, of: 3 });
        of_shards.extend(names(&Survey::of(&plan, &vocabulary)));
    }
    whole.sort_unstable();
    of_shards.sort_unstable();
    assert_eq!(of_shards, whole);
}

#[test]
fn a_situation_that_stops_its_walk_hides_no_other() {
    let of_system = survey_of("microcluster");
    let (survey, name) = (&of_system.0, "join-via-leader/2/all-up");
    let mut progress = SurveyProgress::default();
    assert!(SurveyReport::new(survey, &progress, false).has_gaps());
    let walks = run_change(&mut progress, &of_system, Some(name));
    assert_eq!(walks, survey.groups.len() + 1);
    for (other, tried) in &progress.with_change {
        let expected = if other == name {
            REFUSED
        } else {
            SituationOutcome::Completed
        };
        assert_eq!(tried.outcome, expected, "{other}");
    }
    let report = SurveyReport::new(survey, &progress, false);
    assert!(!report.has_gaps() && report.lines_of_problems().is_empty());
    assert!(
        report.totals().contains(" passed, 1 refused"),
        "{}",
        report.totals()
    );
    assert!(SurveyReport::new(survey, &progress, true).has_gaps());
}

#[test]
fn only_a_stop_that_no_sound_product_has_is_urgent_on_the_base() {
    let of_system = survey_of("microcluster");
    let survey = &of_system.0;
    for (refused, is_urgent) in [
        ("join-via-leader/2/all-up", true),
        ("join-via-leader/3/follower-down", false),
    ] {
        let mut progress = SurveyProgress::default();
        run_change(&mut progress, &of_system, Some(refused));
        let alone = walk_of(survey, &[refused]);
        assert_eq!(progress.urgent_walk_on_base(survey, &[&alone]), None);
        assert_eq!(
            progress.urgent_walk_on_base(survey, &[]),
            is_urgent.then_some(alone)
        );
    }
}

#[test]
fn an_outcome_that_differs_from_the_base_is_a_finding_with_a_short_scenario() {
    let of_system = survey_of("microcluster");
    let (survey, vocabulary) = &of_system;
    let (plain, open) = (
        "join-via-leader/2/all-up",
        "join-via-leader/3/follower-down",
    );
    for (refused_with_change, refused_on_base, found) in [
        (None, None, None),
        (Some(open), Some(open), None),
        (Some(plain), None, Some((plain, REFUSED))),
        (None, Some(open), Some((open, SituationOutcome::Completed))),
        // The change has repaired this one.
        (None, Some(plain), None),
    ] {
        let mut progress = SurveyProgress::default();
        run_change(&mut progress, &of_system, refused_with_change);
        let mut differences = Vec::new();
        while let Some(walk) = progress.next_walk_on_base(survey, &[]) {
            let end = walked(&walk, vocabulary, refused_on_base);
            differences.extend(progress.record_base(survey, &walk, Some(&end)));
        }
        assert!(progress.on_base.len() * 4 < progress.with_change.len());
        assert_eq!(differences.len(), usize::from(found.is_some()));
        let Some((name, outcome)) = found else {
            continue;
        };
        let [short, whole] = &differences[0][..] else {
            panic!("a finding has two walks");
        };
        assert_eq!(short.situations, walk_of(survey, &[name]).situations);
        assert_eq!(
            (short.purpose, short.difference),
            (WalkPurpose::Shortest, Some(outcome))
        );
        assert!(whole.situations.len() > 1 && whole.situations.ends_with(&short.situations));
        assert_eq!(
            whole.signature_of_difference("x"),
            short.signature_of_difference("x")
        );
        assert_eq!(
            walked(short, vocabulary, refused_with_change).last_outcome(short),
            outcome
        );
        assert_ne!(
            walked(short, vocabulary, refused_on_base).last_outcome(short),
            outcome
        );
        assert_accepted(short, vocabulary);
        let skipped = short.scenario(vocabulary).unwrap().skip;
        assert!(skipped.contains(&FinalPhase::Finish));
        let stored = serde_json::json!(Trial::Walk(short.clone()));
        assert_eq!(
            serde_json::from_value::<Trial>(stored).unwrap().as_walk(),
            Some(short)
        );
    }
}

#[test]
fn a_repeated_situation_has_the_outcome_of_the_repetition_that_stops_it() {
    let (survey, vocabulary) = survey_of("microcluster");
    let name = "join-via-follower/3/leader-down";
    let mut short = walk_of(&survey, &[name]).only_first();
    short.difference = Some(REFUSED);
    let repeated = short.repeated(4, &vocabulary).unwrap();
    assert_accepted(&repeated, &vocabulary);
    let steps = repeated.scenario(&vocabulary).unwrap().steps;
    let is_named_join =
        |step: &&WrittenStep| step.join.is_some() && step.r#as.as_deref() == Some("request");
    assert_eq!(steps.iter().filter(is_named_join).count(), 4);
    let outcome = |refused| walked(&repeated, &vocabulary, refused).last_outcome(&repeated);
    assert_eq!(outcome(Some(name)), REFUSED);
    assert_eq!(outcome(None), SituationOutcome::Completed);
    assert_eq!(repeated.repeated(4, &vocabulary), None);
}

#[test]
fn every_situation_that_can_be_repeated_makes_a_valid_scenario() {
    let (survey, vocabulary) = survey_of("dqlite@app");
    for situation in survey.situations().step_by(5) {
        if let Some(repeated) = Walk::of_survey(vec![situation.clone()]).repeated(4, &vocabulary) {
            assert_accepted(&repeated, &vocabulary);
        }
    }
}

#[test]
fn only_the_short_walk_of_a_finding_can_leave_out_the_final_phases() {
    let (survey, vocabulary) = survey_of("microcluster");
    let names = ["serve/3/all-up", "wrong-join-member-via-leader/3/all-up"];
    let mut walks = walk_of(&survey, &names).repetitions(Some(1), 2);
    walks.iter_mut().for_each(Walk::leave_out_final_phases);
    let skipped = walks
        .iter()
        .map(|walk| walk.scenario(&vocabulary).unwrap().skip);
    assert_eq!(Vec::from_iter(skipped), [&JUDGING_PHASES[..], &[]]);
}

#[test]
fn a_witness_belongs_to_the_situation_in_which_it_begins() {
    let (survey, vocabulary) = survey_of("microcluster");
    let last = "join-via-leader/3/all-up";
    let walk = walk_of(&survey, &["serve/3/all-up", "serve/3/all-killed", last]);
    let culprits = |refused, start_ns: Option<u64>| {
        let onsets_ns: Vec<_> = start_ns.iter().map(|at_ns| *at_ns..=*at_ns).collect();
        match walked(&walk, &vocabulary, refused).culprits(&onsets_ns) {
            Culprits::Each(indices) => indices,
            other => panic!("{other:?}"),
        }
    };
    let second = walked(&walk, &vocabulary, None).situations[1]
        .span_ns
        .clone();
    assert_eq!(culprits(None, Some(second.start - 1)), [0]);
    assert_eq!(culprits(None, Some(second.end - 1)), [1]);
    assert_eq!(culprits(None, Some(1000 * SECOND_NS)), [2]);
    assert!(culprits(None, None).is_empty());
    assert_eq!(culprits(Some(last), None), [2]);
}

#[test]
fn a_loss_belongs_to_the_situations_between_the_last_sound_read_and_the_wrong_one() {
    let (survey, vocabulary) = survey_of("microcluster");
    let names = [
        "serve/3/all-up",
        "serve/3/all-killed",
        "join-via-leader/3/all-up",
    ];
    let end = walked(&walk_of(&survey, &names), &vocabulary, None);
    // The add, a read that has its element, and a read that lacks it are in these situations.
    let culprits = |situations: [usize; 3]| {
        let operation = |(index, situation): (u64, usize)| Operation {
            index,
            invoked_ns: end.situations[situation].span_ns.start + index,
            process: Process::Client(0),
            node: None,
            f: "read".into(),
            input: json!(null).into(),
            outcome: Outcome::Ok,
            completed_index: None,
            completed_ns: None,
            output: json!(null).into(),
            error: None,
        };
        let history = History {
            operations: (0..).zip(situations).map(operation).collect(),
            ..History::default()
        };
        let lost = Witness {
            operations: vec![0, 1, 2],
            culprits: vec![2],
            ..Witness::default()
        };
        end.culprits(&[onset_ns(&lost, &history)])
    };
    assert_eq!(culprits([0, 1, 1]), Culprits::Each(vec![1]));
    assert_eq!(culprits([0, 1, 2]), Culprits::OneOf(1..=2));
    assert_eq!(culprits([0, 0, 2]).first_certain(), None);
}

#[test]
fn the_last_member_of_a_restart_in_turn_starts_once_the_others_have_taken_a_write() {
    let (survey, vocabulary) = survey_of("etcd");
    let walk = walk_of(&survey, &["serve/3/all-stopped-in-turn"]);
    let steps = walk.scenario(&vocabulary).unwrap().steps;
    let last_start = steps.iter().rposition(|step| step.heal.is_some()).unwrap();
    let [waiting, write] = &steps[last_start - 2..last_start] else {
        unreachable!("the range has two steps");
    };
    assert_eq!(waiting.check, Some(ClusterCheck::Write));
    assert_eq!(write.send.as_deref(), Some("add"));
    assert_accepted(&walk, &vocabulary);
}

#[test]
fn a_signature_is_gone_only_if_its_check_was_tried_again() {
    let summary = |only: Option<&str>, signatures: Vec<Signature>, history: &SignatureHistory| {
        let given = RunRequest::default().with("system", "etcd");
        let exploration = Exploration {
            kinds: vec![RunKind::Survey],
            ..Exploration::default()
        };
        let mut plan = plan(&given.with_given("only", only), exploration).unwrap();
        plan.started_wall_ns = history.campaigns.len() as u64;
        plan.state = CampaignState::Complete;
        let run = CampaignRun {
            verdict: Some(Verdict::Invalid),
            signatures,
            ..CampaignRun::default()
        };
        CampaignSummary::new(&plan, vec![run], &|_| None, history)
    };
    let mut history = SignatureHistory::default();
    let first = summary(
        Some("serve"),
        vec![Signature {
            system: "etcd".to_owned(),
            ..Signature::default()
        }],
        &history,
    );
    history.record(&first);
    for (only, said) in [
        (Some("transfer"), "not tried"),
        (Some("serve"), "not seen again"),
        (None, "not seen again"),
    ] {
        let next = summary(only, Vec::new(), &history);
        assert_eq!(next.absence(&next.gone[0]), said, "{only:?}");
    }
    let mut cut_short = summary(None, Vec::new(), &history);
    cut_short.state = CampaignState::BudgetSpent;
    assert_eq!(cut_short.absence(&cut_short.gone[0]), "not tried");
}

#[test]
fn the_nodes_of_a_situation_are_renumbered_as_its_episode_has_them() {
    let (survey, vocabulary) = survey_of("microcluster");
    let walk = walk_of(
        &survey,
        &[
            "remove-follower-via-leader/3/all-up",
            "join-via-leader/2/all-up",
        ],
    );
    let episodes = walk
        .situations
        .iter()
        .map(|it| it.episode(&vocabulary).unwrap());
    let [removal, join] = &Vec::from_iter(episodes)[..] else {
        panic!("each has an episode");
    };
    assert_eq!(*removal, Episode::plain(Request::Remove(2)));
    assert_eq!(*join, Episode::of("initial 2", Request::Join(2, None)));
    let remaining = survey.episodes_not_shown(&vocabulary);
    assert!(!remaining.contains(removal) && remaining.contains(&Episode::plain(Request::Idle)));

    let end = walked(&walk, &vocabulary, None);
    assert_eq!(
        end.nodes_in_order_of_episode(&walk, 0),
        ["n2", "n3", "n1", "n4", "n5"]
    );
    assert_eq!(
        end.nodes_in_order_of_episode(&walk, 1),
        ["n2", "n3", "n4", "n1", "n5"]
    );
}

#[test]
fn a_situation_from_a_foreign_file_becomes_no_scenario() {
    let (survey, vocabulary) = survey_of("microcluster");
    let changes: [fn(&mut SurveySituation); 5] = [
        |it| it.at.members = 0,
        |it| it.at.members = usize::MAX,
        |it| it.at.setting = "with-file=/etc".to_owned(),
        |it| it.check = "wrong-x+restart-via-leader".to_owned(),
        |it| {
            it.at.members = 1;
            it.check = "remove-leader-via-itself".to_owned();
        },
    ];
    for change in changes {
        let mut walk = walk_of(&survey, &["serve/3/all-up"]);
        change(&mut walk.situations[0]);
        assert_eq!(walk.scenario(&vocabulary), None, "{walk:?}");
    }
    assert_eq!(Walk::of_survey(Vec::new()).scenario(&vocabulary), None);
}

#[test]
fn each_wrong_request_and_each_way_to_fail_a_join_has_a_check() {
    let (_, vocabulary) = survey_of("microcluster");
    let steps = Vec::from_iter(
        vocabulary
            .catalog
            .checks
            .iter()
            .flat_map(|it| it.written_steps()),
    );
    let sent = BTreeSet::from_iter(steps.iter().flat_map(|it| situation::wrong_requests_of(it)));
    for request in WrongRequest::ALL {
        assert!(sent.contains(request.name()), "{request:?}");
    }
    for way in FailBy::ALL {
        let is_made = |step: &&WrittenStep| step.fail_by.as_deref() == Some(way.as_str());
        // The file says why it has no such variant.
        assert!(
            steps.iter().any(is_made) || *way == FailBy::UnreachableMember,
            "{way:?}"
        );
    }
}

#[test]
fn the_situations_that_earlier_releases_stored_keep_their_names() {
    for (request, state, setting, name) in [
        (
            json!("serve"),
            "killed",
            json!("plain"),
            "serve/3/all-killed",
        ),
        (
            json!({"join": "leader"}),
            "all-up",
            json!({"own": "voters 5, stand-bys 0"}),
            "join-via-leader/3/all-up/voters=5+stand-bys=0",
        ),
        (
            json!({"force-remove": ["dead", "leader"]}),
            "follower-down",
            json!("plain"),
            "force-remove-dead-via-leader/3/follower-down",
        ),
        (
            json!({"failed-join": "bad-token"}),
            "all-up",
            json!("plain"),
            "failed-join-by-bad-token/3/all-up",
        ),
        (
            json!({"wrong": ["join-member", "follower"]}),
            "all-up",
            json!("plain"),
            "wrong-join-member-via-follower/3/all-up",
        ),
        (
            json!({"tour": "tour-large"}),
            "all-up",
            json!("sql"),
            "tour-large/3/all-up/sql=all",
        ),
        (
            json!({"procedure": "recover"}),
            "all-up",
            json!("plain"),
            "recover/3/all-up",
        ),
        (
            json!({"procedure-on-leader": "readdress"}),
            "all-up",
            json!("plain"),
            "readdress-leader/3/all-up",
        ),
        (
            json!("kill-in-transaction"),
            "large",
            json!("sql"),
            "kill-leader-in-transaction/3/large-database/sql=all",
        ),
        (
            json!({"write-on-full-disk": "leader"}),
            "all-up",
            json!("data-layer"),
            "write-on-full-disk-of-leader/3/all-up/data-layer",
        ),
    ] {
        let stored = json!({"request": request, "members": 3, "state": state, "setting": setting});
        let situation: SurveySituation = serde_json::from_value(stored).unwrap();
        assert_eq!(situation.name(), name);
        assert_eq!(
            serde_json::from_value(json!(situation)).ok(),
            Some(situation)
        );
    }
}
