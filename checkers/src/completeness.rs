//! Checks that the run finished and that data was collected from every node.
//!
//! The other checkers judge what was recorded. This one returns `unknown` if the record has a gap:
//! - the run was cut off (the harness was killed or its disk was full), or a signal ended a phase after the load;
//! - a node stopped answering, or was rebooted from outside the harness;
//! - a node's exit statuses, core dumps or logs were not collected.
//!
//! A temporary outage of a node whose data was collected is only a warning. So is a replica that was not read.

mod copies;

use harness_core::{
    meta::{Meta, NodeData, Outage, Phase, record::Measurements},
    order::OrderBy,
    verdict::{
        Budget, COMPLETENESS as NAME, CheckInput, CheckResult, Checker, Note, Severity, Verdict,
    },
};
use serde_json::json;

pub use self::copies::Copies;
use crate::{
    descriptor::{CheckerInfo, option_names, parse_options},
    final_reads, reach, selftest,
    verify::Verifier,
    words,
};

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    name: NAME,
    about: "the run went to its end, and every node was read",
    aliases: Vec::new,
    options: option_names::<Copies>,
    models: Vec::new,
    make: |_, options| Ok(Box::new(WithCopies(parse_options(options)?))),
    verifier: Verifier::None,
    planted: || vec![selftest::runs::gaps()],
};

/// Cluster formation, which precedes the history.
const FORM: &str = "form";
/// The phase that the time limit applies to.
const LOAD: &str = "load";

#[derive(Clone, Copy, Debug, Default)]
pub struct Completeness;

impl Checker for Completeness {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        WithCopies(Copies::default()).check(input, budget)
    }
}

/// The checker for a run that has recorded whose copies it read.
struct WithCopies(Copies);

impl Checker for WithCopies {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        let meta = input.meta;
        let Some(last) = meta.phases.last() else {
            let summary = "the phases of the run are not recorded";
            return CheckResult::new(NAME, Verdict::NotApplicable, summary);
        };
        let mut gaps: Vec<Note> = cut_off(input, last).into_iter().collect();
        let is_cut_off = !gaps.is_empty();
        gaps.extend(interrupted_phase(meta).map(|phase| {
            let text = format!("stopped after the load, in the phase {}", phase.name);
            gap("cut-off", text)
        }));
        gaps.extend(out_of_reach(meta));
        if !is_cut_off {
            gaps.extend(unread(input));
        }
        let (verdict, summary) = match gaps.first() {
            Some(first) => {
                let more = match gaps.len() - 1 {
                    0 => String::new(),
                    more => format!(", and {more} more"),
                };
                (Verdict::Unknown, format!("{}{more}", first.text))
            }
            None => {
                let ended = match meta.interrupted {
                    true => "the run was interrupted and ended in order",
                    false => "the run went to its end",
                };
                let nodes = words::plural(meta.nodes.len(), "node", "nodes");
                let summary = match meta.simulated {
                    true => ended.to_owned(),
                    false => format!("{ended}, and {nodes} were read"),
                };
                (Verdict::Valid, summary)
            }
        };
        let mut result = CheckResult::new(NAME, verdict, summary);
        result.looked_at = meta.nodes.len() as u64;
        let outages = meta
            .nodes
            .iter()
            .map(|node| node.outages.len())
            .sum::<usize>();
        let count = json!(outages);
        result.set_figure("outage_count", count);
        result.notes = gaps;
        result.notes.extend(answered_again(meta));
        result.notes.extend(not_running(meta));
        result.notes.extend(self.0.notes());
        words::finish(result)
    }
}

fn gap(kind: &str, text: String) -> Note {
    words::note(kind, Severity::Error, text)
}

