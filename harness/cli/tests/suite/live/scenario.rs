//! A built-in scenario on real LXD.

use crate::support::{Folder, expect_code, harness, stdout};
use serde_json::{Value, json};

#[test]
fn the_join_ghost_is_reproduced_and_counts_only_with_its_fault() {
    let folder = Folder::new();
    let scenario = |command: &str, code| -> Value {
        let arguments = ["scenario", command, "lxd-join-ghost", "--json", "--results"];
        let output = harness()
            .args(arguments)
            .arg(folder.path())
            .output()
            .expect("the binary starts");
        expect_code(&output, code);
        serde_json::from_slice(&output.stdout).expect("JSON")
    };
    assert_eq!(scenario("run", 1)["reproduced"], 1);
    assert_eq!(folder.json("meta.json")["nemesis"], json!(["kill"]));
    let issue = stdout(
        &harness()
            .arg("issue")
            .arg(folder.latest())
            .output()
            .expect("the binary starts"),
    );
    assert!(
        issue.contains("harness run --scenario lxd-join-ghost --seed"),
        "{issue}"
    );
    let cells = || scenario("matrix", 0)["rows"][0]["cells"].take();
    assert_eq!(cells()["bookworm"]["outcome"], "reproduced");

    // The same findings, without evidence of the kill.
    std::fs::write(
        folder.latest().join("ledger.jsonl"),
        "{\"format_version\":1}\n",
    )
    .expect("a writable run");
    assert_eq!(cells()["bookworm"]["outcome"], "unknown");
}

#[test]
fn a_shell_step_has_the_variables_of_its_node() {
    let folder = Folder::new();
    let file = folder.path().join("s.yaml");
    let text = "title: t\noptions: {workload: set, nodes: 3, rate: 2}\nsteps:\n\
        - shell: test -e $HARNESS_DATA/info.yaml && echo $HARNESS_NODE $HARNESS_ADDRESS\n  \
          via: n1+n2\n  matches: '^n1 [0-9.]+11\\nn2 [0-9.]+12\\n$'\n  assert: ok\n";
    std::fs::write(&file, text).expect("a writable folder");
    let mut run = harness();
    run.args(["scenario", "run"])
        .arg(file)
        .arg("--results")
        .arg(folder.path());
    expect_code(&run.output().expect("the binary starts"), 0);
    let answer = folder.json("steps.json")["steps"][0]["answer"].to_string();
    assert!(answer.contains("⟨n2⟩ n2 "), "{answer}");
}
