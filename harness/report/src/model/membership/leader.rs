//! Leader and term over time, from the nodes' views of raft.
//!
//! At each time, the highest reported term counts, with the leaders named for it. If a view has only term or
//! leader, the other comes from that node's previous view. A recovery can use a term again, so what the
//! nodes reported before it is forgotten.

use std::collections::BTreeMap;

use harness_core::{
    history::Operation,
    membership::observations::Observations,
    operation::{ClusterChange, OperationKinds},
};

use super::{
    lanes::ValueInterval,
    roster::{Id, MemberNames},
};
use crate::{model::Model, text};

/// Maximum number of intervals. Later ones are dropped, and the last is extended to the end.
pub const LIMIT: usize = 1_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TermLeaders {
    /// The highest reported term.
    pub term: Option<u64>,
    /// Leaders named in it: none, one, or a contradiction.
    pub leaders: Vec<String>,
}

impl TermLeaders {
    /// `n1 · term 4`.
    pub fn words(&self) -> String {
        let who = match self.leaders.as_slice() {
            [] => "no leader".to_owned(),
            [one] => one.clone(),
            several => format!("{} at once", several.join(" and ")),
        };
        match self.term {
            Some(term) => format!("{who} · term {term}"),
            None => who,
        }
    }
}

/// From the views if they name leaders, else as the run asked for them during its load.
pub(crate) fn of_run(model: &Model) -> Vec<ValueInterval<TermLeaders>> {
    if let Some(views) = model
        .membership
        .as_ref()
        .filter(|views| !views.leaders.is_empty())
    {
        return views.leaders.clone();
    }
    let load = model.axis.phases.iter().find(|phase| phase.name == "load");
    let end_ns = load
        .and_then(|load| load.end_ns)
        .map_or(model.axis.end_ns, i64::unsigned_abs);
    let changes = model.rest.record().observed.leaders;
    let ends_ns = changes.iter().skip(1).map(|(at_ns, _)| *at_ns);
    let intervals = changes.iter().zip(ends_ns.chain([end_ns])).take(LIMIT);
    Vec::from_iter(intervals.map(|((from_ns, leader), to_ns)| ValueInterval {
        from_ns: *from_ns,
        to_ns: to_ns.max(*from_ns),
        value: TermLeaders {
            term: None,
            leaders: leader.iter().map(|name| text::clip(name, 60)).collect(),
        },
        detail: None,
    }))
}

pub(super) fn leaders_over_time(
    observations: &Observations<'_>,
    roster: &MemberNames,
    operations: &[Operation],
    kinds: &OperationKinds,
    until_ns: u64,
) -> Vec<ValueInterval<TermLeaders>> {
    let mut stretches: Vec<ValueInterval<TermLeaders>> = Vec::new();
    let mut reported: BTreeMap<Id, (Option<u64>, Option<u64>)> = BTreeMap::new();
    let mut recoveries_ns: Vec<u64> = operations
        .iter()
        .filter(|it| kinds.changes(&it.f, ClusterChange::DropsOthers))
        .flat_map(|it| [Some(it.invoked_ns), it.completed_ns])
        .flatten()
        .collect();
    for lead in observations
        .leads
        .iter()
        .filter(|lead| lead.at_ns < until_ns)
    {
        if recoveries_ns.iter().any(|at_ns| *at_ns <= lead.at_ns) {
            recoveries_ns.retain(|at_ns| *at_ns > lead.at_ns);
            reported.clear();
        }
        let entry = reported.entry(lead.node).or_default();
        if lead.term.is_some() && lead.term != entry.0 {
            // A new term invalidates the previous leader, but the first one that is read is not new.
            *entry = (lead.term, entry.1.filter(|_| entry.0.is_none()));
        }
        entry.1 = lead.leader.or(entry.1);
        let term = reported.values().filter_map(|(term, _)| *term).max();
        let mut leaders: Vec<String> = reported
            .values()
            .filter(|(of, _)| of.is_none() || *of == term)
            .filter_map(|(_, leader)| leader.filter(|leader| *leader != 0))
            .map(|leader| match observations.raft_ids.get(&leader) {
                Some(id) => roster.members[*id].name.clone(),
                None => format!("raft id {leader}"),
            })
            .collect();
        leaders.sort_unstable();
        leaders.dedup();
        let what = TermLeaders { term, leaders };
        if stretches.last().is_some_and(|last| last.value == what) || stretches.len() >= LIMIT {
            continue;
        }
        if let Some(last) = stretches.last_mut() {
            last.to_ns = lead.at_ns;
        }
        stretches.push(ValueInterval {
            from_ns: lead.at_ns,
            to_ns: lead.at_ns,
            value: what,
            detail: None,
        });
    }
    if let Some(last) = stretches.last_mut() {
        last.to_ns = until_ns;
    }
    stretches
}
