use std::collections::BTreeSet;

use harness_core::{membership::procedure::Procedure, seed::Seed};
use harness_report::signature::Signature;
use harness_run::{scenario::file::Condition, shrink::search::Recurrence};

use super::{
    draw::Drawing,
    episode::{Change, Cue, Episode, Injection, Round, Victim},
    feedback::{Observation, Point, Signals},
    finding::{Finding, FindingTry},
    knowledge::Knowledge,
    *,
};

fn vocabulary(system: &str) -> Vocabulary {
    let given = RunRequest::default().with("system", system);
    open(&plan(&given, Exploration::default()).unwrap())
        .unwrap()
        .1
}

fn entry(name: &str) -> Cue {
    Cue::Entry(name.to_owned(), 1)
}

/// Each change with the functions at which its subject is killed.
type Rounds<'a> = &'a [(Change, &'a [&'a str])];

fn episode(rounds: Rounds<'_>) -> Episode {
    let round = |(change, functions): &(Change, &[&str])| Round {
        change: *change,
        faults: Vec::from_iter(functions.iter().map(|name| Injection {
            kind: "kill".to_owned(),
            target: Victim::Node(change.subject().unwrap_or(0)),
            cue: entry(name),
            duration_ms: 1000,
        })),
    };
    Episode {
        setting: String::new(),
        rounds: rounds.iter().map(round).collect(),
    }
}

/// A system whose joiner enters `main.revert` only after a fault at `main.join`.
fn observe(episode: &Episode, state: &str) -> Observation {
    let is_cut = episode.faults().any(|(_, it)| it.cue == entry("main.join"));
    let name = if is_cut { "main.revert" } else { "main.join" };
    let cues = [entry(name), Cue::Log(3, "Failed to reach".to_owned())];
    let mut seen = Observation {
        episode: episode.clone(),
        ..Observation::default()
    };
    seen.reached.states.insert(state.to_owned());
    if matches!(episode.rounds[0].change, Change::Join(..)) {
        seen.reached.functions.insert(name.to_owned());
        seen.points
            .extend(cues.map(|cue| (0, Point { node: 3, cue })));
    }
    seen
}

/// Runs the survey and then `count` drawn episodes on that system.
fn search(
    vocabulary: &Vocabulary,
    count: u64,
    state: fn(u64) -> String,
) -> (Knowledge, Vec<Episode>) {
    let (mut knowledge, mut episodes) = (Knowledge::default(), vocabulary.survey());
    for episode in &episodes {
        knowledge.learn(observe(episode, ""), None, false, 1);
    }
    for number in 0..count {
        let mut drawing = Drawing {
            vocabulary,
            knowledge: &mut knowledge,
            rng: Seed(1).stream("explore").draw(number),
        };
        let (episode, parent) = drawing.guided();
        knowledge.learn(observe(&episode, &state(number)), parent.as_ref(), false, 1);
        episodes.push(episode);
    }
    (knowledge, episodes)
}

