//! The workload `api` on a product from a file, which serves its own description.

use crate::{
    printed::desk::Desk,
    support::{expect_code, stdout},
};

const SERVED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/live/served.yaml");
const PROJECT: &str = "
echo '{provider: lxc, nodes: 3, suite: trixie, with: [etcd, nats, ovsdb]}' >lab.yaml
echo 'routes: {GET /node: {local: [name]}}' >notes.yaml
";
const FLAGS: &str = "--lab lab.yaml --api-file notes.yaml --time-limit 2 --results ../results";

#[test]
fn the_check_of_a_failure_shows_it_again_from_another_folder() {
    let mut desk = Desk::new();
    desk.collect(PROJECT, 0);
    let run = format!("harness run --system '{SERVED}' {FLAGS}");
    let sound = desk.collect(&run, 0);
    assert!(sound.contains("valid"), "{sound}");

    let text = desk.collect(&format!("{run} --set stale=n3 --down"), 1);
    assert!(text.contains("answers-differ: GET /colour"), "{text}");
    let alone = text
        .lines()
        .find_map(|line| line.trim_start().strip_prefix("alone"))
        .expect("a command for the check");
    let again = desk.shell("elsewhere", alone);
    expect_code(&again, 1);
    let answer = stdout(&again);
    assert!(answer.contains("answers-differ: GET /colour"), "{answer}");
    assert!(!answer.contains("GET /node"), "the notes apply: {answer}");
}
