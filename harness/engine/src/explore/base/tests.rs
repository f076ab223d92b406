use harness_core::{
    facts::UnknownCause,
    meta::{Meta, Phase},
    verdict::{CheckResult, Verdict, VerdictFile, Witness},
};
use harness_workloads::scenario::{Condition, FinalPhase, ScenarioFile, WrittenStep};
use serde_json::json;

use super::{
    schedule::{Demand, LabsToFree},
    site::Site,
    *,
};
use crate::{
    explore::{
        random::{
            episode::{Cue, Episode, EpisodeFault, Victim},
            feedback::Point,
            request::Request,
            tests::{play, vocabulary},
        },
        survey::{Survey, Walk},
        trial::edit::Edit,
        vocabulary::Vocabulary,
    },
    request::RunRequest,
    run::PreparedRun,
};

const CHECKER: &str = "service";
const SECOND_NS: u64 = 1_000_000_000;

pub(super) fn trial(label: &str) -> Trial {
    Trial::Episode(Episode {
        setting: label.to_owned(),
        ..Episode::default()
    })
}

pub(super) fn label_of(trial: &Trial) -> &str {
    &trial.as_episode().unwrap().setting
}

/// The first letter of the label is the id of its signature.
pub(super) fn case(label: &str) -> Case {
    let signature = Signature {
        id: label[..1].to_owned(),
        kind: label[..1].to_owned(),
        checker: CHECKER.to_owned(),
        ..Signature::default()
    };
    Case::new(trial(label), signature, BTreeSet::new())
}

pub(super) fn finding(label: &str, is_known: bool) -> SearchFinding {
    let case = case(label);
    SearchFinding {
        signature: case.signature.clone(),
        is_known,
        found_ms: 0,
        versions: String::new(),
        trial: case.trial.clone(),
        tries: Vec::new(),
        cases: vec![case],
    }
}

fn verdict_of(result: CheckResult) -> VerdictFile {
    VerdictFile {
        format_version: 1,
        verdict: result.verdict,
        results: vec![result],
    }
}

fn judged(checker: &str, verdict: Verdict, signatures: Vec<Signature>) -> EndedTurn {
    EndedTurn {
        judged: Some(JudgedTry {
            meta: Meta::default(),
            verdict: verdict_of(CheckResult::new(checker, verdict, "")),
            signatures,
        }),
        unformed: None,
        fault_kinds: BTreeSet::from(["kill".to_owned()]),
    }
}

/// A try that was judged, and has this failure or none.
pub(super) fn ended(failure: Option<&Signature>) -> EndedTurn {
    judged(CHECKER, Verdict::Valid, Vec::from_iter(failure.cloned()))
}

#[test]
fn a_try_clears_its_side_only_if_it_could_have_shown_the_finding() {
    let finding = finding("a", true);
    let outcome = |fault: &str, ended: EndedTurn| {
        let mut case = finding.cases[0].clone();
        case.fault_kinds.insert(fault.to_owned());
        finding.outcome_of(&case, &ended)
    };
    let hiding = Signature {
        symptoms: vec![CHECKER.to_owned()],
        ..Signature::default()
    };
    assert_eq!(outcome("kill", ended(None)), Recurrence::Missed);
    for undecided in [
        outcome("kill", judged(CHECKER, Verdict::Unknown, Vec::new())),
        outcome("kill", judged("logs", Verdict::Valid, Vec::new())),
        outcome("pause", ended(None)),
        outcome("kill@main.join", ended(None)),
        outcome("kill", judged(CHECKER, Verdict::Invalid, vec![hiding])),
    ] {
        assert_eq!(undecided, Recurrence::Undecided);
    }
}

#[test]
fn a_try_of_another_finding_counts_only_if_it_shows_the_failure_on_the_base() {
    let mut finding = finding("a", false);
    let (other, failed) = (trial("b"), ended(Some(&finding.signature)));
    assert_eq!(finding.record_turn(&other, 1, &failed), None);
    assert_eq!(finding.record_turn(&other, 0, &ended(None)), None);
    // Its own case has no level yet, so this try was started before the case was found.
    assert_eq!(finding.record_turn(&trial("a"), 1, &failed), None);
    assert!(!finding.is_old());
    assert!(finding.record_turn(&other, 2, &failed).is_some());
    assert_eq!(finding.comparison().unwrap().answer, Answer::AlsoOnBase);
}

#[test]
fn the_tries_of_an_older_file_keep_their_answer() {
    let mut stored = json!(finding("a", false));
    let (missed, failed) = (Recurrence::Missed, Recurrence::Reproduced);
    let tries = Vec::from_iter([missed, failed].into_iter().cycle().take(9));
    stored["cases"] =
        json!([{"trial": trial("a"), "signature": case("a").signature, "tries": tries}]);
    let read: SearchFinding = serde_json::from_value(stored).unwrap();
    assert!(read.is_introduced());
}

