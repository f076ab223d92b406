//! Reports a failed assertion of a check as a breach.
//!
//! A check is a scenario that states which answers its requests must get. Its author has chosen the state of the
//! cluster and the faults, so neither excuses a wrong answer. Only two events that no step has asked for excuse it:
//! the exit of a daemon, which the checker `crashes` reports, and a machine that was starved of processor time.

use harness_core::{
    meta::record::{
        Measurements,
        requests::{FAILED, FailedAssertion},
    },
    verdict::Witness,
};

use super::{Breach, RunFacts, Tally, changes::starvation, conditions::SkipReason};

pub(super) fn judge(run: &RunFacts<'_>, tally: &mut Tally) {
    let Some(failed) = Measurements::of(run.input.meta).step_facts.failed_assertion else {
        return;
    };
    let (start_ns, end_ns) = (failed.start_ns, failed.end_ns);
    let mut reasons = run.conditions.skip_reasons(start_ns, end_ns, None);
    if reasons.any(|reason| reason == SkipReason::UnexpectedExit) {
        return tally.skip(SkipReason::UnexpectedExit);
    }
    let story = describe(&failed);
    let node = failed.node.as_deref().unwrap_or_default();
    if let Some(waited) = starvation(run, node, start_ns..=end_ns, |_| false) {
        let text = format!("{story} It was not judged, because {}.", waited.describe());
        return tally.starved.push(text);
    }
    let down = run.conditions.down_members(start_ns);
    tally.changes += 1;
    tally.breaches.push(Breach {
        verb: "fails".to_owned(),
        down: down.first().map(|node| (*node).to_owned()),
        member: failed.node.clone(),
        witness: Witness {
            kind: FAILED.to_owned(),
            title: format!(
                "The check {} got another answer than it demands.",
                failed.check
            ),
            story,
            nodes: failed.node.into_iter().collect(),
            start_ns,
            end_ns,
            ..Witness::default()
        },
        request: failed.check,
    });
}

fn describe(failed: &FailedAssertion) -> String {
    let on_node = failed.node.as_ref().map(|node| format!(" on {node}"));
    format!(
        "{}: {}{}. Expected: {}. Actual: {}.",
        failed.place,
        failed.request,
        on_node.unwrap_or_default(),
        failed.expected,
        failed.actual
    )
}
