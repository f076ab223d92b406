//! The start time of a member's current state. All invariants and the report use this one value.
//!
//! It is the last time a source changed its entry ([`stripes`](harness_core::membership::stripes)). Caches
//! lag, so they count only if the other sources are correct. If no source changed after the member's last
//! join or remove started, it is the end of that operation, because an effect cannot precede its cause.

use harness_core::{
    history::Outcome,
    membership::{
        standing::{Change, MemberStatus},
        stripes::{Presence, Stripe, Stripes},
    },
    view::Source,
};

use super::{
    analysis::{MembershipAnalysis, SettledState},
    roster::Id,
};

/// When the member entered the state that it has in the settled window.
pub(super) fn since(analysis: &MembershipAnalysis<'_>, settled: &SettledState<'_>, id: Id) -> u64 {
    let at_ns = settled.until_ns;
    let changed_ns = analysis
        .stripes(id)
        .and_then(|stripes| last_changed_ns(stripes, settled.statuses[id].status, at_ns))
        .unwrap_or(settled.since_ns);
    let took_effect = |change: &&Change<'_>| {
        change.operation.outcome != Outcome::Fail && change.operation.invoked_ns <= at_ns
    };
    let last = analysis.changes.of(id).rfind(took_effect);
    match last {
        Some(last) if changed_ns < last.operation.invoked_ns => last.end_ns().min(at_ns),
        _ => changed_ns,
    }
}

fn last_changed_ns(stripes: &Stripes, status: MemberStatus, at_ns: u64) -> Option<u64> {
    let held = |stripe: &Stripe| stripe.at(at_ns).map(|stretch| stretch.value);
    let (caches, others): (Vec<&Stripe>, Vec<&Stripe>) = stripes
        .sources
        .iter()
        .partition(|stripe| stripe.source == Source::Cache);
    let lists = |stripe: &&Stripe| matches!(held(stripe), Some(Presence::Everywhere));
    let lacks = |stripe: &&Stripe| matches!(held(stripe), Some(Presence::Nowhere));
    let right = match status {
        MemberStatus::In => others.iter().all(lists),
        MemberStatus::Out => others.iter().all(lacks),
        MemberStatus::Indeterminate => others.iter().all(lists) || others.iter().all(lacks),
    };
    let counted = others
        .iter()
        .chain(caches.iter().filter(|_| right || others.is_empty()));
    counted.filter_map(|stripe| stripe.since(at_ns)).max()
}