#[test]
fn only_what_an_operator_may_do_is_permitted() {
    let (join, rename) = (
        Change::Join(3, None),
        Change::Procedure(0, Procedure::Rename),
    );
    let cases: [(Rounds<'_>, bool); 9] = [
        (&[(join, &[]), (Change::Remove(3), &[]), (join, &[])], true),
        (
            &[(join, &["f"]), (Change::ForceRemove(3), &[]), (join, &[])],
            true,
        ),
        (&[(join, &[]), (rename, &["f"])], true),
        (&[(join, &["f"]), (join, &[])], false),
        (&[(Change::ForceRemove(2), &[])], false),
        (&[(Change::Remove(2), &[]), (Change::Remove(1), &[])], false),
        (&[(join, &["f"]), (rename, &[])], false),
        (&[(rename, &[]), (join, &[])], false),
        (&[(Change::Join(4, None), &[])], false),
    ];
    for (rounds, expected) in cases {
        assert_eq!(episode(rounds).is_permitted(3, 4), expected, "{rounds:?}");
    }
}

#[test]
fn a_run_accepts_every_episode_on_every_system() {
    let folder = tempfile::tempdir().unwrap();
    for system in ["dqlite", "dqlite@app", "incus", "microcluster", "etcd"] {
        let vocabulary = vocabulary(system);
        for (number, episode) in search(&vocabulary, 60, |it| it.to_string())
            .1
            .iter()
            .enumerate()
        {
            let mut scenario = vocabulary.scenario(episode).unwrap();
            scenario.reproduced = vec![Condition {
                checker: Some("membership".to_owned()),
                ..Condition::default()
            }];
            let file = folder.path().join(format!("{system}-{number}.yaml"));
            std::fs::write(&file, serde_yaml::to_string(&scenario).unwrap()).unwrap();
            let mut request = RunRequest::default().with("scenario", file.to_string_lossy());
            request.in_pool = true;
            let refusal = PreparedRun::new(&request).err().map(|it| it.message);
            assert_eq!(refusal, None, "{system}: {}", scenario.title);
        }
    }
}

#[test]
fn a_second_fault_goes_into_the_revert_that_the_first_causes() {
    let (_, episodes) = search(&vocabulary("microcluster"), 60, |_| String::new());
    let has_both = |episode: &Episode| {
        let cues = Vec::from_iter(episode.faults().map(|(_, it)| it.cue.clone()));
        cues == [entry("main.join"), entry("main.revert")]
    };
    assert!(episodes.iter().any(has_both));
}

#[test]
fn the_kept_set_is_bounded_and_is_carried_without_what_a_build_lacks() {
    let vocabulary = vocabulary("dqlite@app");
    let (knowledge, _) = search(&vocabulary, 600, |it| it.to_string());
    assert_eq!(knowledge.kept.len(), 200);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("kept.json");
    let mut state = SearchState::read(&file, "dqlite").unwrap();
    state.knowledge.merge(knowledge);
    state.write(&file).unwrap();
    let refusal = SearchState::read(&file, "lxd").unwrap_err().message;
    assert!(
        refusal.contains("name another file with --kept"),
        "{refusal}"
    );

    let mut carried = SearchState::read(&file, "dqlite").unwrap().knowledge;
    carried.carry_over();
    let cues = |knowledge: &Knowledge| {
        let faults = knowledge.kept.iter().flat_map(|it| it.episode.faults());
        BTreeSet::from_iter(faults.map(|(_, it)| it.cue.clone()))
    };
    assert!(cues(&carried).contains(&entry("main.join")));
    let mut seen = observe(&Episode::of("", Change::Idle), "7");
    seen.watched.insert("main.other".to_owned());
    assert_eq!(carried.learn(seen, None, false, 1), Signals::default());
    assert!(!carried.kept.is_empty() && !cues(&carried).contains(&entry("main.join")));
}

#[test]
fn text_from_a_node_or_a_file_cannot_become_syntax() {
    let vocabulary = vocabulary("dqlite");
    let with = |name| episode(&[(Change::Join(3, None), &[name])]);
    assert!(vocabulary.offers(&with("a/b.(*C).d")));
    for name in ["f,kill:all", "f#2", "$name", "f g", "", "io=write:db"] {
        assert!(!vocabulary.offers(&with(name)), "{name}");
    }
}

#[test]
fn a_finding_is_shrunk_to_the_fault_that_matters() {
    let (vocabulary, join) = (vocabulary("microcluster"), Change::Join(3, None));
    let needed = episode(&[(join, &["main.needed"])]);
    let rounds: [(_, &[_]); 3] = [
        (Change::Idle, &["main.a"]),
        (join, &["main.needed", "main.b"]),
        (Change::Remove(3), &[]),
    ];
    let mut finding = Finding {
        signature: Signature::default(),
        is_known: false,
        found_ms: 0,
        versions: String::new(),
        episode: episode(&rounds),
        tries: Vec::new(),
    };
    while let Some((proposal, tried)) = finding.progress(&vocabulary).next {
        assert!(finding.shares_try(&episode(&rounds), &proposal, &vocabulary));
        assert!(!finding.shares_try(&needed, &proposal, &vocabulary));
        let outcome = match tried.faults().any(|(_, it)| it.cue == entry("main.needed")) {
            true => Recurrence::Reproduced,
            false => Recurrence::Missed,
        };
        finding.tries.push(FindingTry::new(&proposal, outcome));
        assert!(finding.tries.len() < 20);
    }
    let progress = finding.progress(&vocabulary);
    assert_eq!((progress.smallest, progress.rate.seen), (needed, 3));
}
