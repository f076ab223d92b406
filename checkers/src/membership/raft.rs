//! Raft's safety properties, for readings with a log position: `one-leader-per-term`, `single-change`,
//! `config-prefix` (Ongaro 2014, figure 3.2 and section 4.1).
//!
//! The CLUSTER request returns neither index nor term; the data folder has both. An uncommitted configuration
//! may be overwritten by one from another term. Two configurations at one index therefore conflict only if
//! both are known to be committed or their entries have the same term.
//!
//! The products' commands for recovery write a whole configuration into the log. An entry that changes several
//! members is therefore unknown if it first appears after a `shell` step. Readings after a `recover` or `readdress` are not judged.

use std::collections::BTreeMap;

use harness_core::{
    verdict::Severity,
    view::{Member, RaftPosition, Role, Source},
};

use super::{
    analysis::{MatchedView, MembershipAnalysis},
    judgement::{InvariantFinding, InvariantJudgement, join_names},
    standing::MemberStatus,
};
use crate::words::{self, TimeFormatter};

/// Successful raft readings that have a position.
fn positioned<'b, 'a>(
    analysis: &'b MembershipAnalysis<'a>,
) -> impl Iterator<Item = (&'b MatchedView<'a>, RaftPosition)> + 'b {
    analysis
        .readings
        .iter()
        .filter(|reading| reading.view.source == Source::Raft && reading.members.is_some())
        .filter_map(|reading| Some((reading, reading.view.raft?)))
}

/// A configuration for comparing: id, host and role of each.
type ComparedConfiguration = BTreeMap<(Option<u64>, Option<String>), Option<Role>>;

fn configuration(reading: &MatchedView<'_>) -> ComparedConfiguration {
    let members = reading.members.iter().flatten();
    members
        .map(|(_, member)| ((member.raft_id, member.address.clone()), member.role))
        .collect()
}

fn describe_configuration(reading: &MatchedView<'_>) -> String {
    let one = |member: &Member| {
        let who = member
            .address
            .clone()
            .or_else(|| member.raft_id.map(|id| id.to_string()))
            .unwrap_or_default();
        let role = member.role.map_or("", Role::as_str);
        format!("{} {role}", words::cut(&who, 40))
            .trim_end()
            .to_owned()
    };
    let members: Vec<String> = reading
        .members
        .iter()
        .flatten()
        .map(|(_, member)| one(member))
        .collect();
    format!("({})", members.join(", "))
}

fn pair_finding(
    kind: &'static str,
    short: String,
    title: &str,
    story: String,
    (one, other): (&MatchedView<'_>, &MatchedView<'_>),
) -> InvariantFinding {
    InvariantFinding::new(kind, short, title.to_owned(), story)
        .between(
            one.view.start_ns.min(other.view.start_ns),
            one.view.end_ns.max(other.view.end_ns),
        )
        .on([one.view.node.to_string(), other.view.node.to_string()])
}