/// Whether the run ended before its plan did.
fn cut_off(input: &CheckInput<'_>, last: &Phase) -> Option<Note> {
    if last.end_ns.is_none() {
        let text = match last.name.as_str() {
            FORM => "cut off while the cluster was formed".to_owned(),
            LOAD => {
                let ends = input.history.operations.iter().map(words::end_ns);
                let start_ns = u64::try_from(last.start_ns).unwrap_or(0);
                let done_ns = ends.max().unwrap_or(0).saturating_sub(start_ns);
                let limit_ns = limit_ns(input.meta);
                format!(
                    "cut off after {} of {}",
                    reach::seconds(done_ns.min(limit_ns)),
                    reach::seconds(limit_ns)
                )
            }
            phase => format!("cut off after the load, in the phase {phase}"),
        };
        return Some(gap("cut-off", text));
    }
    (!reach::was_collected(input.meta)).then(|| {
        let text = format!("ended early, in the phase {}", last.name);
        gap("cut-off", text)
    })
}

/// The phase that a signal cut short, after which the run was still collected.
fn interrupted_phase(meta: &Meta) -> Option<&Phase> {
    let (_, earlier) = meta.phases.split_last()?;
    earlier.iter().find(|phase| phase.end_ns.is_none())
}

/// Checkers, with the kind of witness that only finished final reads can prove. Until then a member may just lag.
const PROVED_BY_FINAL_READS: [(&str, &str); 4] = [
    ("set-full", "lost"),
    ("counter", "lost"),
    (final_reads::NAME, "members-differ"),
    (crate::lost_writes::NAME, "lost-write"),
];

/// The result, or unknown if it rests on final reads that a signal or a kill cut short or prevented.
pub fn despite_cut_reads(meta: &Meta, result: CheckResult) -> CheckResult {
    let are_cut = match meta.phase(final_reads::PHASE) {
        Some(phase) => phase.end_ns.is_none(),
        None => interrupted_phase(meta).is_some(),
    };
    let is_unproven = |kind: &str| PROVED_BY_FINAL_READS.contains(&(&*result.checker, kind));
    let witnesses = &result.witnesses;
    if !are_cut || witnesses.is_empty() || !witnesses.iter().all(|it| is_unproven(&it.kind)) {
        return result;
    }
    let summary = format!(
        "the final reads were not finished, so a member may only lag: {}",
        result.summary
    );
    let mut unknown = CheckResult::unknown(&result.checker, &*summary);
    unknown.notes.push(gap("cut-off", summary));
    unknown
}

fn limit_ns(meta: &Meta) -> u64 {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a time limit in seconds, far from both ends"
    )]
    let limit_ns = (meta.time_limit_s.max(0.0) * 1e9) as u64;
    limit_ns
}

/// Notes for nodes that stopped answering or were rebooted from outside the harness.
fn out_of_reach(meta: &Meta) -> Vec<Note> {
    let mut gaps = Vec::new();
    for node in &meta.nodes {
        let of = |is: fn(&Outage) -> bool| node.outages.iter().rfind(|outage| is(outage));
        if let Some(outage) = of(|outage| outage.until_ns.is_none()) {
            gaps.push(gap("no-answer", reach::describe_outage(&node.name, outage)));
        } else if let Some(outage) = of(|outage| outage.restarted) {
            gaps.push(gap("restarted", reach::describe_outage(&node.name, outage)));
        }
    }
    // Unreachable nodes first.
    gaps.order_by_key(|gap| gap.kind != "no-answer");
    gaps
}

/// Notes for uncollected data. Skips nodes that are already reported as unreachable.
fn unread(input: &CheckInput<'_>) -> Vec<Note> {
    let lacking = [NodeData::Exits, NodeData::CoreDumps, NodeData::Logs]
        .map(|what| (what.words(), reach::unread(input, what)));
    let nodes = input.meta.nodes.iter();
    let nodes = nodes.filter(|node| node.outages.iter().all(|outage| outage.until_ns.is_some()));
    let note_for = |node: &str| {
        let of_node = |(name, unread): &(&'static str, Vec<(&str, String)>)| {
            let found = unread.iter().find(|(unread, _)| *unread == node);
            found.map(|(_, why)| (*name, why.clone()))
        };
        let found: Vec<_> = lacking.iter().filter_map(of_node).collect();
        let (_, why) = found.first()?;
        let names: Vec<&str> = found.iter().map(|(name, _)| *name).collect();
        let why = words::excerpt(why.as_bytes());
        let text = format!("not read on {node}: {} ({why})", names.join(", "));
        Some(gap("not-read", text))
    };
    nodes.filter_map(|node| note_for(&node.name)).collect()
}

