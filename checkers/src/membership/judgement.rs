//! Turns findings into a verdict, in the same way for all invariants.
//!
//! - Any finding gives `invalid`. One that recurs in later quiet windows is reported once, over its whole
//!   span.
//! - Without findings, a quiescence invariant is `valid` only if the end of the run could be judged, and
//!   otherwise `unknown` with the reason. Findings from earlier windows count in either case.
//! - A gap is something that could not be judged. It gives `unknown` unless there is a finding.

use std::collections::BTreeMap;

use harness_core::{
    facts::WitnessFacts,
    history::Operation,
    membership::change,
    text::mentions,
    verdict::{CheckResult, Note, Severity, Verdict, Witness},
    view::{Source, View},
};
use serde_json::Value;

use super::{
    analysis::{MembershipAnalysis, SettledState},
    roster::Id,
    standing::Change,
};
use crate::{
    processor::WaitedTime,
    words::{self, TimeFormatter, end_ns},
};

/// A violation of an invariant; becomes a witness.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct InvariantFinding {
    pub kind: &'static str,
    /// Summary for tables: `n4 in database+truststore, not in raft`.
    pub short: String,
    /// A headline: `n4 is stuck half joined.`
    pub title: String,
    pub story: String,
    pub operations: Vec<u64>,
    pub nodes: Vec<String>,
    pub start_ns: u64,
    pub end_ns: u64,
    /// When the violation started, if later than `start_ns`.
    pub since_ns: Option<u64>,
    pub explanation: Option<String>,
    pub facts: WitnessFacts,
}

impl InvariantFinding {
    pub fn new(kind: &'static str, short: String, title: String, story: String) -> Self {
        Self {
            kind,
            short,
            title,
            story,
            ..Self::default()
        }
    }

    pub fn of(mut self, member: &str) -> Self {
        self.facts.member = Some(member.to_owned());
        self
    }

    pub fn subject(mut self, subject: &str) -> Self {
        self.facts.subject = Some(subject.to_owned());
        self
    }

    /// Records the sources of these readings as listing the member or lacking it.
    pub fn listing(
        mut self,
        analysis: &MembershipAnalysis<'_>,
        member: Id,
        readings: &[usize],
    ) -> Self {
        for source in Source::ALL {
            // Signatures count a label that names a source as that source.
            let is_of = |view: &View| {
                view.source == source
                    || view
                        .label
                        .iter()
                        .any(|label| mentions(label, source.as_str()))
            };
            let all = readings.iter().map(|number| &analysis.readings[*number]);
            let lists = Vec::from_iter(
                all.filter(|one| is_of(one.view))
                    .map(|one| one.lists(member)),
            );
            let facts = &mut self.facts;
            facts
                .listed_in
                .extend(lists.contains(&true).then_some(source));
            facts
                .missing_from
                .extend(lists.contains(&false).then_some(source));
        }
        let name = analysis.name(member);
        self.of(name).on([name.to_owned()])
    }

    pub fn between(mut self, start_ns: u64, end_ns: u64) -> Self {
        self.start_ns = start_ns;
        self.end_ns = end_ns.max(start_ns);
        self
    }

    pub fn since(mut self, since_ns: u64) -> Self {
        self.since_ns = Some(since_ns);
        self
    }

    /// Adds affected nodes; the list stays sorted and unique.
    pub fn on(mut self, nodes: impl IntoIterator<Item = String>) -> Self {
        self.nodes.extend(nodes);
        self.nodes.sort_unstable();
        self.nodes.dedup();
        self
    }

    /// Appends the operation that caused the finding to its story.
    pub fn caused_by(
        mut self,
        analysis: &MembershipAnalysis<'_>,
        cause: Option<&Change<'_>>,
    ) -> Self {
        if let Some(cause) = cause {
            self.story.push(' ');
            self.story.push_str(&analysis.describe_change(cause));
            self.operations.push(cause.operation.index);
            self.facts.change = change(&cause.operation.f).map(|(kind, _)| kind);
        }
        self
    }

    /// Replaces the finding's operations and interval with those of `operations`.
    pub fn about(mut self, operations: &[&Operation]) -> Self {
        self.operations = operations.iter().map(|operation| operation.index).collect();
        self.start_ns = operations
            .iter()
            .map(|operation| operation.invoked_ns)
            .min()
            .unwrap_or(0);
        self.end_ns = operations
            .iter()
            .map(|operation| end_ns(operation))
            .max()
            .unwrap_or(0);
        self.on(words::nodes_of(operations.iter().copied()))
    }

    fn witness(self) -> Witness {
        Witness {
            kind: self.kind.to_owned(),
            title: self.title,
            story: self.story,
            culprits: self.operations.clone(),
            operations: self.operations,
            edges: Vec::new(),
            nodes: self.nodes,
            start_ns: self.start_ns,
            end_ns: self.end_ns,
            explanation: self.explanation,
        }
    }
}

