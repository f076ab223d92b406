use harness_core::{
    campaign::lines::{ChangedLine, ChangedLines, LineKind, SourceLine},
    seed::Seed,
};
use harness_run::coverage::Entered;

use super::{draw::SteeredDrawing, targets::TargetReader, *};
use crate::explore::{
    base::tests::accepted_title,
    episode::{Cue, DrawnChange, Episode},
    feedback::Point,
    knowledge::Knowledge,
    site::{Passes, Phases},
    tests::{play, vocabulary},
    vocabulary::Vocabulary,
};

const COMMON: &str = "line=a.go:1";
const RARE: &str = "line=a.go:2";

fn changed_line(number: u32) -> ChangedLine {
    let mut line = ChangedLine::new(SourceLine::new("a.go", number), LineKind::Code);
    line.has_counterpart = true;
    line.functions.push("main.own".to_owned());
    line
}

/// Two lines, of which the first `ran` have run.
fn changed(ran: u32) -> ChangedLines {
    let mut changed = ChangedLines::default();
    changed.lines.extend([1, 2].map(changed_line));
    changed.add_run(|_| true, |place| place.line <= ran);
    changed
}

fn run_that_reached(trial: &Trial, lines: &[&str], vocabulary: &Vocabulary) -> RunLines {
    let features = features::of_scenario(&trial.scenario(vocabulary).unwrap());
    let target = |line: &&str| Target {
        line: (*line).to_owned(),
        phase: Some(0),
        points: vec![Point::new(1, Cue::Entry((*line).to_owned(), 2))],
    };
    RunLines {
        trial: Some(trial.clone()),
        reached: BTreeMap::from_iter(
            lines
                .iter()
                .map(|line| ((*line).to_owned(), features.clone())),
        ),
        targets: lines.iter().map(target).collect(),
        is_failing: false,
    }
}

/// The steered trials among `count` draws.
fn draw(
    steering: &mut Steering,
    vocabulary: &Vocabulary,
    changed: &ChangedLines,
    count: u64,
) -> Vec<Trial> {
    let trials = (0..count).filter_map(|number| {
        let mut drawing = SteeredDrawing {
            vocabulary,
            knowledge: &mut Knowledge::default(),
            steering,
            kinds: &[RunKind::Episodes, RunKind::Plays, RunKind::Lanes],
            run_seed: number,
            rng: Seed(1).stream("test").draw(number),
        };
        let trial = drawing.draw(changed)?;
        let features = features::of_scenario(&trial.scenario(vocabulary)?);
        steering.record_start(number as usize, features, true);
        Some(trial)
    });
    trials.collect()
}

/// Nine idle episodes have reached the common line, and this trial has reached both lines.
fn steering_after(rare: &Trial, vocabulary: &Vocabulary) -> Steering {
    let mut steering = Steering::default();
    let idle = Trial::Episode(Episode::plain(DrawnChange::Idle));
    for _ in 0..9 {
        steering.learn(run_that_reached(&idle, &[COMMON], vocabulary));
    }
    steering.learn(run_that_reached(rare, &[COMMON, RARE], vocabulary));
    serde_json::from_value(serde_json::json!(steering)).unwrap()
}

#[test]
fn a_rare_line_gets_most_faults_and_its_kind_of_run_gets_most_runs() {
    let vocabulary = vocabulary("dqlite@app");
    for rare in [
        Trial::Episode(Episode::plain(DrawnChange::Remove(2))),
        Trial::Play(play(&vocabulary, 1, false)),
        Trial::Play(play(&vocabulary, 0, true)),
    ] {
        let mut steering = steering_after(&rare, &vocabulary);
        let trials = draw(&mut steering, &vocabulary, &changed(2), 40);
        let titles = Vec::from_iter(
            trials
                .iter()
                .map(|trial| accepted_title(trial, &vocabulary)),
        );
        let at = |line: &str| {
            let trigger = format!(":n2@{line}#2");
            titles
                .iter()
                .filter(|title| title.contains(&trigger))
                .count()
        };
        assert!(at(RARE) >= 3 && at(RARE) > at(COMMON), "{titles:#?}");
        let of_kind = trials.iter().filter(|trial| trial.kind() == rare.kind());
        assert!(of_kind.count() >= 15, "{titles:#?}");
    }
}

