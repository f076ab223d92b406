//! What the search draws for a product that stores its data itself.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    campaign::exploration::{Exploration, RunKind},
    seed::Seed,
};
use harness_workloads::scenario::Condition;

use super::{
    draw_play::PlayDrawing,
    episode::Victim,
    load_functions::LoadFunctions,
    play::{Move, Play},
    tests::vocabulary,
};
use crate::{
    explore::{
        open, plan,
        trial::{RecentNews, next_kind},
        vocabulary::Vocabulary,
    },
    request::RunRequest,
    run::PreparedRun,
};

/// Runs of lanes on a server that enters `main.apply` under each load.
fn lanes(vocabulary: &Vocabulary) -> Vec<Play> {
    let mut functions = LoadFunctions::default();
    let draw = |turn: usize| {
        let mut rng = Seed(1).stream("explore").draw(turn as u64);
        let play =
            PlayDrawing::new(vocabulary, &BTreeSet::new(), 1, &mut rng).lanes(turn, &mut functions);
        if play.moves.is_empty() {
            functions.add(play.workload.as_ref().unwrap(), "main.apply");
        }
        play
    };
    (0..80).map(draw).collect()
}

fn faults(play: &Play) -> impl Iterator<Item = (&str, Option<&str>)> {
    play.moves.iter().filter_map(|lane| match lane {
        Move::Lane { kind, .. } => Some((kind.as_str(), None)),
        Move::AtFunction {
            kind,
            function,
            crash,
            ..
        } => Some((
            crash.as_ref().unwrap_or(kind).as_str(),
            Some(function.as_str()),
        )),
        _ => None,
    })
}

#[test]
fn each_drawn_run_is_accepted() {
    let folder = tempfile::tempdir().unwrap();
    for system in ["etcd", "nats", "valkey"] {
        let vocabulary = vocabulary(system);
        for (turn, play) in lanes(&vocabulary).iter().enumerate() {
            let mut scenario = play.scenario(&vocabulary).unwrap();
            scenario.reproduced.push(Condition {
                checker: Some("availability".to_owned()),
                ..Condition::default()
            });
            let file = folder.path().join(format!("{system}-{turn}.yaml"));
            std::fs::write(&file, serde_yaml::to_string(&scenario).unwrap()).unwrap();
            let mut request = RunRequest::default().with("scenario", file.to_str());
            request.in_pool = true;
            if let Err(refusal) = PreparedRun::new(&request) {
                panic!("{}: {refusal}", scenario.title);
            }
        }
    }
}

#[test]
fn lanes_vary_sizes_settings_and_procedures_and_aim_at_functions_that_ran() {
    let plays = lanes(&vocabulary("etcd"));
    assert_eq!(
        BTreeSet::from_iter(plays.iter().map(|it| it.nodes)),
        [None, Some(1), Some(3)].into()
    );
    assert!(
        plays
            .iter()
            .any(|it| it.variations.concat().contains("snapshot-count=50"))
    );
    assert!(
        plays
            .iter()
            .flat_map(faults)
            .any(|it| it == ("delay", Some("main.apply")))
    );
    assert_eq!(
        BTreeSet::from_iter(plays.iter().map(|it| &it.workload)).len(),
        6
    );
    for play in &plays {
        assert!(
            !play.aims_at_functions() || !play.procedures.is_empty(),
            "{play:?}"
        );
        let compacts = play.procedures.contains(&"compact".to_owned());
        assert!(
            !compacts || play.workload.as_deref() != Some("stream"),
            "{play:?}"
        );
    }
}

#[test]
fn faults_keep_to_what_the_product_promises() {
    let of_nats = lanes(&vocabulary("nats"));
    assert!(of_nats.iter().all(|play| play.nodes != Some(1)));
    let flips = of_nats
        .iter()
        .filter(|play| faults(play).any(|(kind, _)| kind.starts_with("bitflip")));
    assert_eq!(flips.map(|play| play.moves.len()).max(), Some(1));

    let of_galera = lanes(&vocabulary("galera"));
    let kills = of_galera
        .iter()
        .filter(|play| faults(play).any(|(kind, _)| kind == "kill"));
    assert_eq!(kills.map(|play| play.variations.len()).max(), Some(0));
}

#[test]
fn each_setting_meets_crashes_at_functions_and_crashes_of_all_members() {
    let plays = lanes(&vocabulary("nats"));
    let hits_all = |play: &Play| {
        matches!(
            play.moves[..],
            [Move::Lane {
                target: Some(Victim::All),
                ..
            }]
        )
    };
    for has_aim in [Play::aims_at_functions, hits_all] {
        let with_aim = plays.iter().filter(|play| has_aim(play));
        let with_crash = with_aim.filter(|play| faults(play).any(|(kind, _)| kind != "delay"));
        let variations = with_crash.map(|play| play.variations.len());
        assert_eq!(BTreeSet::from_iter(variations), [0, 1].into());
    }
}

#[test]
fn a_given_workload_rate_and_option_are_never_varied() {
    let given = RunRequest::default()
        .with("system", "etcd")
        .with("workload", "stream")
        .with("rate", 5)
        .with("set", "election-ms=900");
    let (exploration, vocabulary) = open(&plan(&given, Exploration::default()).unwrap()).unwrap();
    assert_eq!(exploration.kinds, [RunKind::Lanes, RunKind::Plays]);
    for play in lanes(&vocabulary) {
        let options = play.scenario(&vocabulary).unwrap().options;
        assert_eq!(play.workload.as_deref(), Some("stream"));
        assert_eq!(options["rate"], 5);
        assert_eq!(options["set"], "election-ms=900");
    }
}

#[test]
fn a_kind_of_run_gets_more_time_while_it_brings_something_new() {
    let (vocabulary, mut spent, mut news) =
        (vocabulary("etcd"), BTreeMap::new(), RecentNews::default());
    for _ in 0..115 {
        let kind = next_kind(&vocabulary, &[], &spent, &news, &[]);
        spent.entry(kind).or_default().add(1, 30_000);
        news.add(kind, kind == RunKind::Episodes);
    }
    assert_eq!(
        [RunKind::Episodes, RunKind::Plays].map(|kind| spent[&kind].runs),
        [30, 15]
    );
}

#[test]
fn a_small_module_is_reached_among_many_functions() {
    let (mut functions, mut rng) = (LoadFunctions::default(), Seed(1).stream("draw").draw(0));
    functions.add("set", "example.org/db/log.Append");
    for number in 0..400 {
        functions.add("set", &format!("example.org/db/server.get{number}"));
    }
    let drawn = (0..80).filter_map(|_| functions.draw("set", &mut rng));
    assert!((1..8).contains(&drawn.filter(|name| name.ends_with("Append")).count()));
}
