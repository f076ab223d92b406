//! The golden sweeps parse, their ranges match their points, and they show LXD's known behaviour.
//!
//! `tests/sweeps` has the `sweep.json` of sweeps on LXD and Incus. Each name gives the suite or version, the operation, the
//! target and the fault.

use std::path::{Path, PathBuf};

use harness_core::sweep::{FailBy, PointSummary, RepairKind, Sweep, fold};

fn golden() -> Vec<(PathBuf, Sweep)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/sweeps");
    let entries = std::fs::read_dir(folder).expect("golden sweeps");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths
        .filter(|path| path.extension().is_some_and(|ext| ext == "json"))
        .map(|path| {
            let bytes = std::fs::read(&path).expect("a file");
            let sweep = serde_json::from_slice(&bytes);
            let sweep = sweep.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
            (path, sweep)
        })
        .collect()
}

/// The sweep of a suite that kills the joiner during a join.
fn joins(suite: &str) -> Sweep {
    of(&format!("{suite}-join-joiner-kill.json"))
}

fn of(file: &str) -> Sweep {
    let mut all = golden().into_iter();
    let (_, sweep) = all
        .find(|(path, _)| path.ends_with(file))
        .unwrap_or_else(|| panic!("no {file}"));
    sweep
}

#[test]
fn ranges_follow_from_points() {
    let all = golden();
    assert!(!all.is_empty());
    for (path, sweep) in all {
        assert_eq!(fold(&sweep.results), sweep.ranges, "{}", path.display());
        let numbers: Vec<u32> = sweep
            .results
            .iter()
            .map(|result| result.point.number)
            .collect();
        assert!(numbers.is_sorted_by(|a, b| a < b), "{}", path.display());
    }
}

#[test]
fn a_joiner_killed_between_accept_and_raft_leaves_what_no_tool_of_lxd_removes() {
    for suite in ["bookworm", "trixie"] {
        let sweep = joins(suite);
        let join = sweep
            .results
            .iter()
            .find(|result| result.point.function.ends_with("/lxd/cluster.Join"))
            .expect("the point");
        let summary = PointSummary::of(join);
        assert_eq!(
            summary.left, "database (pending) + truststore, not raft",
            "{suite}"
        );
        assert_eq!(summary.mended_by, None, "{suite}");
        let tried: Vec<RepairKind> = join.mends.iter().map(|repair| repair.kind).collect();
        let all_of_them = [
            RepairKind::Retry,
            RepairKind::ForcedRemoval,
            RepairKind::FreshJoin,
        ];
        assert_eq!(tried, all_of_them, "{suite}");
    }
}

#[test]
fn a_revert_that_was_broken_off_leaves_the_certificate_whatever_made_the_join_fail() {
    for suite in ["bookworm", "trixie"] {
        for (by, repaired_by) in [
            (FailBy::RefusedAddress, None),
            (FailBy::UnreachableMember, Some(RepairKind::Retry)),
        ] {
            let sweep = of(&format!("{suite}-failed-join-{by}-joiner-kill.json"));
            assert_eq!(sweep.head.fails_by(), Some(by));
            // The closure that reverts the join.
            let revert = sweep
                .results
                .iter()
                .find(|result| result.point.function == "main.clusterPutJoin.func3.1")
                .expect("the point");
            let summary = PointSummary::of(revert);
            assert!(summary.struck, "{suite} {by}");
            assert_eq!(
                summary.left, "truststore, not database nor raft",
                "{suite} {by}"
            );
            assert_eq!(summary.mended_by, repaired_by, "{suite} {by}");
        }
        // This file has no `fail_by`.
        let clash = of(&format!("{suite}-failed-join-joiner-kill.json"));
        assert_eq!(clash.head.fails_by(), Some(FailBy::NameClash));
    }
}

#[test]
fn the_revert_of_incus_removes_the_pending_member_only_if_it_is_not_interrupted() {
    let sweep = of("incus-7.0.2-failed-join-unwritable-certificate-joiner-revert-kill.json");
    let is_request = |name: &str| name.ends_with(".DeletePendingClusterMember");
    let mut results = sweep.results.iter();
    let at_request = results.find(|result| is_request(&result.point.function));
    let left = |result| PointSummary::of(result).left;
    assert_eq!(
        at_request.map(left).as_deref(),
        Some("database (pending) + truststore, not raft")
    );
    assert_eq!(results.map(left).collect::<Vec<_>>(), ["nothing"; 2]);
}

#[test]
fn unusable_name_counts_as_unrepaired() {
    let sweep = joins("trixie");
    let early = &sweep.results[0];
    assert_eq!(early.repaired_by(), Some(RepairKind::Restart));
    let refused = |kinds: &[RepairKind]| {
        let mut result = early.clone();
        let retry = &early.mends[0];
        result.mends = kinds
            .iter()
            .map(|kind| {
                let mut repair = retry.clone();
                repair.kind = *kind;
                repair
            })
            .collect();
        let first = result.mends[0].outcome.as_mut().expect("a retry's end");
        first.end = "fail".to_owned();
        result.repaired_by()
    };
    assert_eq!(refused(&[RepairKind::Retry]), None);
    assert_eq!(
        refused(&[RepairKind::Retry, RepairKind::FreshJoin]),
        Some(RepairKind::FreshJoin)
    );
}
