//! Judges the assertion of a check that has failed.
//!
//! The check's author has chosen its state and its faults, so those excuse nothing. Only what no step has asked for does:
//! a daemon that exits, which the checker `crashes` reports, and a starved machine.

use harness_core::{
    meta::record::{Measurements, requests::FAILED},
    verdict::Witness,
};

use super::{Breach, RunFacts, Tally, changes::starvation, conditions::Hindrance};

pub(super) fn judge(run: &RunFacts<'_>, tally: &mut Tally) {
    let Some(failed) = Measurements::of(run.input.meta).step_facts.failed_assertion else {
        return;
    };
    let (start_ns, end_ns) = (failed.start_ns, failed.end_ns);
    let mut hindrances = run.conditions.hindrances(start_ns, end_ns, None);
    if hindrances.any(|hindrance| hindrance == Hindrance::Exit) {
        return tally.leave_out(Hindrance::Exit);
    }
    let on_node = failed.node.as_ref().map(|node| format!(" on {node}"));
    let story = format!(
        "{}: {}{}. Expected: {}. Actual: {}.",
        failed.place,
        failed.request,
        on_node.unwrap_or_default(),
        failed.expected,
        failed.actual
    );
    let node = failed.node.as_deref().unwrap_or_default();
    if let Some(waited) = starvation(run, node, (start_ns, end_ns), |_| false) {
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
            nodes: Vec::from_iter(failed.node),
            start_ns,
            end_ns,
            ..Witness::default()
        },
        request: failed.check,
    });
}
