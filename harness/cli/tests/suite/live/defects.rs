//! What the products under test do wrong, now and then or always. A test names the defects that its run can
//! meet, and any other finding fails it.

use serde_json::Value;

use crate::support::{Folder, expect_code, harness, stdout};

/// How the words of each of its signatures begin. After ` @ ` stands what a node must have logged.
pub type Defect = &'static [&'static str];

/// dqlite: a first member that restarts within 30 s of forming knows only itself.
pub const LONELY_RESTART: Defect = &["availability:  @ no known leader"];
/// dqlite: of two changes at once, one can time out.
pub const CHANGE_TIMES_OUT: Defect = &["no-hang: "];
/// dqlite on bookworm: a leader that cannot write an entry sends a snapshot that it does not have.
pub const CRASH_ON_IO_ERROR: Defect = &["crashes: process died of SIGSEGV"];
/// dqlite: a segment that could not be closed stays open, behind those that follow it.
pub const SEGMENT_LEFT_OPEN: Defect = &[
    "raft-rules: logs-differ, after an I/O error",
    "raft-rules: malformed-log, after an I/O error",
];
/// dqlite on bookworm: a member can die of SIGSEGV while it stops under load.
pub const CRASH_ON_STOP: Defect = &["crashes: process died of SIGSEGV"];
/// go-dqlite: a joiner that misses the answer to its ADD repeats it forever.
pub const JOIN_REPEATED: Defect =
    &["info-join-atomic: member left in raft after a join @ server ID already in use"];
/// dqlite on forky: of members that start at once, some end with `database is locked`.
pub const DATABASE_LOCKED: Defect = &[
    "crashes: process exited with code 1 @ database is locked",
    "availability:  @ database is locked",
];

/// LXD, Incus and microcluster: a join that is interrupted leaves the member pending.
pub const HALF_JOINED: Defect = &["three-source-agreement: member left pending in "];
/// LXD and Incus: nothing takes back the certificate of a join that failed.
pub const FAILED_JOIN_TRUSTED: Defect =
    &["three-source-agreement: member left in truststore after a join"];
/// LXD: a member keeps trusting one that joined and left between two heartbeats.
pub const STALE_TRUSTSTORE: Defect =
    &["three-source-agreement: member left in truststore after a remove"];

/// LXD: a member whose removal was cut short after its row was deleted does not start again.
pub const REMOVED_NOT_RESET: Defect =
    &["crashes: process exited with code 1 @ updated 0 rows instead of 1"];
/// LXD 5.0: a leader that has joined beats too slowly for our threshold, and refuses joins while all seem offline.
pub const SLOW_HEARTBEAT: Defect = &["membership-progress: change-refused"];

/// microcluster: while its sources disagree, it refuses every join.
pub const JOINS_REFUSED: Defect = &["membership-progress: change-refused"];
/// microcluster: a slow daemon panics when a client of dqlite gives up on it. Two such take the quorum with them.
pub const HANG_UP_PANIC: Defect = &[
    "logs: fatal panic: failed to write connection header",
    "availability: not-recovered @ panic: failed to write connection header",
];

/// Asserts that the latest run was judged, that its exit code says so, and that it found nothing but `accepted`.
#[track_caller]
pub fn assert_only(folder: &Folder, code: Option<i32>, accepted: &[Defect]) {
    let show = |more: &[&str]| {
        let mut command = harness();
        command.arg("show").arg(folder.latest()).args(more);
        command.output().unwrap()
    };
    let (shown, text) = (show(&["--json"]), stdout(&show(&[])));
    expect_code(&shown, 0);
    let shown: Value = serde_json::from_slice(&shown.stdout).unwrap();
    let signatures = shown["signatures"].as_array().unwrap();
    let found: Vec<_> = signatures
        .iter()
        .map(|it| it["words"].as_str().unwrap())
        .collect();
    println!("exit {code:?}, found {found:?}");
    let is_named = |words: &str| {
        accepted
            .concat()
            .iter()
            .any(|it| match it.split_once(" @ ") {
                Some((start, line)) => words.starts_with(start) && has_logged(folder, line),
                None => words.starts_with(it),
            })
    };
    let others: Vec<_> = found.iter().filter(|words| !is_named(words)).collect();
    assert!(others.is_empty(), "not accepted: {others:#?}\n{text}");
    let expected = match folder.json("verdict.json")["verdict"].as_str() {
        Some("valid") => 0,
        Some("invalid") => 1,
        _ => 2,
    };
    assert_eq!(code, Some(expected), "{text}");
    assert_eq!(expected == 1, !found.is_empty(), "{text}");
}

fn has_logged(folder: &Folder, text: &str) -> bool {
    let logs = folder.latest().join("logs");
    let files = harness_run::files::tree(&logs).unwrap();
    let mut contents = files
        .iter()
        .filter_map(|(name, _)| std::fs::read(logs.join(name)).ok());
    contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(text))
}
