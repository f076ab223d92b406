//! Renders a sweep: a terminal table, a page, and commands that repeat each distinct outcome. Does no I/O.

use std::time::Duration;

use harness_core::sweep::{
    CrashPoint, PointRange, PointResult, PointSummary, RepairKind, Sweep, SweepHead,
    SweepParameters,
};

use crate::text::shell_word;

mod page;
mod table;

pub use page::{page, page_with_warnings};
pub use table::table;

/// Names the step that repaired the cluster; empty if the fault was not injected.
fn repaired_by(sweep: &Sweep, outcome: &PointSummary) -> &'static str {
    let was_tried =
        |result: &PointResult| !result.mends.is_empty() && PointSummary::of(result) == *outcome;
    match (outcome.struck, outcome.mended_by) {
        (false, _) => "",
        (_, None) if !sweep.results.iter().any(was_tried) => "(not tried)",
        (_, None) => "nothing",
        (_, Some(RepairKind::Restart)) => "the restart",
        (_, Some(RepairKind::Retry)) => "a retry",
        (_, Some(RepairKind::ForcedRemoval)) => "a forced removal",
        (_, Some(RepairKind::FreshJoin)) => "a fresh join",
    }
}

/// Describes what the operation left in the sources.
fn left(outcome: &PointSummary) -> &str {
    match outcome.struck {
        true => &outcome.left,
        false => "not reached, or fault not observed",
    }
}

/// `3` or `3–7`.
fn numbers(range: &PointRange) -> String {
    match range.first == range.last {
        true => range.first.to_string(),
        false => format!("{}–{}", range.first, range.last),
    }
}

/// One line about what was swept.
pub fn title(head: &SweepHead) -> String {
    let sweep = head.parameters();
    let version = crate::model::headline::own_version(&sweep.system, &sweep.system_versions);
    let at = if sweep.is_at_files { " at files" } else { "" };
    let members = crate::number::counted(sweep.members as u64, "member");
    let by = sweep
        .fail_by
        .map_or_else(String::new, |by| format!(" by {by}"));
    format!(
        "{} {} · {}{by} · {}{at} · {} of {members}",
        sweep.system,
        version.map_or("", String::as_str),
        sweep.change,
        sweep.fault_with_process(),
        sweep.target,
    )
}

/// The range of times taken to restore the fresh cluster; `None` if none was recorded.
fn restore_times(sweep: &Sweep) -> Option<String> {
    let took = sweep.results.iter().map(|result| result.fresh_ms);
    let (least, most) = (took.clone().min()?, took.max()?);
    let seconds = |ms: u64| Duration::from_millis(ms).as_secs_f64();
    (most > 0).then(|| format!("{:.0} to {:.0} s", seconds(least), seconds(most)))
}

/// The first result of each distinct outcome.
fn distinct(sweep: &Sweep) -> Vec<&PointResult> {
    let mut seen: Vec<PointSummary> = Vec::new();
    let mut found = Vec::new();
    for result in &sweep.results {
        let outcome = PointSummary::of(result);
        if !seen.contains(&outcome) {
            seen.push(outcome);
            found.push(result);
        }
    }
    found
}

/// For each distinct outcome, a comment that describes it and a command that repeats it.
pub fn minimal(sweep: &Sweep) -> String {
    let mut out = String::new();
    if sweep.head.parameters().is_simulated_cut() {
        out = format!("# {SIMULATED_CUT}\n");
    }
    for result in distinct(sweep) {
        let outcome = PointSummary::of(result);
        let own = match outcome.own.as_str() {
            "" => String::new(),
            own => format!("; own view: {own}"),
        };
        out.push_str(&format!(
            "# {}: {}, {}{own}; repaired by {}\n{}\n",
            crate::text::function(&result.point.function),
            outcome.outcome,
            left(&outcome),
            match repaired_by(sweep, &outcome) {
                "" => "nothing (no fault)",
                by => by,
            },
            command(&sweep.head, &result.point)
        ));
    }
    out
}

/// Said wherever the outcomes of a simulated cut are shown.
const SIMULATED_CUT: &str = "The power cut is simulated. POSIX allows what it lost, but this sweep has not seen that on ext4: \
an outcome is a defect only once --provider qemu --nemesis power-cut has shown it.";

/// The command that tries a point of a simulated cut with a real one.
fn confirmation(sweep: &SweepParameters, point: &CrashPoint) -> Option<String> {
    let mut real = sweep.clone();
    real.options
        .retain(|(name, _)| name != "provider" && name != "lab");
    real.options
        .push(("provider".to_owned(), "qemu".to_owned()));
    real.fault = "power-cut".to_owned();
    sweep
        .is_simulated_cut()
        .then(|| command_of_point(&real, point))
}

/// The command that sweeps one point.
pub fn command(head: &SweepHead, point: &CrashPoint) -> String {
    command_of_point(&head.parameters(), point)
}

