//! A lane as text, for screen readers and print.

use super::lanes::{MemberLane, ValueInterval};
use crate::{number, text};

/// Describes a lane, with at most `limit` items per list.
pub fn of(lane: &MemberLane, limit: usize) -> String {
    let mut words = format!("{}.", lane.name);
    for stripe in &lane.stripes {
        words.push_str(&format!(
            " {}: {}.",
            text::capital(stripe.source.as_str()),
            describe_intervals(&stripe.stretches, limit, |held| held.words())
        ));
    }
    if !lane.roles.is_empty() {
        let roles = describe_intervals(&lane.roles, limit, |role| role.words());
        words.push_str(&format!(" Role: {roles}."));
    }
    for (from_ns, to_ns) in lane.stopped.iter().take(limit) {
        words.push_str(&format!(
            " Its node was stopped from {} to {}.",
            number::instant(*from_ns),
            number::instant(*to_ns)
        ));
    }
    for (_, change) in lane.changes.iter().take(limit) {
        words.push_str(&format!(" Operation {}: {}.", change.index, change.words()));
    }
    if lane.changes.len() > limit {
        let more = number::counted((lane.changes.len() - limit) as u64, "more operation");
        words.push_str(&format!(" {more}."));
    }
    words
}

fn describe_intervals<T: Copy>(
    stretches: &[ValueInterval<T>],
    limit: usize,
    word: impl Fn(T) -> &'static str,
) -> String {
    let mut parts: Vec<String> = stretches
        .iter()
        .take(limit)
        .map(|stretch| {
            let who = stretch.detail.as_ref();
            let who = who.map_or_else(String::new, |who| format!(" ({who})"));
            format!(
                "{}{who} from {}",
                word(stretch.value),
                number::instant(stretch.from_ns)
            )
        })
        .collect();
    if parts.is_empty() {
        parts.push("never read".to_owned());
    }
    if stretches.len() > limit {
        let more = number::counted((stretches.len() - limit) as u64, "more change");
        parts.push(more);
    }
    parts.join("; ")
}
