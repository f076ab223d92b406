//! A user's own checks: where the survey puts them, which mistakes it refuses, and how a search interrupts them.

use super::*;

/// Plans a survey of microcluster with a folder that has this file, as `mine.yaml`.
fn with_own_check(text: &str) -> Result<(Survey, Vocabulary), String> {
    with_own_file(
        RunRequest::default().with("system", "microcluster"),
        "mine.yaml",
        text,
    )
}

fn with_own_file(
    given: RunRequest,
    name: &str,
    text: &str,
) -> Result<(Survey, Vocabulary), String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join(name), text).unwrap();
    let given = given.with("checks", folder.path().to_string_lossy());
    let plan = plan(&given, Exploration::default()).map_err(|failure| failure.message)?;
    let (_, vocabulary) = open(&plan).unwrap();
    Ok((Survey::of(&plan, &vocabulary), vocabulary))
}

#[test]
fn a_users_check_comes_first_in_each_situation_that_it_names() {
    let text = "
title: A removed member is no longer listed
in: [3/all-up, 5/leader-down]
steps:
  - {pick: member, via: follower, as: gone}
  - {remove: $gone, via: leader}
  - {ask: GET /core/1.0/cluster, via: each, lacks: {name: $gone}, within: 10s}
";
    // As an editor on Windows saves it.
    let (survey, vocabulary) =
        with_own_check(&format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
    assert_eq!(names(&survey)[..2], ["mine/3/all-up", "mine/5/leader-down"]);
    assert_accepted(&walk_of(&survey, &["mine/5/leader-down"]), &vocabulary);
}

#[test]
fn a_mistake_in_a_users_check_is_refused_with_its_line() {
    for (last_line, said) in [
        ("  - {ask: GET /, show: a}", "shows"),
        ("  - {ask: FETCH /a}", "METHOD /PATH"),
        ("  - {ask: GET a}", "begin it with /"),
        ("  - {ask: GET /, lacks: $nmae}", "name"),
        ("  - {ask: GET /, matches: '('}", "matches"),
        ("  - {ask: GET /, status: 200}", "a success is the default"),
        ("  - {ask: GET /, via: n99}", "n99"),
        ("  - {ask: GET /, needs: [v9]}", "v9"),
        ("  - {ask: .dump}", "ask"),
        ("  - {fault: 'kil:leader'}", "kill"),
        ("  - {repeat: 100000, steps: [{ask: GET /}]}", "at most"),
        ("in: [3/leader-dwon]", "leader-down"),
        ("in: [3/all-up/colour=red]", "colour"),
        ("needs: [jion]", "join"),
        ("options: {nodes: 3}", "leave it out"),
        ("options: {colour: red}", "colour"),
        ("options: {api-writes: true}", "only the user"),
        ("options: {with-file: /root}", "only the user"),
        ("in: [3/all-up/api-writes]", "only the user"),
        ("in: [3/all-up/rate=5+lab=theirs.yaml]", "only the user"),
    ] {
        let text = format!("title: Mine\nsteps:\n  - ask: GET /core/1.0\n{last_line}\n");
        let message = with_own_check(&text).err().unwrap_or_default();
        assert!(
            message.contains("mine.yaml:4") && message.contains(said),
            "{last_line}: {message}"
        );
    }
}

#[test]
fn a_walk_cannot_set_an_option_of_the_user() {
    let text = "[{name: mine, setting: api-writes=true, situations: [serve/3/all-up]}]";
    let given = RunRequest::default().with("system", "microcluster");
    let message = with_own_file(given, "walks.yaml", text).err().unwrap();
    assert!(
        message.contains("walks.yaml:1") && message.contains("only the user"),
        "{message}"
    );
}

#[test]
fn a_check_that_needs_holdings_gets_them() {
    let text = "{title: Mine, needs: [holdings], steps: [{ask: GET /1.0/instances}, {wait: 1s}]}";
    let on = |system| RunRequest::default().with("system", system);
    let (survey, vocabulary) =
        with_own_file(on("lxd").with("only", "mine"), "mine.yaml", text).unwrap();
    assert_eq!(names(&survey), ["mine/3/all-up/holdings=true"]);
    assert_accepted(&Walk::of_survey(survey.groups[0].clone()), &vocabulary);
    for without in [on("etcd"), on("lxd").with("holdings", false)] {
        let message = with_own_file(without.with("only", "mine"), "mine.yaml", text)
            .err()
            .unwrap();
        assert!(message.contains("it needs instances"), "{message}");
    }
}

#[test]
fn a_check_whose_steps_would_all_be_passed_over_is_left_out() {
    let text = "{title: Mine, steps: [{ask: GET /core/1.0, needs: [holdings]}]}";
    let (survey, _) = with_own_check(text).unwrap();
    let mut left_out = survey.left_out.iter();
    let (_, reason) = left_out
        .find(|(situation, _)| situation.check == "mine")
        .unwrap();
    assert_eq!(reason, "it needs instances");
}

#[test]
fn a_search_interrupts_each_request_of_a_users_check_and_takes_no_step_after_it() {
    let text = "
title: A member can come back
steps:
  - {pick: member, via: follower, as: gone}
  - {remove: $gone, via: leader, assert: ok}
  - {join: $gone}
  - {ask: GET /core/1.0/cluster, via: each, shows: [{name: $gone}]}
  - {shell: 'microd --state-dir=$state list', shows: $gone}
";
    let (survey, vocabulary) = with_own_check(text).unwrap();
    let situations = survey.to_interrupt(&vocabulary);
    assert_eq!(situations, walk_of(&survey, &["mine/3/all-up"]).situations);
    let mut drawing = Drawing {
        vocabulary: &vocabulary,
        knowledge: &mut Knowledge::default(),
        rng: Seed(1).stream("test").draw(0),
    };
    let mut interrupted = BTreeSet::new();
    for _ in 0..24 {
        let drawn = InterruptedCheck::draw(&situations, &mut drawing).unwrap();
        let scenario = drawn.scenario(&vocabulary).unwrap();
        let from_request = scenario.steps.iter().skip_while(|step| !step.background);
        let [request, _, fault, rest @ ..] = &Vec::from_iter(from_request)[..] else {
            panic!("{scenario:?}");
        };
        assert!(!request.is_assertion() && fault.fault.is_some());
        assert!(rest.iter().all(|it| it.join.is_none() && it.ask.is_none()));
        assert_is_accepted(scenario.clone());
        interrupted.insert(drawn.request);
        let trial = Trial::Interrupted(drawn);
        assert_eq!(serde_json::from_value(json!(trial)).ok(), Some(trial));
    }
    assert_eq!(Vec::from_iter(interrupted), [0, 1, 2, 3]);
    let (built_in, vocabulary) = survey_of("microcluster");
    assert_eq!(built_in.to_interrupt(&vocabulary), []);
}
