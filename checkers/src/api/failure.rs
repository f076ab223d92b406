//! Words a failure: its witness, its signature, and the answers side by side.

use harness_core::verdict::Witness;
use serde::{Deserialize, Serialize};

use super::{
    call::{Answer, Origin, Query},
    calls::EndedCall,
    fields::stable_name,
    oracle::{Anomaly, Breach, OUTCOME},
    table::Table,
};
use crate::words;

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
        let expected = if is_between_members { &[] } else { earlier };
        let table = Table {
            found: answers_of(read, breach.query, &members),
            expected: expected
                .iter()
                .map(|call| answers_of(call, breach.query, &members))
                .collect(),
        };
        let is_in_items = table.differs_only_in_items(breach);
        let rows = if is_in_items {
            table.rows_of_items(&breach.fields)
        } else {
            table.rows_of_fields(&breach.fields)
        };
        let mut subject = match cause {
            Some(write) if !is_between_members => write.routes(),
            _ => query.request.label(),
        };
        // The fields that a race leaves wrong differ from one time to the next.
        let names = breach.fields.iter().map(|field| stable_name(field));
        let count = if is_in_items { breach.fields.len() } else { 1 };
        let place = names.take(count).collect::<Vec<_>>().join(" with ");
        if place != OUTCOME && breach.anomaly != Anomaly::NoOrder {
            subject += &format!(", in {place}");
        }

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

fn answers_of<'a>(
    read: &'a EndedCall<'_>,
    query: usize,
    members: &[&str],
) -> Vec<Option<&'a Answer>> {
    let answer = |member: &&str| read.reading.answer(query, member);
    members.iter().map(answer).collect()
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