#[test]
fn a_line_that_only_a_walk_has_reached_gets_runs_with_the_same_request() {
    let vocabulary = vocabulary("microcluster");
    let mut steering = Steering::default();
    steering.learn(RunLines {
        trial: None,
        reached: BTreeMap::from([(RARE.to_owned(), Features::from(["fail-by".to_owned()]))]),
        targets: Vec::new(),
        is_failing: false,
    });
    let trials = draw(&mut steering, &vocabulary, &changed(2), 40);
    let has_failed_join = |trial: &&Trial| {
        let steps = trial.scenario(&vocabulary).unwrap().steps;
        steps.iter().any(|step| step.fail_by.is_some())
    };
    assert!(!trials.is_empty());
    assert_eq!(trials.iter().filter(has_failed_join).count(), trials.len());
}

#[test]
fn while_no_line_has_run_every_fault_and_kind_of_run_is_tried() {
    let vocabulary = vocabulary("dqlite@app");
    let mut steering = Steering::default();
    assert!(draw(&mut steering, &vocabulary, &changed(2), 10).is_empty());
    let trials = draw(&mut steering, &vocabulary, &changed(0), 30);
    assert_eq!(BTreeSet::from_iter(trials.iter().map(Trial::kind)).len(), 3);
    for kind in vocabulary.faults() {
        let label = format!("fault {kind}");
        let mut tried = steering.features.keys();
        assert!(tried.any(|feature| feature.starts_with(&label)), "{kind}");
    }
}

#[test]
fn a_change_touches_a_failure_by_a_rare_line_or_by_its_backtrace() {
    let vocabulary = vocabulary("dqlite@app");
    let rare = Trial::Episode(Episode::plain(DrawnChange::Remove(2)));
    let steering = steering_after(&rare, &vocabulary);
    let touches = |line: &str, names_changed_function| {
        steering.touches(&Clues {
            lines: BTreeSet::from([line.to_owned()]),
            names_changed_function,
            ..Clues::default()
        })
    };
    assert!(touches(RARE, false) && touches(COMMON, true));
    assert!(!touches(COMMON, false) && !steering.touches(&Clues::default()));
}

#[test]
fn steered_runs_do_not_use_up_the_share_of_their_kind() {
    let (mut steering, mut spent) = (Steering::default(), BTreeMap::<_, Spending>::new());
    for number in 0..3 {
        steering.record_start(number, Features::new(), number > 0);
        steering.record_end(number, RunKind::Plays, 1000);
        spent.entry(RunKind::Plays).or_default().add(1, 1000);
    }
    assert_eq!(steering.unsteered(&spent)[&RunKind::Plays].spent_ms, 1000);
}

#[test]
fn a_target_counts_from_the_start_of_its_phase_and_has_only_points_that_the_base_has() {
    let entered = |name: &str, at_ns: &[u64]| Entered {
        node: "n2".to_owned(),
        name: name.to_owned(),
        at_ns: at_ns.to_vec(),
        process: None,
    };
    let reader = TargetReader {
        phases: &Phases {
            starts_ns: vec![10, 20],
            end_ns: 30,
            nodes: vec!["n1".to_owned(), "n2".to_owned()],
        },
        entered: &[
            entered("main.own", &[11, 21, 25]),
            entered("main.next", &[20, 23]),
        ],
    };
    let passes = Passes {
        name: RARE,
        node: "n2",
        process: None,
        at_ns: &[-5, 12, 22, 26, 35],
    };
    let target = |has_counterpart, is_hot| {
        let mut line = changed_line(2);
        line.has_counterpart = has_counterpart;
        let target = reader.target(&line, &passes, is_hot).unwrap();
        assert!(target.points.iter().all(|point| point.node == 1));
        (
            target.phase,
            Vec::from_iter(target.points.into_iter().map(|point| point.cue)),
        )
    };
    let at = |name: &str, nth| Cue::Entry(name.to_owned(), nth);
    let functions = vec![at("main.own", 1), at("main.next", 2)];
    let all = [vec![at(RARE, 1), at(RARE, 2)], functions.clone()].concat();
    assert_eq!(target(true, false), (Some(1), all));
    assert_eq!(target(false, false), (Some(1), functions));
    assert_eq!(
        target(true, true),
        (None, vec![at(RARE, 1), at("main.own", 1)])
    );
}