pub(super) fn one_leader_per_term(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let known: Vec<(&MatchedView<'_>, u64, u64)> = positioned(analysis)
        .filter_map(|(reading, at)| {
            let leader = at.leader.filter(|leader| *leader != 0)?;
            Some((reading, at.term?, leader))
        })
        .collect();
    if known.is_empty() {
        let mut judgement =
            InvariantJudgement::not_applicable("no reading gives a term together with its leader");
        judgement.notes.extend(two_at_once(analysis));
        return judgement;
    }
    let mut judgement = InvariantJudgement {
        looked_at: known.len(),
        valid: format!(
            "one leader per term in {}",
            words::plural(known.len(), "reading", "readings")
        ),
        ..InvariantJudgement::default()
    };
    let mut leaders: BTreeMap<u64, (&MatchedView<'_>, u64)> = BTreeMap::new();
    for (reading, term, leader) in &known {
        let (first, known_leader) = leaders.entry(*term).or_insert((reading, *leader));
        if known_leader != leader && !analysis.is_rewritten_by(reading.view.end_ns) {
            let clock = TimeFormatter::spanning([first.view.end_ns, reading.view.end_ns]);
            let story = format!(
                "In term {term}, {} reported at {} that raft id {known_leader} leads, and {} at {} that raft id {leader} does.",
                first.view.node,
                clock.at(first.view.end_ns),
                reading.view.node,
                clock.at(reading.view.end_ns)
            );
            judgement.add(pair_finding(
                "two-leaders",
                format!("raft ids {known_leader} and {leader} both lead term {term}"),
                "A term has two leaders.",
                story,
                (first, reading),
            ));
        }
    }
    let silent: Vec<String> = analysis
        .roster
        .ids()
        .filter(|id| analysis.status_at(*id, analysis.horizon_ns).status == MemberStatus::In)
        .map(|id| analysis.name(id).to_owned())
        .filter(|name| {
            // A node that reports its term and no leader is not that term's leader. A reading from the data
            // folder (it has an index) does not show this.
            !positioned(analysis).any(|(reading, at)| {
                *reading.view.node == **name
                    && at.term.is_some()
                    && (at.leader.is_some() || at.index.is_none())
            })
        })
        .filter(|name| !has_no_log(analysis, name))
        .collect();
    if !silent.is_empty() {
        judgement.gaps.push((
            "no-term",
            format!("the term of {} was not read", join_names(&silent)),
        ));
    }
    judgement
}

/// Whether the node's raft was empty when it was last read. So is that of a spare, which has no term and cannot lead.
fn has_no_log(analysis: &MembershipAnalysis<'_>, node: &str) -> bool {
    let last = analysis.by_copy.iter().filter_map(|copy| copy.last());
    last.map(|at| &analysis.readings[*at]).any(|reading| {
        let view = reading.view;
        (view.source, &*view.node, view.raft) == (Source::Raft, node, None)
            && reading.members.as_ref().is_some_and(Vec::is_empty)
    })
}

/// Warns if two nodes name different leaders at once. Without terms this is not proof of a violation.
fn two_at_once(analysis: &MembershipAnalysis<'_>) -> Option<harness_core::verdict::Note> {
    let leading: Vec<(&MatchedView<'_>, u64)> = positioned(analysis)
        .filter_map(|(reading, at)| Some((reading, at.leader.filter(|leader| *leader != 0)?)))
        .collect();
    // Readings are sorted by start, so comparing neighbours finds the long overlaps.
    let (one, other) = leading
        .windows(2)
        .map(|pair| (pair[0], pair[1]))
        .find(|(one, other)| one.1 != other.1 && other.0.view.start_ns <= one.0.view.end_ns)?;
    Some(words::note(
        "two-leaders-without-terms",
        Severity::Warning,
        format!(
            "{} named raft id {} as the leader while {} named {}; their terms are unknown, so this may be legitimate",
            one.0.view.node, one.1, other.0.view.node, other.1
        ),
    ))
}

/// The last of the entries of one index that was read no later than `reading`, or else the first.
fn held_during<'b, 'a>(
    entries: &[&'b MatchedView<'a>],
    reading: &MatchedView<'_>,
) -> Option<&'b MatchedView<'a>> {
    let mut earlier = entries.iter();
    let held = earlier.rfind(|entry| entry.view.start_ns <= reading.view.start_ns);
    held.or(entries.first()).copied()
}

pub(super) fn single_change(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    // Compare within one node: logs of different nodes may differ at uncommitted indices.
    // A new leader may overwrite such an index, so each has the first reading of every entry that it has held.
    let mut by_node: BTreeMap<(&str, u64), Vec<&MatchedView<'_>>> = BTreeMap::new();
    let entry_term = |reading: &MatchedView<'_>| reading.view.raft.and_then(|at| at.entry_term);
    for (reading, at) in positioned(analysis) {
        if let Some(index) = at.index {
            let entries = by_node.entry((&reading.view.node, index)).or_default();
            if entries
                .last()
                .is_none_or(|last| entry_term(last) != at.entry_term)
            {
                entries.push(reading);
            }
        }
    }
    let all = by_node
        .iter()
        .flat_map(|(place, entries)| entries.iter().map(move |reading| (place, reading)));
    let mut judgement = InvariantJudgement::default();
    for ((node, index), reading) in all {
        let previous = reading.view.raft.and_then(|at| at.previous_index);
        let earlier = previous.and_then(|previous| by_node.get(&(*node, previous)));
        let Some(before) = earlier.and_then(|entries| held_during(entries, reading)) else {
            continue;
        };
        if analysis.is_rewritten_by(reading.view.end_ns) {
            continue;
        }
        judgement.looked_at += 1;
        let (old, new) = (configuration(before), configuration(reading));
        let changed = old
            .iter()
            .filter(|(key, role)| new.get(key) != Some(role))
            .count()
            + new.keys().filter(|key| !old.contains_key(key)).count();
        let mut steps = analysis.shell_steps.iter();
        if changed > 1 && steps.any(|(start_ns, _)| *start_ns <= reading.view.end_ns) {
            let why = format!(
                "{changed} members changed at index {index} of {node} after a shell step, which may have written that configuration"
            );
            judgement.gaps.push(("changed-by-shell", why));
        } else if changed > 1 {
            let previous = previous.unwrap_or_default();
            let story = format!(
                "In the log of {}, {} at index {index} follows {} at index {previous}: {changed} members differ.",
                reading.view.node,
                describe_configuration(reading),
                describe_configuration(before)
            );
            judgement.add(pair_finding(
                "many-changes",
                format!("{changed} members changed at index {index}"),
                "A configuration changed more than one member.",
                story,
                (before, reading),
            ));
        }
    }
    if judgement.looked_at == 0 {
        return InvariantJudgement::not_applicable(
            "no reading gives two successive configurations of a log: data folders were not read",
        );
    }
    judgement.valid = format!(
        "{} in one member each",
        words::plural(
            judgement.looked_at,
            "configuration changed",
            "configurations changed"
        )
    );
    judgement
}

pub(super) fn config_prefix(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let mut by_index: BTreeMap<u64, Vec<(&MatchedView<'_>, RaftPosition)>> = BTreeMap::new();
    let mut judgement = InvariantJudgement::default();
    for (reading, at) in positioned(analysis) {
        let Some(index) = at
            .index
            .filter(|_| !analysis.is_rewritten_by(reading.view.end_ns))
        else {
            continue;
        };
        judgement.looked_at += 1;
        let different = by_index.entry(index).or_default();
        let same = |(known, position): &(&MatchedView<'_>, RaftPosition)| {
            configuration(known) == configuration(reading)
                && (position.entry_term, position.committed) == (at.entry_term, at.committed)
        };
        if different.iter().any(same) {
            continue;
        }
        for (known, position) in different.iter() {
            let committed = position.committed == Some(true) && at.committed == Some(true);
            let one_term = at.entry_term.is_some() && position.entry_term == at.entry_term;
            if (committed || one_term) && configuration(known) != configuration(reading) {
                let story = format!(
                    "At index {index}, {} has {} and {} has {}.",
                    known.view.describe_source(),
                    describe_configuration(known),
                    reading.view.describe_source(),
                    describe_configuration(reading)
                );
                judgement.add(pair_finding(
                    "two-configurations",
                    format!("index {index} holds two configurations"),
                    "One index of raft's log holds two configurations.",
                    story,
                    (known, reading),
                ));
            }
        }
        different.push((reading, at));
    }
    if by_index.is_empty() {
        return InvariantJudgement::not_applicable(
            "no reading of raft gives an index: data folders were not read",
        );
    }
    judgement.valid = format!(
        "one configuration at each of {}",
        words::plural(by_index.len(), "index", "indices")
    );
    judgement
}
