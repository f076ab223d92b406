//! The warnings and errors that the nodes logged during a finding.

use std::collections::BTreeSet;

use harness_core::{
    log::{self, LogClock, MARGIN_NS, message},
    order::OrderBy,
    verdict::LogText,
};

use crate::{model::ReportInput, number, text};

/// Lines of one finding.
const SHOWN_LIMIT: usize = 8;
/// Lines of one log that are considered, from its end.
const KEPT_LIMIT: usize = 5_000;
/// How the logs of the systems mark these levels.
const LEVELS: [&str; 10] = [
    "level=error",
    "level=warn",
    " error: ",
    " warn: ",
    r#""level":"error""#,
    r#""level":"warn"#,
    "|err|",
    "|warn|",
    "[err]",
    "[wrn]",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    pub at: String,
    pub node: String,
    /// The log's address, relative to the page.
    pub href: String,
    pub text: String,
}

struct Notable<'a> {
    at_ns: i64,
    log: &'a LogText<'a>,
    bytes: &'a [u8],
    is_crash: bool,
}

pub(super) struct NotableLines<'a>(Vec<Notable<'a>>);

impl<'a> NotableLines<'a> {
    pub(super) fn new(input: &ReportInput<'a>) -> Self {
        let mut all = Vec::new();
        for log in input.logs {
            let Some(node) = input.meta.nodes.iter().find(|node| node.name == log.node) else {
                continue;
            };
            let lines = log::scan(log.bytes, LogClock::of(input.meta, node));
            let notable = lines.iter().rev().filter_map(|line| {
                let is_crash = line.is_fatal();
                (is_crash || line.has_any(&LEVELS)).then_some(Notable {
                    at_ns: line.at_ns?,
                    log,
                    bytes: line.bytes,
                    is_crash,
                })
            });
            let mut notable: Vec<_> = notable.take(KEPT_LIMIT).collect();
            notable.reverse();
            all.extend(notable);
        }
        all.order_by_key(|line| line.at_ns);
        Self(all)
    }

    /// The fatal message that a node logged at about that time.
    pub(super) fn fatal(&self, node: &str, at_ns: u64) -> Option<String> {
        let line = self.0.iter().find(|line| {
            let is_near = u64::try_from(line.at_ns).is_ok_and(|ns| ns.abs_diff(at_ns) <= MARGIN_NS);
            line.is_crash && line.log.node == node && is_near
        });
        line.map(|line| message(line.bytes))
    }

    /// The first line of each message between the steps. Crashes come first, then lines that have one of `names`,
    /// then those nearest to a step.
    pub(super) fn select(&self, steps_ns: &[u64], names: &[&str]) -> Vec<LogLine> {
        let (Some(first_ns), Some(last_ns)) = (steps_ns.first(), steps_ns.last()) else {
            return Vec::new();
        };
        let during = first_ns.saturating_sub(MARGIN_NS)..=last_ns.saturating_add(MARGIN_NS);
        let template = |message: &str| message.replace(|it: char| it.is_ascii_digit(), "");
        // What a system logs while its cluster is formed, it logs at every start.
        let routine = self
            .0
            .iter()
            .filter(|line| line.at_ns < 0 && !line.is_crash);
        let mut seen = BTreeSet::from_iter(routine.map(|line| template(&message(line.bytes))));
        let mut ranked = Vec::new();
        for line in &self.0 {
            let at_ns = u64::try_from(line.at_ns).ok();
            let Some(at_ns) = at_ns.filter(|ns| during.contains(ns)) else {
                continue;
            };
            let message = message(line.bytes);
            if seen.insert(template(&message)) {
                let mut words =
                    message.split(|it: char| !it.is_alphanumeric() && !".-".contains(it));
                let is_about_it = words.any(|word| names.contains(&word));
                let distance_ns = steps_ns.iter().map(|ns| ns.abs_diff(at_ns)).min();
                ranked.push(((!line.is_crash, !is_about_it, distance_ns), line, message));
            }
        }
        ranked.order_by_key(|(rank, ..)| *rank);
        ranked.truncate(SHOWN_LIMIT);
        ranked.order_by_key(|(_, line, _)| line.at_ns);
        let shown = ranked.into_iter().map(|(_, line, text)| LogLine {
            at: number::instant_signed(line.at_ns),
            node: text::clip(line.log.node, 40),
            href: format!(
                "logs/{}/{}",
                text::in_address(line.log.node),
                text::in_address(line.log.path)
            ),
            text,
        });
        shown.collect()
    }
}
