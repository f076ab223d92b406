//! Words a failure: its witness, its signature, and the answers side by side.

use harness_core::verdict::Witness;
use serde::{Deserialize, Serialize};

use super::{
    call::{Answer, Origin, Query},
    calls::EndedCall,
    fields::{Fields, stable_name},
    oracle::{Anomaly, Breach, OUTCOME},
};
use crate::words;

const SHOWN_FIELDS: usize = 5;
const CELL_CHARS: usize = 160;

pub(super) struct Failure {
    pub witness: Witness,
    /// Ids of signatures are hashes of these words: never change them.
    pub detail: String,
    pub shown: ShownFailure,
}

/// What the report and the file of a failure need besides its witness.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShownFailure {
    pub origin: Origin,
    /// A sentence for each operation of the witness, by its index.
    pub steps: Vec<(u64, String)>,
    pub members: Vec<String>,
    /// A field, with a cell for each member.
    pub rows: Vec<(String, Vec<String>)>,
}

impl Failure {
    /// The failure is in how these calls have ended.
    pub fn of_outcomes(anomaly: Anomaly, route: &str, calls: &[&EndedCall<'_>]) -> Self {
        let (mut members, mut cells, mut sentences) = (Vec::new(), Vec::new(), Vec::new());
        for (request, asked, answer) in calls.iter().flat_map(|call| call.exchanges()) {
            members.push(asked.join(" "));
            cells.push(answer.to_string());
            sentences.push(format!(
                "{} through {}: {answer}.",
                request.label(),
                asked.join(", ")
            ));
        }
        let shown = ShownFailure {
            origin: calls[0].call.origin.clone(),
            steps: calls.iter().map(|call| step(call)).collect(),
            members,
            rows: vec![(OUTCOME.to_owned(), cells)],
        };
        Self::new(anomaly, route, sentences.join(" "), calls, shown)
    }

    pub fn of_breach(
        breach: &Breach,
        query: &Query,
        read: &EndedCall<'_>,
        cause: Option<&EndedCall<'_>>,
        earlier: &[&EndedCall<'_>],
    ) -> Self {
        let is_between_members = breach.anomaly == Anomaly::AnswersDiffer;
        let members = read.reading.members();
        let mut rows = Vec::new();
        for field in breach.fields.iter().take(SHOWN_FIELDS) {
            let cells = |call: &EndedCall<'_>| {
                Vec::from_iter(
                    members
                        .iter()
                        .map(|member| cell(call.reading.answer(breach.query, member), field)),
                )
            };
            rows.push((field.clone(), cells(read)));
            for call in earlier.iter().filter(|_| !is_between_members) {
                rows.push((format!("{field}, expected"), cells(call)));
            }
            rows.dedup();
        }
        let mut subject = match cause {
            Some(write) if !is_between_members => write.routes(),
            _ => query.request.label(),
        };
        // The fields that a race leaves wrong differ from one time to the next.
        let field = breach
            .fields
            .first()
            .filter(|it| *it != OUTCOME && breach.anomaly != Anomaly::NoOrder);
        subject.extend(field.map(|field| format!(", in {}", stable_name(field))));

        let after = cause.iter().flat_map(|call| call.exchanges());
        let after = after.map(|(request, via, answer)| {
            format!("{} through {}: {answer}. ", request.label(), via.join(", "))
        });
        let of_rows = rows
            .iter()
            .take(2)
            .map(|(field, cells)| summary(field, &members, cells));
        let story = format!(
            "{}{} answers with {}.",
            String::from_iter(after),
            query.request,
            Vec::from_iter(of_rows).join("; ")
        );
        let calls = Vec::from_iter(cause.into_iter().chain([read]));
        let shown = ShownFailure {
            origin: calls[0].call.origin.clone(),
            steps: calls.iter().map(|call| step(call)).collect(),
            members: members.into_iter().map(str::to_owned).collect(),
            rows,
        };
        Self::new(breach.anomaly, &subject, story, &calls, shown)
    }

    fn new(
        anomaly: Anomaly,
        subject: &str,
        story: String,
        calls: &[&EndedCall<'_>],
        shown: ShownFailure,
    ) -> Self {
        let (kind, title) = anomaly.words();
        let operations = Vec::from_iter(calls.iter().map(|call| call.operation));
        let mut witness = words::blame_last(kind, title, story, &operations);
        let exchanges = calls.iter().flat_map(|call| call.exchanges());
        witness.nodes = exchanges
            .flat_map(|(_, members, _)| members)
            .cloned()
            .collect();
        witness.nodes.sort_unstable();
        witness.nodes.dedup();
        Self {
            witness,
            detail: format!("{kind}: {subject}"),
            shown,
        }
    }
}

fn step(ended: &EndedCall<'_>) -> (u64, String) {
    let writes = ended.call.action.writes().iter().zip(&ended.answers);
    let sentences = Vec::from_iter(
        writes.map(|(write, answer)| format!("{} gets {}: {answer}.", write.via, write.request)),
    );
    let text = match sentences.is_empty() {
        true => "The harness reads through each member.".to_owned(),
        false => sentences.join(" Meanwhile "),
    };
    (ended.operation.index, text)
}

fn cell(answer: Option<&Answer>, field: &str) -> String {
    let text = match answer {
        Some(Answer::Success(content)) if field != OUTCOME => {
            Fields::of(content).values(field).join(", ")
        }
        Some(other) => other.to_string(),
        None => "not asked".to_owned(),
    };
    match text.is_empty() {
        true => "(none)".to_owned(),
        false => words::cut(&text, CELL_CHARS),
    }
}

/// A row in a few words: the first member's value, and the first that differs from it.
fn summary(field: &str, members: &[&str], cells: &[String]) -> String {
    let first = cells.first().cloned().unwrap_or_default();
    match cells.iter().position(|cell| *cell != first) {
        None => format!("{field}: {first}"),
        Some(at) => format!(
            "{field}: {first} on {}, but {} on {}",
            members[0], cells[at], members[at]
        ),
    }
}
