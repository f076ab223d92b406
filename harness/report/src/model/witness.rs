//! Witnesses prepared for display: their operations, a few neighbours, and the edges between them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use harness_core::{
    event::Process,
    facts::WitnessFacts,
    history::{History, Outcome},
    membership::known::without_crash_ids,
    order::{InsertAll, OrderBy},
    verdict::Witness,
};

use super::{ReportInput, fault::FaultTable, operation};
use crate::{
    glossary::{self, Term},
    number,
    text::{self, Anchors},
};

/// Maximum number of operations drawn per witness. The caption counts the rest.
pub const DRAWN_LIMIT: usize = 40;
/// Close operations that are drawn in grey.
const NEIGHBOUR_LIMIT: usize = 8;
/// How far a neighbour may be from an operation of the witness.
const NEIGHBOUR_WITHIN_NS: u64 = 2 * number::NS_PER_S;
/// Longest label of an operation, in characters.
const LABEL_CHARS: usize = 40;
/// Limit for the text of an edge.
const WORDS_CHARS: usize = 240;

/// One operation in a witness' timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrawnOperation {
    /// Its identity; its anchor is `op-<index>`.
    pub index: u64,
    pub lane: usize,
    /// What it did, in a few words.
    pub label: String,
    /// When it was invoked.
    pub start_ns: u64,
    /// When it ended; None if it may still take effect.
    pub end_ns: Option<u64>,
    pub outcome: Outcome,
    /// It cannot be ordered, or returned the wrong value.
    pub culprit: bool,
    /// It is only near the witness, not part of it.
    pub neighbour: bool,
}

/// An explained edge between two operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrawnEdge {
    /// Its number in this witness, from 1.
    pub number: usize,
    /// Index of an operation.
    pub from: u64,
    /// Index of an operation.
    pub to: u64,
    pub words: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WitnessView {
    pub anchor: String,
    /// Its number in this report, from 1.
    pub number: usize,
    pub kind: String,
    /// The glossary entry for `kind`, if any.
    pub term: Option<&'static Term>,
    /// A headline of a few words.
    pub title: String,
    pub story: String,
    /// The story with long error messages shortened, for the top of the report.
    pub brief: String,
    /// Known behaviour that explains it.
    pub explanation: Option<String>,
    /// The active faults: `during fault 2 (…)`.
    pub around: Option<String>,
    pub start_ns: u64,
    pub end_ns: u64,
    /// The nodes concerned.
    pub nodes: Vec<String>,
    /// One line each: process and node.
    pub lanes: Vec<String>,
    /// Its operations and their neighbours, by start.
    pub operations: Vec<DrawnOperation>,
    pub reasons: Vec<DrawnEdge>,
    /// Operations that are too many to draw, or that the history does not have.
    pub left_out: usize,
}

pub(super) fn view(
    input: &ReportInput<'_>,
    faults: &FaultTable,
    (witness, facts): &(&Witness, WitnessFacts),
    number: usize,
    anchors: &mut Anchors,
) -> WitnessView {
    let history = input.history;
    let mut named: Vec<usize> = Vec::new();
    for index in &witness.operations {
        if let Some(position) = operation::position_of(history, *index)
            && !named.contains(&position)
            && named.len() < DRAWN_LIMIT
        {
            named.push(position);
        }
    }
    let close = neighbours(history, &named);
    let (lanes, lane_of) = lanes(history, &named);
    let mut operations: Vec<DrawnOperation> = named
        .iter()
        .map(|position| (*position, false))
        .chain(close.into_iter().map(|position| (position, true)))
        .filter_map(|(position, neighbour)| {
            let operation = &history.operations[position];
            Some(DrawnOperation {
                index: operation.index,
                lane: *lane_of.get(&operation.process)?,
                label: operation::label(operation, LABEL_CHARS),
                start_ns: operation.invoked_ns,
                end_ns: match operation.outcome {
                    Outcome::Info => None,
                    _ => operation.completed_ns,
                },
                outcome: operation.outcome,
                culprit: witness.culprits.contains(&operation.index),
                neighbour,
            })
        })
        .collect();
    operations.order_by_key(|shown| (shown.start_ns, shown.index));
    let brief = brief_log_story(witness, facts).unwrap_or_else(|| brief_story(history, witness));
    let kind = text::clip(&witness.kind, 40);
    WitnessView {
        anchor: anchors.claim(&format!("witness-{number}-{}", text::slug(&kind))),
        number,
        term: glossary::find(&kind),
        kind,
        title: text::clip(&witness.title, 200),
        story: text::clip(&witness.story, 900),
        brief: text::clip(&brief, 900),
        explanation: witness
            .explanation
            .as_ref()
            .map(|explanation| text::clip(&without_crash_ids(explanation), 900)),
        around: faults.around_nodes(witness.start_ns, witness.end_ns, &witness.nodes),
        start_ns: witness.start_ns,
        end_ns: witness.end_ns,
        nodes: witness
            .nodes
            .iter()
            .map(|node| text::clip(node, 40))
            .collect(),
        lanes,
        reasons: reasons(witness, &operations),
        left_out: witness
            .operations
            .iter()
            .collect::<BTreeSet<_>>()
            .len()
            .saturating_sub(named.len()),
        operations,
    }
}

