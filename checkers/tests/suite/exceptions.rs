//! The checker `logs` on exceptions that a program has caught and logged.

use harness_core::{
    meta::Meta,
    verdict::{Severity, Verdict},
};

use crate::sanitizers::check;

const NULL_POINTER: &str = r#"WARN Learner - Exception when following the leader
java.lang.NullPointerException: Cannot read field "hdr" because "pif" is null
	at org.apache.zookeeper.server.quorum.Learner.syncWithLeader(Learner.java:655)
"#;

/// The verdict, and the texts of the warnings.
fn judged(log: &str) -> (Verdict, Vec<String>) {
    let result = check(log, &Meta::default());
    let notes = result.notes.into_iter();
    let warnings = notes.filter(|note| note.severity == Severity::Warning);
    (result.verdict, warnings.map(|note| note.text).collect())
}

#[test]
fn only_an_exception_that_means_a_bug_gets_a_warning() {
    for (log, warning_count) in [
        (NULL_POINTER, 1),
        ("Caused by: java.lang.AssertionError\n", 1),
        (
            "WARN retrying: java.lang.ArrayIndexOutOfBoundsException: 7",
            1,
        ),
        (
            "Traceback (most recent call last):\nIndexError: pop from empty list",
            1,
        ),
        (
            "level=error msg=\"recovered: runtime error: index out of range [3]\"",
            1,
        ),
        ("java.net.ConnectException: Connection refused", 0),
        (
            "java.io.EOFException\n\tat java.lang.AssertionError.check(A.java:1)",
            0,
        ),
        (
            "Traceback (most recent call last):\nConnectionResetError: reset",
            0,
        ),
    ] {
        let (verdict, warnings) = judged(log);
        assert_eq!(
            (verdict, warnings.len()),
            (Verdict::Valid, warning_count),
            "{log}"
        );
    }
}

#[test]
fn a_frequent_exception_hides_none_from_another_place() {
    let elsewhere = NULL_POINTER.replace("syncWithLeader", "readPacket");
    let (_, warnings) = judged(&(NULL_POINTER.repeat(5) + &elsewhere));
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].contains("5 lines") && warnings[0].contains("syncWithLeader"));
    assert!(warnings[1].contains("readPacket"));
}

#[test]
fn the_exception_of_a_dead_thread_is_an_error_without_a_warning() {
    let log = "ERROR Uncaught exception in thread 'sync':\njava.lang.NullPointerException\n";
    assert_eq!(judged(log), (Verdict::Invalid, Vec::new()));
}