/// The result of one invariant, before it becomes a `CheckResult`.
#[derive(Debug, Default)]
pub(super) struct InvariantJudgement {
    /// Why there is nothing to judge.
    pub not_applicable: Option<String>,
    pub findings: Vec<InvariantFinding>,
    /// What could not be judged: kind and sentence.
    pub gaps: Vec<(&'static str, String)>,
    pub notes: Vec<Note>,
    pub figures: BTreeMap<String, Value>,
    pub looked_at: usize,
    /// The summary to use if the verdict is valid.
    pub valid: String,
}

impl InvariantJudgement {
    pub fn not_applicable(why: impl Into<String>) -> Self {
        Self {
            not_applicable: Some(why.into()),
            ..Self::default()
        }
    }

    /// Checks each settled window, and records a gap if the end of the run could not be judged.
    pub fn at_quiescence<'a>(
        analysis: &MembershipAnalysis<'a>,
        valid: &str,
        mut check: impl FnMut(&SettledState<'a>) -> Vec<InvariantFinding>,
    ) -> Self {
        let mut judgement = Self {
            looked_at: analysis.settled.len(),
            ..Self::default()
        };
        for settled in &analysis.settled {
            for finding in check(settled) {
                judgement.add(finding);
            }
        }
        if let Some(why) = &analysis.unsettled {
            judgement.gaps.push(("not-quiescent", why.clone()));
        }
        let windows = words::plural(analysis.settled.len(), "quiet window", "quiet windows");
        judgement.valid = format!("{valid}, in {windows}");
        judgement
    }

    /// Adds a finding, or extends the interval of an equal one from an earlier window.
    pub fn add(&mut self, finding: InvariantFinding) {
        let same = |known: &&mut InvariantFinding| {
            (known.kind, &known.short, &known.title)
                == (finding.kind, &finding.short, &finding.title)
        };
        match self.findings.iter_mut().find(same) {
            Some(known) => {
                known.end_ns = known.end_ns.max(finding.end_ns);
                known.start_ns = known.start_ns.min(finding.start_ns);
            }
            None => self.findings.push(finding),
        }
    }

    /// Adds a finding that rests on a timeout, or a gap if the nodes were starved of a processor in that time.
    pub fn add_timeout(&mut self, mut finding: InvariantFinding, waited: Option<WaitedTime>) {
        if let Some(waited) = waited.filter(|waited| waited.is_starved()) {
            let why = format!(
                "{}, but the machine was starved: {}; repeat with fewer runs at once",
                finding.short,
                waited.describe()
            );
            return self.gaps.push(("starved", why));
        }
        finding.story.extend(waited.map(WaitedTime::sentence));
        self.add(finding);
    }

    pub fn result(self, name: &str) -> CheckResult {
        let (verdict, summary) = if let Some(why) = &self.not_applicable {
            (Verdict::NotApplicable, why.clone())
        } else if let Some(first) = self.findings.first() {
            let more = match self.findings.len() - 1 {
                0 => String::new(),
                more => format!(", and {} more", words::count(more)),
            };
            let clock = TimeFormatter::spanning([first.start_ns, first.end_ns]);
            let since = clock.at(first.since_ns.unwrap_or(first.start_ns));
            (
                Verdict::Invalid,
                format!("{}, since {since}{more}", first.short),
            )
        } else if let Some((_, why)) = self.gaps.first() {
            (Verdict::Unknown, why.clone())
        } else {
            (Verdict::Valid, self.valid)
        };
        let mut result = CheckResult::new(name, verdict, summary);
        result.notes = self.notes;
        result.figures = self.figures;
        let severity = match verdict {
            Verdict::Unknown => Severity::Error,
            // A gap casts no doubt on a violation, and often follows from it.
            Verdict::Invalid => Severity::Info,
            _ => Severity::Warning,
        };
        for (kind, why) in self.gaps {
            result.note(kind, severity, why);
        }
        for finding in self.findings {
            let text = format!("{} {}", finding.title, finding.story);
            let note = words::note(finding.kind, Severity::Error, text);
            result.notes.push(note);
            let facts = finding.facts.clone();
            result.add_witness(finding.witness(), facts);
        }

        result.looked_at = self.looked_at as u64;
        words::finish(result)
    }
}

/// `n1, n2 and n3`.
pub(super) fn join_names(names: &[String]) -> String {
    match names {
        [] => "none".to_owned(),
        [one] => one.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Names of nodes on which readings were made.
pub(super) fn nodes_of(analysis: &MembershipAnalysis<'_>, readings: &[usize]) -> Vec<String> {
    readings
        .iter()
        .filter_map(|number| analysis.node_of(&analysis.readings[*number]))
        .map(|node| analysis.name(node).to_owned())
        .collect()
}
