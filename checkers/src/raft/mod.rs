//! `raft-rules`: the nodes' raft folders obey raft's safety properties (Ongaro 2014, figure 3.2).
//!
//! A wrong log stays hidden from clients until its node restarts or leads, and a snapshot can cover it before that.
//! So a run reads the folders again and again into [`FILE`], which this checker gets as a log whose node has that name.
//!
//! - No two folders are read at one instant. Each rule holds however the reads interleave with raft's writes.
//! - A violation that may follow from an earlier one on the same node is a note, not a witness.
//! - What a fault or an operator did to a folder is excused, with a note.

mod commits;
mod elections;
mod epoch;
mod excuses;
mod logs;
mod planted;
mod record;
mod situations;
#[cfg(test)]
mod tests;
mod violation;

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    facts::UnknownCause,
    history::Operation,
    meta::record::{Measurements, keys},
    operation::OperationKinds,
    verdict::{Budget, CheckInput, CheckResult, Checker, Severity, Verdict, WITNESS_LIMIT},
    view::{Member, Source, View},
};
use serde::Deserialize;
use serde_json::Value;

use self::{
    epoch::Epoch,
    excuses::FolderChange,
    violation::{RaftRule, Violation},
};
pub use self::{
    record::{Flaw, FolderState, RaftLine},
    situations::SITUATIONS,
};
use crate::{
    descriptor::{CheckerInfo, parse_options},
    verify::{self, Verifier},
    words,
};

pub const NAME: &str = "raft-rules";
pub const FILE: &str = "raft.jsonl";
/// The key under which a run's record stores [`Measurements::is_raft_observed`].
pub const OBSERVED: &str = keys::RAFT_OBSERVED;
/// The label of the views in which a node answers with its own configuration and leader.
pub const ANSWER: &str = "socket";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    verifier: Verifier::Each(verify::raft::verify),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "the logs, terms and votes in dqlite's files obey raft's rules",
        |_, options| Ok(Box::new(parse_options::<RaftRules>(options)?)),
    )
};

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct RaftRules {}

/// States and answers in the order in which their reads ended. A torn last line is left out.
pub(crate) fn decode(input: &CheckInput<'_>) -> Result<(Vec<FolderState>, Vec<View>), String> {
    let (mut states, mut answers) = (Vec::new(), Vec::new());
    let files = input.logs.iter().filter(|log| log.node == FILE);
    let lines = files.flat_map(|file| file.bytes.split_inclusive(|byte| *byte == b'\n'));
    for (number, line) in (1..).zip(lines.filter(|line| line.ends_with(b"\n"))) {
        match serde_json::from_slice(line)
            .map_err(|error| format!("line {number} of {FILE} is malformed: {error}"))?
        {
            RaftLine::Folder(state) => states.push(state),
            RaftLine::Answer(view) => answers.push(view),
        }
    }
    Ok((states, answers))
}

/// Whether, at this time, `nodes` could elect a leader only with the vote of a node whose log lacks its own promotion.
/// Such a node refuses to vote.
pub(crate) fn needs_vote_of_unaware_node(
    input: &CheckInput<'_>,
    nodes: &[&str],
    at_ns: u64,
) -> bool {
    let all = decode(input).unwrap_or_default().0;
    let latest = |node: &&str| {
        all.iter()
            .rfind(|state| state.node == *node && state.end_ns <= at_ns && state.has_whole_log())
    };
    let states = Vec::from_iter(nodes.iter().filter_map(latest));
    let epoch = Epoch::new(input, &[], &[], &[]);
    let is_node = |member: &Member, state: &FolderState| epoch.node_of(member) == Some(&state.node);
    let is_aware =
        |state: &FolderState| epoch::voters(state.members()).any(|voter| is_node(voter, state));
    let recency = |state: &FolderState| (state.last_term(), state.last_index());
    let can_elect = |is_willing: &dyn Fn(&FolderState) -> bool| {
        let mut candidates = states.iter().filter(|state| is_aware(state));
        candidates.any(|candidate| {
            epoch::is_majority(candidate.members(), &|voter| {
                states.iter().any(|state| {
                    is_node(voter, state)
                        && recency(state) <= recency(candidate)
                        && is_willing(state)
                })
            })
        })
    };
    can_elect(&|_| true) && !can_elect(&is_aware)
}

impl Checker for RaftRules {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, budget: &dyn Budget) -> CheckResult {
        if !Measurements::of(input.meta).is_raft_observed {
            return CheckResult::new(
                NAME,
                Verdict::NotApplicable,
                "the run did not read raft's files",
            );
        }
        judge(input, budget).unwrap_or_else(|why| CheckResult::new(NAME, Verdict::Unknown, why))
    }
}