#[test]
fn a_new_failure_frees_one_lab_and_a_likely_regression_all() {
    let mut findings = vec![finding("b", true)];
    assert_eq!(Demand::of(&findings), Demand::default());
    findings.push(finding("a", false));
    let found = Demand::of(&findings);
    assert_eq!(found.labs_to_free(Demand::default()), LabsToFree::One);

    for (round, expected) in [(0, LabsToFree::None), (1, LabsToFree::All)] {
        let tries = &mut findings[1].cases[0].tries;
        tries.record(2 * round, Recurrence::Missed);
        tries.record(2 * round + 1, Recurrence::Reproduced);
        assert_eq!(Demand::of(&findings).labs_to_free(found), expected);
    }
    assert!(schedule::is_still_wanted(&findings, &trial("a")));

    findings[1].cases[0].tries.record(4, Recurrence::Reproduced);
    assert!(!schedule::is_still_wanted(&findings, &trial("a")));
}

#[test]
fn an_unknown_run_is_a_finding_unless_its_own_faults_explain_it() {
    let unknown = |checker, cause| {
        let mut result = CheckResult::unknown(checker, "");
        result.set_cause(cause);
        result.set_figure("by_f", json!({"remove": {"ok": 0}}));
        verdict_of(result)
    };
    let (meta, calm) = (Meta::default(), ScenarioFile::default());
    let mut with_fault = calm.clone();
    with_fault.steps.push(WrittenStep {
        fault: Some("kill:n1".to_owned()),
        ..WrittenStep::default()
    });
    let never_ok = unknown("stats", UnknownCause::NeverOk);
    let signature = unknown::unexplained(&meta, &never_ok, &calm).unwrap();
    assert_eq!(signature.words, "stats: the verdict is unknown (never-ok)");
    assert_eq!(unknown::unexplained(&meta, &never_ok, &with_fault), None);
    let of_procedures = |kind: &str| {
        let mut result = CheckResult::unknown("procedures", "");
        result.note(kind, harness_core::verdict::Severity::Error, "");
        unknown::unexplained(&meta, &verdict_of(result), &with_fault)
    };
    assert_eq!(of_procedures("not-tried"), None);
    assert!(of_procedures("no-evidence").is_some());
    let unread = unknown("no-ghost", UnknownCause::SourceUnread);
    assert!(unknown::unexplained(&meta, &unread, &with_fault).is_some());

    let mut finding = finding("a", false);
    finding.signature = signature;
    let outcome = |verdict: VerdictFile| {
        let mut ended = judged(
            "stats",
            verdict.verdict,
            unknown::signatures(&meta, &verdict),
        );
        ended.fault_kinds.clear();
        finding.outcome_of(&finding.cases[0], &ended)
    };
    assert_eq!(outcome(never_ok), Recurrence::Reproduced);
    let valid = verdict_of(CheckResult::new("stats", Verdict::Valid, ""));
    assert_eq!(outcome(valid), Recurrence::Missed);
}

fn witness(start_s: u64, end_s: u64) -> Witness {
    Witness {
        start_ns: start_s * SECOND_NS,
        end_ns: end_s * SECOND_NS,
        ..Witness::default()
    }
}

#[test]
fn tries_leave_out_only_the_phases_that_came_after_the_witness() {
    use FinalPhase::{FinalReads, Probes, Recover, Settle};
    let phases = [
        ("load", 0),
        ("heal", 8),
        ("settle", 10),
        ("probes", 20),
        ("settle", 30),
    ];
    let meta = Meta {
        phases: Vec::from_iter(phases.map(|(name, start_s)| Phase {
            name: name.to_owned(),
            start_ns: (start_s * SECOND_NS).cast_signed(),
            end_ns: None,
        })),
        ..Meta::default()
    };
    for (checker, witness, expected) in [
        (
            "crashes",
            witness(3, 4),
            &[Recover, Settle, Probes, FinalReads][..],
        ),
        (
            "requests",
            witness(3, 4),
            &[Recover, Settle, Probes, FinalReads],
        ),
        ("crashes", witness(3, 9), &[Probes, Settle]),
        ("set-full", witness(3, 4), &[Probes, Settle]),
        ("crashes", witness(3, 14), &[Probes]),
        ("no-ghost", witness(3, 4), &[Probes]),
        ("crashes", witness(21, 22), &[]),
        ("crashes", witness(0, 0), &[]),
        ("removed-is-out", witness(3, 25), &[]),
    ] {
        let needless = clues::needless_phases(&meta, checker, &witness);
        assert_eq!(needless, expected, "{checker} {witness:?}");
    }
}

