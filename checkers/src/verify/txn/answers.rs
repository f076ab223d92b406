//! What an `ok` transaction is known to have done, given its request and its reply.

use std::collections::HashSet;

use serde_json::Value;

use super::facts::FactStep;

fn answers(asked: &FactStep, done: &FactStep) -> bool {
    (asked.write, &asked.key) == (done.write, &done.key)
        && (!asked.write || asked.value.is_null() || asked.value == done.value)
}

/// Whether the reply answers some of the request's steps, in their order.
fn answers_some(request: &[FactStep], reply: &[FactStep]) -> bool {
    let mut rest = request.iter();
    let mut reply = reply.iter();
    reply.all(|done| rest.any(|asked| answers(asked, done)))
}

/// The certain steps. Adds the keys on which the transaction's writes are not certain to `disputed`.
pub(super) fn known(
    request: &[FactStep],
    reply: Vec<FactStep>,
    disputed: &mut HashSet<Value>,
) -> Vec<FactStep> {
    if !answers_some(request, &reply) {
        for key in request.iter().chain(&reply).map(|step| &step.key) {
            let [asked, done] = [request, &reply].map(|steps| {
                let writes = steps.iter().filter(|step| step.write && step.key == *key);
                writes.cloned().collect::<Vec<_>>()
            });
            if asked.len() != done.len() || !answers_some(&asked, &done) {
                disputed.insert(key.clone());
            }
        }
        return reply;
    }
    if request.len() == reply.len() {
        return reply;
    }
    let mut steps: Vec<Option<&FactStep>> = request
        .iter()
        .map(|asked| asked.write.then_some(asked))
        .collect();
    for (number, done) in reply.iter().enumerate() {
        let fits = |at: &usize| {
            answers(&request[*at], done)
                && answers_some(&request[..*at], &reply[..number])
                && answers_some(&request[at + 1..], &reply[number + 1..])
        };
        let positions: Vec<usize> = (0..request.len()).filter(fits).collect();
        let own_writes_before = |at: usize| {
            let before = request[..at].iter();
            before
                .filter(|step| step.write && step.key == done.key)
                .count()
        };
        if let Some((first, last)) = positions.first().zip(positions.last())
            && (done.write || own_writes_before(*first) == own_writes_before(*last))
        {
            steps[*first] = Some(done);
        }
    }
    let steps = steps.into_iter().flatten();
    let blanks = steps
        .clone()
        .filter(|step| step.write && step.value.is_null());
    disputed.extend(blanks.map(|step| step.key.clone()));
    steps.cloned().collect()
}