fn judge(input: &CheckInput<'_>, budget: &dyn Budget) -> Result<CheckResult, String> {
    let (states, answers) = decode(input)?;
    let is_answer =
        |view: &&View| view.source == Source::Raft && view.label.as_deref() == Some(ANSWER);
    let answers = Vec::from_iter(answers.iter().chain(input.views).filter(is_answer));
    let excuses = excuses::all(input, &states);
    let is_judged = |state: &&FolderState| {
        state.unread.is_none() && !excuses.iter().any(|one| one.hides(state))
    };
    let judged = Vec::from_iter(states.iter().filter(is_judged));
    let is_one_epoch = |old: &&FolderState, new: &&FolderState| {
        let mut recoveries = excuses
            .iter()
            .filter(|one| one.change == FolderChange::Recovered);
        !recoveries.any(|one| one.covers(&old.node, old.end_ns, new.end_ns))
    };
    // Only a write that changes a page of the database needs an entry in the log.
    let (operations, kinds) = (
        input.history.operations.iter(),
        OperationKinds::of(input.meta),
    );
    let writes = Vec::from_iter(operations.filter(|write| kinds.certainly_changes_data(write)));
    let summary = format!(
        "{} of the nodes' folders obey raft's rules",
        words::plural(judged.len(), "read", "reads")
    );
    let mut result = CheckResult::new(NAME, Verdict::Valid, summary);
    result.looked_at = judged.len() as u64;
    let (mut reached, mut excerpts) = ([0; SITUATIONS.len()], Vec::new());
    for states in judged.chunk_by(is_one_epoch) {
        budget.spend(0).map_err(|limit| limit.to_string())?;
        let epoch = Epoch::new(input, &excuses, &answers, states);
        report(
            &epoch,
            violations(&epoch, &writes, &mut reached),
            &mut result,
            &mut excerpts,
        );
    }
    for ((figure, _), count) in SITUATIONS.into_iter().zip(reached) {
        result.figures.insert(figure.to_owned(), count.into());
    }
    if !result.witnesses.is_empty() {
        let found = result
            .witnesses
            .iter()
            .map(|one| format!("{} on {}", one.kind, one.nodes[0]));
        (result.verdict, result.summary) = (Verdict::Invalid, words::list(found));
        result
            .figures
            .insert("raft_logs".to_owned(), excerpts.into());
    }
    let excused = excuses.iter().filter_map(excuses::Excuse::describe);
    result
        .notes
        .extend(excused.map(|text| words::note("excused", Severity::Info, text)));
    for node in input.meta.nodes.iter().map(|node| &node.name) {
        let last = states.iter().rfind(|state| state.node == *node);
        if let Some(why) = last.map_or(Some("no read is recorded"), |state| state.unread.as_deref())
        {
            let text = format!(
                "the raft folder of {node} was not read at the end: {}",
                words::excerpt(why.as_bytes())
            );
            words::left_out(&mut result, "not-read", text);
            result.set_cause(UnknownCause::NodeUnread);
        }
    }
    Ok(words::finish(result))
}

fn violations<'a>(
    epoch: &Epoch<'a>,
    writes: &[&'a Operation],
    reached: &mut [usize],
) -> Vec<Violation<'a>> {
    let (commits, elections) = (commits::known(epoch), elections::known(epoch));
    for (sum, count) in reached
        .iter_mut()
        .zip(situations::count(epoch, writes, &commits, &elections))
    {
        *sum += count;
    }
    let mut found = logs::shifted_terms(epoch);
    found.extend(logs::mismatches(epoch));
    for (node, states) in &epoch.states {
        found.extend(logs::malformed(epoch, states));
        found.extend(logs::unlogged_configuration(epoch, node));
    }
    found.extend(epoch.steps().filter_map(logs::forgotten));
    found.extend(commits::lost(epoch, &commits, &elections));
    found.extend(
        writes
            .iter()
            .filter_map(|write| commits::by_minority(epoch, write)),
    );
    found.extend(
        elections
            .iter()
            .filter_map(|one| elections::by_minority(epoch, &commits, one)),
    );
    found
}

/// Makes a witness of the first violation of each sort that has no earlier cause.
fn report<'a>(
    epoch: &Epoch<'a>,
    found: Vec<Violation<'a>>,
    result: &mut CheckResult,
    excerpts: &mut Vec<Value>,
) {
    let mut in_order = BTreeMap::new();
    for violation in found {
        in_order
            .entry((violation.since_ns, violation.rule))
            .or_insert(violation.with_io_errors(epoch));
    }
    let (mut blamed, mut reported) = (Vec::new(), BTreeSet::new());
    for violation in in_order.values() {
        let (rule, detail) = (violation.rule, violation.details.join(" "));
        let follows = rule >= RaftRule::Commit
            && [violation.state, violation.other]
                .iter()
                .any(|state| blamed.contains(&&*state.node));
        if !follows {
            blamed.extend(&violation.blamed);
        }
        if reported.contains(&(rule, detail.clone(), false))
            || !reported.insert((rule, detail.clone(), follows))
        {
            continue;
        }
        if follows || result.witnesses.len() == WITNESS_LIMIT {
            let text = format!("Later: {}", violation.story);
            result
                .notes
                .push(words::note(rule.words().0, Severity::Info, text));
        } else {
            let (witness, facts) = violation.witness(epoch);
            result.add_witness(witness, facts);
            excerpts.push(violation.excerpt(epoch).into());
        }
    }
}