#[test]
fn changed_code_is_near_a_failure_by_its_time_or_by_its_whole_name() {
    let window = clues::window_of(Some(&witness(15, 60)));
    let is_near = |at_s: i64| window.contains(&(at_s * SECOND_NS.cast_signed()));
    assert_eq!([4, 6, 24, 26].map(is_near), [false, true, true, false]);
    assert!(!clues::window_of(None).contains(&-1));

    let trace = "#3 0x7f in replicationApply (r=...) at a.c:1\na/b.(*C).join(0xc0)\n";
    for (name, expected) in [
        ("replicationApply", true),
        ("a/b.(*C).join", true),
        ("Apply", false),
        ("a/b.(*C).jo", false),
    ] {
        assert_eq!(clues::has_name(trace, name), expected, "{name}");
    }
}

/// The titles of the case's variants. A run must accept each of them.
fn accepted_variants(case: &Case, vocabulary: &Vocabulary) -> Vec<String> {
    let variants = variants::of(case, vocabulary);
    let titles = variants.iter().map(|variant| {
        let stored: Trial = serde_json::from_value(json!(variant)).unwrap();
        assert_eq!(stored, *variant);
        accepted_title(variant, vocabulary)
    });
    titles.collect()
}

pub(in crate::explore) fn accepted_title(trial: &Trial, vocabulary: &Vocabulary) -> String {
    let mut scenario = trial.scenario(vocabulary).unwrap();
    scenario.reproduced = vec![Condition {
        verdict: Some("invalid".to_owned()),
        ..Condition::default()
    }];
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("variant.yaml");
    std::fs::write(&file, serde_yaml::to_string(&scenario).unwrap()).unwrap();
    let mut request = RunRequest::default().with("scenario", file.to_string_lossy());
    request.in_pool = true;
    let refusal = PreparedRun::new(&request).err().map(|one| one.message);
    assert_eq!(refusal, None, "{}", scenario.title);
    scenario.title
}

#[test]
fn an_episode_is_varied_in_every_way_and_first_gets_its_skipped_phases_back() {
    let vocabulary = vocabulary("microcluster");
    let mut episode = Episode::plain(Request::Join(3, None));
    episode.rounds[0].faults.push(EpisodeFault {
        kind: "kill".to_owned(),
        target: Victim::Leader,
        cue: Cue::During(300),
        duration_ms: 1000,
    });
    let whole = Trial::Episode(episode);
    let mut case = case("a");
    case.trial = whole.edited(Edit::Skip(vec![FinalPhase::Probes]));
    case.clues.sites_near_fault.push(Site {
        phase: 0,
        point: Point::new(0, Cue::Entry("main.join".to_owned(), 2)),
    });
    accepted_title(&case.trial, &vocabulary);
    assert_eq!(variants::next(&case, &vocabulary), Some(whole));
    let titles = accepted_variants(&case, &vocabulary);
    for wanted in [
        "join n4 with kill:n1@fn=main.join#2",
        "kill:leader@join+300ms; remove n4; join n4 with kill:leader@join+300ms",
        "kill:leader@join+150ms",
        "all times at 25 %",
    ] {
        let is_there = titles.iter().any(|title| title.ends_with(wanted));
        assert!(is_there, "{wanted}: {titles:#?}");
    }
    assert!(!titles.iter().any(|title| title.ends_with("3 times")));
}

#[test]
fn plays_and_lanes_are_repeated_unless_they_change_the_members() {
    let vocabulary = vocabulary("dqlite@app");
    let mut titles = Vec::new();
    for number in 0..8 {
        let mut case = case("a");
        case.trial = Trial::Play(play(&vocabulary, number, number < 2));
        titles.extend(accepted_variants(&case, &vocabulary));
    }
    for wanted in ["3 times as long", "all that 3 times", "at 250 %"] {
        assert!(
            titles.iter().any(|title| title.ends_with(wanted)),
            "{wanted}"
        );
    }
    for title in titles
        .iter()
        .filter(|title| title.ends_with("that 3 times"))
    {
        assert!(
            !title.contains("remove n") && !title.contains("join n"),
            "{title}"
        );
    }
}

#[test]
fn the_short_walk_of_a_finding_is_varied_too() {
    let given = RunRequest::default().with("system", "dqlite@app");
    let plan = crate::explore::plan(&given, Default::default()).unwrap();
    let (_, vocabulary) = crate::explore::open(&plan).unwrap();
    let survey = Survey::of(&plan, &vocabulary);
    let mut varied = 0;
    for situation in survey.situations().step_by(12) {
        let walks = Walk::of_survey(vec![situation.clone()]).repetitions(Some(0), 1);
        let mut case = case("a");
        case.trial = Trial::Walk(walks[0].clone());
        varied += usize::from(!accepted_variants(&case, &vocabulary).is_empty());
    }
    assert!(varied > 1, "{varied}");
}