fn command_of_point(sweep: &SweepParameters, point: &CrashPoint) -> String {
    let mut pattern = String::from("^");
    for letter in point.function.chars() {
        if ".()*+?[]{}|^$\\".contains(letter) {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern.push('$');
    let by = sweep
        .fail_by
        .map_or_else(String::new, |by| format!(" --fail-by {by}"));
    let mut arguments = sweep.arguments();
    if let (Some(workload), Some(_)) = (&sweep.workload, sweep.option("rate")) {
        arguments.extend(["--workload".to_owned(), workload.clone()]);
    }
    let words: Vec<_> = arguments.iter().map(|word| shell_word(word)).collect();
    let system = match words.is_empty() {
        true => format!("--system {}", sweep.system),
        false => words.join(" "),
    };
    format!(
        "harness sweep {system} --only {}{by} --nemesis {} --initial {} --match {}",
        shell_word(&sweep.change),
        shell_word(&sweep.nemesis()),
        sweep.members,
        shell_word(&pattern)
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use harness_core::{
        sweep::{
            FORMAT_VERSION, FailBy, ListedOn, OpEnd, Remains, RepairAttempt, SubjectEntry,
            SweepFault, SweepOp, Trace, TraceCoverage, Victim,
        },
        verdict::Verdict,
    };

    use super::*;

    #[test]
    fn a_restart_of_one_process_is_stored_and_repeated_as_that() {
        let head = serde_json::json!({
            "format_version": 1, "system": "mine", "op": "restart", "victim": "subject", "fault": "kill", "members": 3,
            "system_arguments": ["--system", "mine", "--only", "restart", "--workload", "set", "--process", "proxy"],
        });
        let head: SweepHead = serde_json::from_value(head).unwrap();
        assert_eq!(serde_json::json!(head)["op"], "restart");
        assert_eq!(
            command(&head, &result(1, "f", false).point),
            "harness sweep --system mine --only restart --nemesis kill/process=proxy:subject --initial 3 --match '^f$'"
        );
    }

    fn held(holds: ListedOn, pending: bool) -> SubjectEntry {
        SubjectEntry {
            holds,
            pending,
            role: None,
        }
    }

    fn left(inside: bool) -> Remains {
        let holds = if inside {
            ListedOn::All
        } else {
            ListedOn::Nobody
        };
        Remains {
            places: BTreeMap::from([
                ("database".to_owned(), held(holds, inside)),
                ("raft/socket".to_owned(), held(ListedOn::Nobody, false)),
                ("truststore/global".to_owned(), held(holds, false)),
            ]),
            own: BTreeMap::from([("database".to_owned(), Some(1))]),
            ..Remains::default()
        }
    }

    fn result(number: u32, function: &str, inside: bool) -> PointResult {
        let mend = RepairAttempt {
            kind: RepairKind::ForcedRemoval,
            outcome: Some(OpEnd {
                end: "ok".to_owned(),
                kind: None,
                message: None,
            }),
            agrees: true,
            left: left(false),
        };
        PointResult {
            point: CrashPoint {
                number,
                function: function.to_owned(),
                at_ns: Some(1_234_567),
                hits: 1,
                nth: 1,
                traced: None,
            },
            struck: number != 4,
            evidence: "n4: process 7 gone <b>".to_owned(),
            outcome: OpEnd {
                end: "info".to_owned(),
                kind: Some("answered-error".to_owned()),
                message: Some("EOF & <script>".to_owned()),
            },
            settled: true,
            settle_ms: 11_500,
            agrees: !inside,
            left: left(inside),
            verdict: Verdict::Invalid,
            invalid: vec!["no-pending".to_owned()],
            mends: if inside { vec![mend] } else { Vec::new() },
            run: "runs/x".to_owned(),
            took_ms: 31_000,
            fresh_ms: 4_500 + u64::from(number) * 600,
        }
    }

    fn sweep() -> Sweep {
        let head = SweepHead {
            system_arguments: Vec::new(),
            system_config: serde_json::Value::Null,
            format_version: FORMAT_VERSION,
            system: "lxd".to_owned(),
            system_versions: BTreeMap::from([("lxd".to_owned(), "5.0.2".to_owned())]),
            suite: "bookworm".to_owned(),
            op: SweepOp::Join,
            fail_by: None,
            victim: Victim::Joiner,
            fault: SweepFault::Kill,
            members: 3,
            pattern: None,
            named: Vec::new(),
            started_wall_ns: 0,
            unchanged_ms: 11_500,
        };
        let join = "github.com/lxc/lxd/lxd/cluster.(*Gateway).init";
        let results = vec![
            result(1, "main.clusterPutJoin", false),
            result(2, "github.com/lxc/lxd/lxd/cluster.SetupTrust", false),
            result(3, join, true),
            result(4, "main.clusterPutJoin.func3.5", false),
        ];
        let trace = Trace {
            points: results.iter().map(|result| result.point.clone()).collect(),
            watched: 575,
            entered: 142,
            idle: 55,
            ..Trace::default()
        };
        Sweep::new(head, trace, results)
    }

    #[test]
    fn the_table_has_a_line_for_each_range() {
        let table = table(&sweep());
        let expected = "\
lxd 5.0.2 · join · kill · joiner of 3 members
4 points of 142 functions entered (55 of them by an idle cluster too), 575 watched; 4 tried, 3 distinct outcomes
restoring the fresh cluster took 5 to 7 s per point
points  from                         to                  operation  left                                                          repaired by
1–2     main.clusterPutJoin          cluster.SetupTrust  info       nothing; own view: one member                                   the restart
3       cluster.(*Gateway).init                          info       database (pending) + truststore, not raft; own view: one member  a forced removal
4       main.clusterPutJoin.func3.5                      info       not reached, or fault not observed
violated at 1–2, 3, 4: no-pending
";
        let squeezed = |text: &str| {
            let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
            text.lines().map(words).collect::<Vec<_>>()
        };
        assert_eq!(squeezed(&table), squeezed(expected));
    }

    #[test]
    fn a_command_repeats_one_point_of_each_distinct_outcome() {
        let text = minimal(&sweep());
        let commands: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            commands,
            [
                r"harness sweep --system lxd --only join --nemesis kill:joiner --initial 3 --match '^main\.clusterPutJoin$'",
                r"harness sweep --system lxd --only join --nemesis kill:joiner --initial 3 --match '^github\.com/lxc/lxd/lxd/cluster\.\(\*Gateway\)\.init$'",
                r"harness sweep --system lxd --only join --nemesis kill:joiner --initial 3 --match '^main\.clusterPutJoin\.func3\.5$'",
            ]
        );
        assert!(text.contains("repaired by a forced removal"), "{text}");
    }

    #[test]
    fn a_simulated_cut_is_no_defect_until_a_real_one_confirms_it() {
        let mut sweep = sweep();
        assert!(!page(&sweep).unwrap().contains("POSIX"));
        sweep.head.fault = SweepFault::LoseNames;
        sweep.head.system_arguments = ["--system", "lxd", "--provider", "lxc", "--at", "files"]
            .map(str::to_owned)
            .into();
        sweep.results[0].point.function = "io=rename:state/a.yaml".to_owned();
        let page = page(&sweep).unwrap();
        for text in [&page, &table(&sweep), &minimal(&sweep)] {
            assert!(text.contains(SIMULATED_CUT), "{text}");
        }
        assert!(
            page.contains(
                "--system lxd --provider qemu --at files --only join --nemesis power-cut:joiner"
            ),
            "{page}"
        );
        assert!(minimal(&sweep).contains("# rename:state/a.yaml: "));
    }

    #[test]
    fn skipped_repairs_do_not_read_as_failed_ones() {
        let mut sweep = sweep();
        sweep.results[2].mends[0].agrees = false;
        assert!(minimal(&sweep).contains("repaired by nothing\n"));
        sweep.results[2].mends.clear();
        assert!(minimal(&sweep).contains("repaired by (not tried)\n"));
    }

    #[test]
    fn title_and_command_name_how_the_join_fails() {
        for by in FailBy::ALL {
            let mut sweep = sweep();
            sweep.head.op = SweepOp::FailedJoin;
            sweep.head.fail_by = Some(*by);
            let heading = title(&sweep.head);
            assert!(
                heading.contains(&format!("· failed-join by {by} ·")),
                "{heading}"
            );
            let command = command(&sweep.head, &sweep.results[0].point);
            let flags = format!("--only failed-join --fail-by {by} --nemesis");
            assert!(command.contains(&flags), "{command}");
            assert!(minimal(&sweep).contains(&flags));
        }
        // Older sweeps do not record the method. The command names it, because the default may change.
        let mut old = sweep();
        old.head.op = SweepOp::FailedJoin;
        assert!(minimal(&old).contains("--fail-by name-clash"));
    }

    #[test]
    fn points_that_depend_on_chance_are_named() {
        let mut sweep = sweep();
        for (point, entered) in sweep.trace.points.iter_mut().zip([2, 1, 2, 1]) {
            point.traced = Some(TraceCoverage { entered, of: 2 });
        }
        let text = table(&sweep);
        assert!(text.contains("depend on timing: 2, 4\n"), "{text}");
        sweep.trace.points.retain(|point| point.number % 2 == 1);
        assert!(!table(&sweep).contains("timing"));
    }

    #[test]
    fn the_page_escapes_what_systems_said_and_needs_no_network() {
        let page = page(&sweep()).unwrap();
        assert!(page.contains("database (pending) + truststore, not raft"));
        assert!(!page.contains("<script>") && !page.contains("gone <b>"));
        assert!(!page.contains("http://") && !page.contains("https://") && !page.contains("src="));
        assert!(page.contains("default-src 'none'"));
    }
}
