//! Usage errors of `harness trace --op`. Needs no lab.

use crate::support::{harness, stderr};

#[test]
fn invalid_arguments_are_rejected_with_a_remedy() {
    for (arguments, message) in [
        (&["--op", "joni"][..], "there are join, remove, failed-join"),
        (&["--op", "join", "--for", "5s"], "cannot be used with"),
        (&["--op", "join", "--node", "n1"], "cannot be used with"),
        (
            &["--op", "join", "--binary", "/bin/sh"],
            "cannot be used with",
        ),
        (&["--op", "join", "--system", "sim"], "sim"),
        (&["--op", "join", "--members", "1"], "use at least 2"),
        (&["--op", "join", "--match", "("], "match: "),
        (
            &["--op", "join", "--fail-by", "name-clash"],
            "fail-by: a join is expected to succeed",
        ),
        (
            &["--op", "failed-join", "--fail-by", "luck"],
            "there are name-clash, unreachable-member, refused-address",
        ),
        (&["--fail-by", "name-clash"], "--op"),
        (&["--op", "join", "--op-timeout", "soon"], "op-timeout: "),
        (
            &["--op", "join", "--members", "4", "--nodes", "4"],
            "a join with 4 members needs 5; the lab has 4",
        ),
        (&["--keep-idle"], "--op"),
        (&["--members", "3"], "--op"),
    ] {
        let output = harness()
            .arg("trace")
            .args(arguments)
            .env_remove("HARNESS_LAB")
            .env_remove("HARNESS_SYSTEM")
            .output()
            .expect("the binary starts");
        assert_eq!(output.status.code(), Some(254), "{arguments:?}");
        assert!(output.stdout.is_empty(), "{arguments:?}");
        assert!(
            stderr(&output).contains(message),
            "{arguments:?}: {}",
            stderr(&output)
        );
    }
}
