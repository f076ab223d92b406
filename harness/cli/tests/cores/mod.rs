//! Exit codes on machines where core dumps are disabled.

use std::process::Output;

use crate::support::{Folder, checker, stderr};

/// Returns the exit code, or 0 if only `crashes` is unknown because core dumps are disabled.
/// sudo disables them, and root cannot enable them again without `CAP_SYS_RESOURCE`.
#[track_caller]
pub fn code(folder: &Folder, output: &Output) -> i32 {
    let code = output.status.code().expect("an exit code");
    assert!(
        [0, 1, 2].contains(&code),
        "{code}, and no verdict: {}",
        stderr(output)
    );
    let visible = folder.json("meta.json")["nodes"][0]["cores_visible"].clone();
    if code != 2 || visible != false {
        return code;
    }
    let verdict = folder.json("verdict.json");
    let others_hold = verdict["results"]
        .as_array()
        .expect("results")
        .iter()
        .all(|result| {
            result["checker"] == "crashes"
                || ["valid", "not-applicable"]
                    .contains(&result["verdict"].as_str().expect("a verdict"))
        });
    assert_eq!(checker(&verdict, "crashes")["verdict"], "unknown");
    if others_hold { 0 } else { code }
}
