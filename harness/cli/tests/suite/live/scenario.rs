//! A built-in scenario on real LXD.

use crate::support::{Folder, expect_code, harness};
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