/// Whether such a member should have run is for `crashes` and `availability` to judge.
fn not_running(meta: &Meta) -> Option<Note> {
    let names = Measurements::of(meta).not_running_at_end;
    if names.is_empty() {
        return None;
    }
    let text = format!(
        "no final read went through {}, which did not run",
        names.join(", ")
    );
    Some(words::note("not-running", Severity::Warning, text))
}

fn answered_again(meta: &Meta) -> Vec<Note> {
    let outages = meta.nodes.iter().flat_map(|node| {
        let ended = node.outages.iter();
        let ended = ended.filter(|outage| outage.until_ns.is_some() && !outage.restarted);
        ended.map(|outage| reach::describe_outage(&node.name, outage))
    });
    outages
        .map(|text| words::note("answered-again", Severity::Warning, text))
        .collect()
}

#[cfg(test)]
mod tests {
    use harness_core::{
        history::History,
        meta::{NodeMeta, ProcessExit, RecordedChecker},
        verdict::{LogText, Unlimited},
    };

    use super::*;
    use crate::{availability::Availability, crashes::Crashes, logs::Logs};

    const SECOND: u64 = 1_000_000_000;

    fn phase(name: &str, start_s: u64, end_s: Option<u64>) -> Phase {
        let ns = |seconds: u64| (seconds * SECOND) as i64;
        Phase {
            name: name.to_owned(),
            start_ns: ns(start_s),
            end_ns: end_s.map(ns),
        }
    }

    /// A three-node run as the first release stored it. The harness killed the processes at the end.
    fn run() -> Meta {
        let exit = ProcessExit {
            pid: 7,
            code: None,
            signal: Some(9),
            core: false,
            wall_ns: 31 * SECOND,
            expected: true,
        };
        let node = |name: &str| NodeMeta {
            name: name.to_owned(),
            exits: vec![exit.clone()],
            cores_visible: Some(true),
            ..NodeMeta::default()
        };
        Meta {
            phases: vec![
                phase("load", 0, Some(10)),
                phase("recover", 10, Some(30)),
                phase("collect", 30, Some(32)),
            ],
            nodes: ["n1", "n2", "n3"].map(node).into(),
            time_limit_s: 10.0,
            workload_options: json!({"live_nodes": ["n1", "n2", "n3"]}),
            ..Meta::default()
        }
    }

