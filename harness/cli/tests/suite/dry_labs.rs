//! The lab and image that a dry run selects. Needs no root, lab or server.

use crate::support::{Folder, expect_code, golden, stderr, stdout};
use serde_json::Value;

/// A dry run with `lab` as the content of lab.yaml.
fn dry(lab: &str, arguments: &[&str]) -> std::process::Output {
    let folder = Folder::new();
    let file = folder.path().join("lab.yaml");
    std::fs::write(&file, lab).expect("a lab file");
    let usual = [
        "--dry-run",
        "--json",
        "--lab",
        file.to_str().expect("UTF-8"),
    ];
    folder.run(&[&usual, arguments].concat())
}

/// The image that the nodes of such a run would be made from.
#[track_caller]
fn image(lab: &str, arguments: &[&str]) -> String {
    let output = dry(lab, arguments);
    expect_code(&output, 0);
    let printed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let lab = printed["config"]["lab"].as_str().expect("a lab");
    let image = lab.split(" of ").nth(1).expect("an image");
    image.split(' ').next().expect("a word").to_owned()
}

#[test]
fn nodes_of_either_provider_have_lxd_if_it_is_the_system() {
    for provider in ["lxc", "lxd"] {
        let lxd = |lab: &str| {
            image(
                &format!("provider: {provider}\n{lab}"),
                &["--system", "lxd"],
            )
        };
        assert_eq!(lxd("nodes: 5"), "bookworm+dqlite+lxd", "{provider}");
        assert_eq!(lxd("with: [dqlite]"), "bookworm+dqlite+lxd", "{provider}");
        assert_eq!(
            lxd("suite: trixie\nwith: [lxd]\npackages: [strace]"),
            "trixie+lxd+strace",
            "{provider}"
        );
        // LXD is installed only on request.
        let dqlite = image(&format!("provider: {provider}\nnodes: 5"), &[]);
        assert_eq!(dqlite, "bookworm+dqlite", "{provider}");
    }
}

#[test]
fn another_suite_keeps_what_else_the_lab_file_asks_for() {
    for provider in ["lxc", "lxd"] {
        let lab = format!("provider: {provider}\nwith: [dqlite, lxd]\npackages: [strace]");
        assert_eq!(
            image(&lab, &["--suite", "trixie"]),
            "trixie+dqlite+lxd+strace",
            "{provider}"
        );
    }
}

#[test]
fn a_lab_file_without_a_suite_gets_that_of_the_system() {
    let etcd = ["--system", "etcd"];
    assert_eq!(
        image("provider: lxc\npackages: [strace]", &etcd),
        "forky+dqlite+etcd+strace"
    );
    assert_eq!(image("provider: lxc\nwith: [etcd]", &etcd), "forky+etcd");
    expect_code(&dry("provider: lxc\nsuite: bookworm", &etcd), 254);
}

#[test]
fn a_suite_without_lxd_is_refused() {
    for (lab, arguments) in [
        ("provider: lxd\nsuite: forky", &["--system", "lxd"][..]),
        (
            "provider: lxc\nwith: [dqlite, lxd]",
            &["--suite", "forky"][..],
        ),
    ] {
        let output = dry(lab, arguments);
        expect_code(&output, 254);
        let message = stderr(&output);
        assert!(
            message.contains("forky has no package of lxd; take bookworm or trixie"),
            "{message}{}",
            stdout(&output)
        );
    }
}

/// With a running SSH lab, the remedy must not be `--nodes`, which would switch to containers.
#[test]
fn too_few_ssh_machines_suggests_editing_lab_yaml() {
    let lab = std::fs::read(golden("released/states/machines/lab.json")).expect("a golden lab");
    let mut lab: Value = serde_json::from_slice(&lab).expect("JSON");
    for nodes in ["/nodes", "/spec/nodes"] {
        let nodes = lab.pointer_mut(nodes).and_then(Value::as_array_mut);
        nodes.expect("machines").truncate(2);
    }
    let folder = Folder::new();
    std::fs::write(folder.path().join("lab.json"), lab.to_string()).expect("a lab");
    let mut dry = crate::support::harness();
    dry.args(["run", "--dry-run"])
        .env("HARNESS_STATE", folder.path());
    let refused = dry.output().expect("the binary starts");
    expect_code(&refused, 254);
    let message = stderr(&refused);
    assert!(
        message.contains("list more machines in the lab.yaml"),
        "{message}"
    );
}

#[test]
fn faults_that_the_options_rule_out_are_refused_with_a_remedy_that_works() {
    for (refused, message, remedied) in [
        (
            "--nemesis lose-writes",
            "give the run --data-layer",
            "--nemesis lose-writes --data-layer",
        ),
        (
            "--nemesis slow-io --data-layer false",
            "give the run --data-size 64MiB",
            "--nemesis slow-io --data-size 64MiB",
        ),
        (
            "--nemesis disk-full,io-error --data-size 64MiB",
            "in a separate run, with only --data-layer",
            "--nemesis io-error --data-layer",
        ),
        (
            "--system lxd --nemesis stall-io",
            "give the run --data-layer",
            "--system lxd --nemesis stall-io --data-layer",
        ),
        (
            "--system lxd --nemesis disk-full",
            "give the run --data-size",
            "--system lxd --nemesis disk-full --data-size 64MiB",
        ),
        (
            "--nemesis kill@view=truststore:n4:there",
            "keeps no membership in a truststore; there are ",
            "--nemesis kill@view=raft:n4:there",
        ),
    ] {
        let dry = |words: &str| dry("provider: lxc", &Vec::from_iter(words.split(' ')));
        let output = dry(refused);
        expect_code(&output, 254);
        assert!(stderr(&output).contains(message), "{}", stderr(&output));
        expect_code(&dry(remedied), 0);
    }
}

#[test]
fn scenarios_and_campaigns_refuse_such_faults_too() {
    let folder = Folder::new();
    let file = folder.path().join("cut.yaml");
    for (command, text, place) in [
        (
            &["scenario", "run"][..],
            "title: A power cut\nreproduced: [{checker: crashes}]\noptions: {system: lxd}\nsteps:\n  - fault: lose-writes:all\n",
            "cut.yaml:5",
        ),
        (
            &["scenario", "run"],
            "title: A power cut\nreproduced: [{checker: crashes}]\noptions: {system: lxd}\nlanes:\n  - fault: lose-writes\n",
            "lose-writes",
        ),
        (
            &["campaign"],
            "matrix:\n  system: [lxd]\n  nemesis: [kill, lose-writes]\n",
            "cut.yaml",
        ),
    ] {
        std::fs::write(&file, text).expect("a file");
        let mut dry = crate::support::harness();
        dry.args(command).arg(&file).arg("--dry-run");
        let output = dry.output().expect("the binary starts");
        expect_code(&output, 254);
        let message = stderr(&output);
        assert!(
            message.contains(place) && message.contains("needs --data-layer"),
            "{message}"
        );
    }
}
