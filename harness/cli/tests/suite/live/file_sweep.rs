//! Sweeps over file operations on real dqlite.

use serde_json::Value;

use crate::support::{Folder, harness, stderr};

fn sweep(arguments: &[&str]) -> Value {
    let folder = Folder::new();
    let mut command = harness();
    command.args([
        "sweep",
        "--system=dqlite",
        "--at=files",
        "--no-mends",
        "--json",
    ]);
    let output = command.args(arguments).arg("--results").arg(folder.path());
    let output = output.output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(&output)))
}

#[test]
#[ignore = "needs --full"]
fn a_join_is_cut_at_a_traced_operation_and_after_its_acknowledgement() {
    let sweep = sweep(&["--op=join", "--match=^io=sync:.*metadata|^acknowledged"]);
    let results = sweep["results"].as_array().unwrap();
    let names = Vec::from_iter(results.iter().map(|result| &result["function"]));
    assert_eq!(names, ["io=sync:N/metadataN", "acknowledged"]);
    for result in results {
        assert_eq!(result["struck"], true, "{result}");
    }
}

/// go-dqlite writes `info.yaml` and then `cluster.yaml`, and refuses to start with only one of them.
#[test]
#[ignore = "needs --full"]
fn a_node_that_does_not_start_after_the_cut_is_invalid_with_its_reason() {
    let sweep = sweep(&[
        "--op=form",
        "--match=^io=(create|rename):.*/cluster.yaml$|^io=(write|rename):.*/info.yaml$",
    ]);
    let results = sweep["results"].as_array().unwrap();
    let stuck = results.iter().find(|result| {
        result["left"]["odd"]
            .to_string()
            .contains("n1 does not start: inconsistent info.yaml")
    });
    let stuck = stuck.unwrap_or_else(|| panic!("{sweep}"));
    assert_eq!(stuck["verdict"], "invalid");
}