    fn judge(checker: &dyn Checker, meta: &Meta, with_logs: &[&str]) -> (Verdict, String) {
        let history = History::default();
        let log = |node: &&'static str| LogText {
            node,
            path: "log",
            bytes: b"fine",
        };
        let with_logs: Vec<&'static str> = ["n1", "n2", "n3"]
            .into_iter()
            .filter(|node| with_logs.contains(node))
            .collect();
        let logs: Vec<LogText<'_>> = with_logs.iter().map(log).collect();
        let input = CheckInput {
            logs: &logs,
            ..CheckInput::of_history(&history, meta)
        };
        let result = checker.check(&input, &Unlimited);
        (result.verdict, result.summary)
    }

    #[test]
    fn runs_of_the_first_release_keep_a_verdict_that_was_right() {
        let (all, meta) = (["n1", "n2", "n3"], run());
        for checker in [&Completeness as &dyn Checker, &Crashes::default(), &Logs] {
            let (verdict, summary) = judge(checker, &meta, &all);
            assert_eq!(verdict, Verdict::Valid, "{summary}");
        }
        // In such a run, missing data is the only sign that a node was not read.
        let mut unread = meta.clone();
        unread.nodes[1].exits.clear();
        for checker in [&Completeness as &dyn Checker, &Crashes::default(), &Logs] {
            let (verdict, summary) = judge(checker, &unread, &["n1", "n3"]);
            assert_eq!(verdict, Verdict::Unknown, "{summary}");
            assert!(summary.contains("n2"), "{summary}");
        }
        // A spare node that was never started has no data to collect.
        unread.workload_options = json!({"initial_members": ["n1", "n3"]});
        let (verdict, summary) = judge(&Completeness, &unread, &["n1", "n3"]);
        assert_eq!(verdict, Verdict::Valid, "{summary}");
    }

    #[test]
    fn a_replica_that_was_not_read_is_a_warning() {
        let warnings = |is_read: fn(&str) -> bool| {
            let mut recorded = [RecordedChecker {
                name: NAME.to_owned(),
                options: json!(null),
            }];
            let nodes = ["n1", "n2", "n3"].map(str::to_owned);
            Copies::of(nodes.into_iter(), is_read).record_in(&mut recorded);
            let checker = crate::registry::checker(NAME, &recorded[0].options).unwrap();
            let (history, meta) = (History::default(), run());
            let result = checker.check(&CheckInput::of_history(&history, &meta), &Unlimited);
            let notes = result.notes.into_iter();
            let warnings = notes.filter(|note| note.severity == Severity::Warning);
            Vec::from_iter(warnings.map(|note| note.text))
        };
        assert_eq!(warnings(|_| true), [""; 0]);
        assert_eq!(
            warnings(|node| node == "n1"),
            ["the replicas on n2, n3 were not read, so one that lacks data would not be noticed"]
        );
    }

    #[test]
    fn the_phase_of_a_cut_off_is_reported() {
        for (phases, expected) in [
            (
                vec![phase("form", 0, None)],
                "cut off while the cluster was formed",
            ),
            (vec![phase("load", 0, None)], "cut off after 0 s of 10 s"),
            (
                vec![phase("load", 0, Some(10)), phase("settle", 10, None)],
                "cut off after the load, in the phase settle",
            ),
            (
                vec![phase("load", 0, Some(3))],
                "ended early, in the phase load",
            ),
        ] {
            let meta = Meta { phases, ..run() };
            let judged = judge(&Completeness, &meta, &[]);
            assert_eq!(judged, (Verdict::Unknown, expected.to_owned()));
        }
    }

    #[test]
    fn a_loss_is_not_proved_by_final_reads_that_were_cut_short() {
        for (name, end_s, kind, expected) in [
            (final_reads::PHASE, Some(30), "lost", Verdict::Invalid),
            (final_reads::PHASE, None, "lost", Verdict::Unknown),
            (final_reads::PHASE, None, "unexpected", Verdict::Invalid),
            ("recover", None, "lost", Verdict::Unknown),
        ] {
            let mut meta = run();
            meta.phases[1] = phase(name, 10, end_s);
            let mut result = CheckResult::new("set-full", Verdict::Invalid, "");
            result
                .witnesses
                .push(words::blame_last(kind, "", String::new(), &[]));
            assert_eq!(
                despite_cut_reads(&meta, result).verdict,
                expected,
                "{name} {kind}"
            );
            let (verdict, summary) = judge(&Completeness, &meta, &["n1", "n2", "n3"]);
            assert_eq!(verdict == Verdict::Valid, end_s.is_some(), "{summary}");
        }
    }

    /// One unreachable node does not explain why others are unavailable. Two may have cost the quorum.
    #[test]
    fn nodes_that_are_gone_explain_others_only_without_a_majority() {
        let gone = Outage {
            from_ns: 9 * SECOND,
            until_ns: None,
            restarted: false,
        };
        let mut meta = run();
        meta.workload_options = json!({"live_nodes": ["n1"], "recovery_timeout_ms": 0});
        for (nodes, excused) in [(&[0][..], true), (&[1], false), (&[1, 2], true)] {
            let mut meta = meta.clone();
            for node in nodes {
                meta.nodes[*node].outages = vec![gone.clone()];
            }
            let (verdict, summary) = judge(&Availability::default(), &meta, &[]);
            let expected = match excused {
                true => Verdict::Unknown,
                false => Verdict::Invalid,
            };
            assert_eq!(verdict, expected, "{nodes:?}: {summary}");
        }
        meta.nodes[1].outages = vec![gone];
        let (_, summary) = judge(&Completeness, &meta, &["n1", "n2", "n3"]);
        assert_eq!(summary, "n2 has not answered since 9 s");
    }
}