/// Reduces a story of the checker `logs` to the place and the end of the first line, without a stack trace.
fn brief_log_story(witness: &Witness, facts: &WitnessFacts) -> Option<String> {
    let (node, file) = (witness.nodes.first()?, facts.file.as_ref()?);
    let place = format!("{node}:{file} line {}", facts.line_number?);
    // The stored line has its colour codes written out, and they are dropped like any others.
    let line = facts.line.as_ref()?.replace("\\u{1b}[", "\x1b[");
    let line = text::root_cause(&line, text::VALUE_CHARS);
    Some(text::full_stop(format!("{place} says: {line}")))
}

/// Replaces each long error of the witness's operations with its root cause.
fn brief_story(history: &History, witness: &Witness) -> String {
    let errors = witness.operations.iter().filter_map(|index| {
        let position = operation::position_of(history, *index)?;
        history.operations[position].error.as_ref()
    });
    let mut story = witness.story.clone();
    for error in errors {
        // Checkers quote a message on one line, and may cut its end.
        let quoted = error.message.trim().replace('\n', "\\n").replace('\t', " ");
        let Some((head_bytes, _)) = quoted.char_indices().nth(text::ERROR_CHARS) else {
            continue;
        };
        let Some(start) = story.find(&quoted[..head_bytes]) else {
            continue;
        };
        let pairs = story[start..].chars().zip(quoted.chars());
        let same = pairs.take_while(|(ours, theirs)| ours == theirs);
        let same_bytes: usize = same.map(|(character, _)| character.len_utf8()).sum();
        let rest = &story[start + same_bytes..];
        // Another operation's message may only begin like this one.
        if let Some(rest) = rest
            .strip_prefix('…')
            .or((same_bytes == quoted.len()).then_some(rest))
        {
            let cause = text::root_cause(&error.message, text::ERROR_CHARS);
            story = format!("{}{cause}{rest}", &story[..start]);
        }
    }
    story
}

fn reasons(witness: &Witness, operations: &[DrawnOperation]) -> Vec<DrawnEdge> {
    let drawn = |index: u64| operations.iter().any(|shown| shown.index == index);
    witness
        .edges
        .iter()
        .filter(|edge| drawn(edge.from) && drawn(edge.to))
        .take(DRAWN_LIMIT)
        .enumerate()
        .map(|(position, edge)| DrawnEdge {
            number: position + 1,
            from: edge.from,
            to: edge.to,
            words: text::clip(&edge.words, WORDS_CHARS),
        })
        .collect()
}

/// One lane per process, in the order in which the witness names them.
fn lanes(history: &History, named: &[usize]) -> (Vec<String>, HashMap<Process, usize>) {
    let mut lane_of = HashMap::new();
    let mut lanes = Vec::new();
    for position in named {
        let operation = &history.operations[*position];
        lane_of.entry(operation.process).or_insert_with(|| {
            let node = operation.node.as_deref();
            let at = node.map_or_else(String::new, |node| format!(" · {}", text::clip(node, 20)));
            lanes.push(format!("process {}{at}", operation.process));
            lanes.len() - 1
        });
    }
    (lanes, lane_of)
}

/// The operations of the same processes directly before and after the named ones, if close in time.
fn neighbours(history: &History, named: &[usize]) -> Vec<usize> {
    let operations = &history.operations;
    let mut found: BTreeMap<u64, usize> = BTreeMap::new();
    for position in named {
        let centre = &operations[*position];
        let soon = |other: usize| {
            operations[other]
                .invoked_ns
                .abs_diff(centre.invoked_ns)
                .le(&NEIGHBOUR_WITHIN_NS)
        };
        let same = |other: &usize| operations[*other].process == centre.process;
        let before = (0..*position)
            .rev()
            .take_while(|other| soon(*other))
            .find(same);
        let after = (*position + 1..operations.len())
            .take_while(|other| soon(*other))
            .find(same);
        for other in [before, after].into_iter().flatten() {
            if !named.contains(&other) {
                let distance = operations[other].invoked_ns.abs_diff(centre.invoked_ns);
                // Ties are rare; the last one found wins.
                found.insert(distance, other);
            }
        }
    }
    let chosen: BTreeSet<usize> = found.into_values().take(NEIGHBOUR_LIMIT).insert_all();
    chosen.into_iter().collect()
}
