//! What only a share of the runs have: write errors, long faults, special SQL and upgrades from the base.

use std::path::Path;

use harness_core::campaign::{comparison::Base, exploration::Exploration};
use harness_workloads::scenario::{Condition, ScenarioFile};

use super::tests::{play, search, vocabulary};
use crate::{
    explore::{open, plan, trial::Trial, vocabulary::Vocabulary},
    request::RunRequest,
    run::PreparedRun,
};

const DRAWS: u8 = 200;
/// Only about one episode in a hundred has a full disk.
const DRAWS_FOR_RARE_EPISODES: u64 = 600;

/// The scenarios of drawn episodes, of plays, and of runs of lanes.
fn scenarios(vocabulary: &Vocabulary) -> [Vec<ScenarioFile>; 3] {
    scenarios_with(vocabulary, DRAWS.into())
}

fn scenarios_with(vocabulary: &Vocabulary, episode_count: u64) -> [Vec<ScenarioFile>; 3] {
    let (_, episodes) = search(vocabulary, episode_count, |_| String::new());
    let drawn = episodes.into_iter().skip(vocabulary.first_episodes().len());
    let plays = |has_lanes| (0..DRAWS).map(move |it| Trial::Play(play(vocabulary, it, has_lanes)));
    let trials: [Vec<Trial>; 3] = [
        drawn.map(Trial::Episode).collect(),
        plays(false).collect(),
        plays(true).collect(),
    ];
    trials.map(|all| Vec::from_iter(all.iter().map(|it| it.scenario(vocabulary).unwrap())))
}

fn text(scenario: &ScenarioFile) -> String {
    serde_yaml::to_string(scenario).unwrap()
}

fn request_for(scenario: &ScenarioFile, folder: &Path) -> RunRequest {
    let mut scenario = scenario.clone();
    scenario.reproduced = vec![Condition {
        checker: Some("availability".to_owned()),
        ..Condition::default()
    }];
    let file = folder.join("trial.yaml");
    std::fs::write(&file, text(&scenario)).unwrap();
    RunRequest {
        in_pool: true,
        ..RunRequest::default().with("scenario", file.to_string_lossy())
    }
}

#[test]
fn each_kind_of_run_gets_each_special_thing_but_seldom_and_a_run_accepts_it() {
    let folder = tempfile::tempdir().unwrap();
    let specials = ["errno=ENOSPC", "disk-full", "ballast", "sql: all"];
    let long_faults = ["duration: 55000ms", "wait: 55s", "duration: 55s"];
    let drawn = scenarios_with(&vocabulary("dqlite@app"), DRAWS_FOR_RARE_EPISODES);
    let mut problems = Vec::new();
    for (of_kind, long_fault) in drawn.iter().zip(long_faults) {
        let texts = Vec::from_iter(of_kind.iter().map(text));
        for special in specials.into_iter().chain([long_fault]) {
            let count = texts.iter().filter(|it| it.contains(special)).count();
            if !(1..texts.len() / 2).contains(&count) {
                let title = &of_kind[0].title;
                problems.push(format!("{count} runs like {title:?} have {special}"));
            }
            if let Some(first) = texts.iter().position(|it| it.contains(special)) {
                let refusal = PreparedRun::new(&request_for(&of_kind[first], folder.path())).err();
                problems.extend(refusal.map(|it| format!("{special}: {}", it.message)));
            }
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

#[test]
fn a_restart_follows_every_write_error() {
    for scenario in scenarios(&vocabulary("microcluster")).iter().flatten() {
        let text = text(scenario);
        let last_error = ["fault: io-error", "fault: disk-full"].map(|fault| text.rfind(fault));
        if let Some(at) = last_error.into_iter().flatten().max() {
            let is_restarted = ["heal: restart", "when: healed"].map(|it| text[at..].contains(it));
            assert!(is_restarted.contains(&true), "{}", scenario.title);
        }
    }
}

#[test]
fn an_open_transaction_is_followed_by_the_end_of_its_leader() {
    let [_, plays, _] = scenarios(&vocabulary("dqlite@app"));
    let followers = plays
        .iter()
        .flat_map(|play| play.title.split("open a transaction; ").skip(1));
    let ways = ["kill leader", "transfer to", "cut leader"];
    let used = followers.map(|rest| ways.iter().position(|way| rest.starts_with(way)));
    let used = std::collections::BTreeSet::from_iter(used);
    assert_eq!(Vec::from_iter(used), [Some(0), Some(1), Some(2)]);
}

#[test]
fn a_system_without_sql_gets_neither_sql_nor_write_errors() {
    for scenario in scenarios(&vocabulary("etcd")).iter().flatten() {
        for special in ["sql", "ballast", "held-add", "io-error", "disk-full"] {
            assert!(!text(scenario).contains(special), "{}", scenario.title);
        }
    }
}

#[test]
fn with_a_base_the_first_drawn_episode_upgrades_each_member_and_runs_on_both_sides() {
    let folder = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| {
        let build = folder.path().join(name);
        std::fs::create_dir_all(build.join("usr").join(name)).unwrap();
        build.display().to_string()
    });
    let base = Base::new("a".into(), "b".into(), old.clone(), String::new());
    let exploration = Exploration {
        base: Some(base.clone()),
        ..Exploration::default()
    };
    let given = RunRequest::default().with("system", "dqlite@app");
    let planned = plan(&given.with("with-file", new.as_str()), exploration).unwrap();
    let [episodes, plays, lanes] = scenarios(&open(&planned).unwrap().1);

    let upgraded = episodes[0]
        .steps
        .iter()
        .filter_map(|it| it.upgrade.as_deref());
    assert_eq!(Vec::from_iter(upgraded), ["n3", "n1", "n2"]);
    for of_kind in [episodes, plays, lanes] {
        let mut upgrades = of_kind
            .iter()
            .filter(|it| it.title.contains("from the base"));
        let on_change = request_for(upgrades.next().unwrap(), folder.path());
        for (request, is_same) in [(on_change.clone().on_base(&base), true), (on_change, false)] {
            let run = PreparedRun::new(&request).unwrap();
            let recipe = run.lab.as_ref().unwrap().recipe().unwrap();
            assert_eq!(recipe.own_builds()[0].name(), "old");
            let settings = harness_core::meta::record::RunSettings::of(&run.config.initial_meta());
            assert_eq!(settings.upgrades_to_same_build, is_same);
        }
    }
}
