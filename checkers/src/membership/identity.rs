//! Identities of members: `id-unique` at all times, `identity-agreement` at quiescence.
//!
//! `id-unique`: no two entries of a reading share a raft id, certificate, name or address. Truststores may
//! repeat names and addresses, because they can hold an old certificate next to a new one.
//!
//! `identity-agreement`: across all sources of all live members, names, addresses, certificates and raft ids
//! map one to one, and each name has the address that the lab assigned, unless a procedure or a [`shell`] step changed it.

use std::collections::{BTreeMap, BTreeSet};

use harness_core::{
    operation::ClusterChange,
    view::{Member, Source},
};

use super::{
    analysis::{MatchedView, MembershipAnalysis, SettledState},
    judgement::{InvariantFinding, InvariantJudgement, join_names, nodes_of},
    roster::host,
    shell,
};
use crate::words::{self, TimeFormatter, cut};

/// An attribute that identifies a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attribute {
    Name,
    Address,
    Certificate,
    RaftId,
}

impl Attribute {
    const ALL: [Self; 4] = [Self::Name, Self::Address, Self::Certificate, Self::RaftId];

    fn word(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Address => "address",
            Self::Certificate => "certificate",
            Self::RaftId => "raft id",
        }
    }

    fn of(self, member: &Member) -> Option<String> {
        match self {
            Self::Name => member.name.clone(),
            Self::Address => member
                .address
                .as_deref()
                .map(|address| host(address).to_owned()),
            Self::Certificate => member.fingerprint.clone(),
            Self::RaftId => member.raft_id.map(|id| id.to_string()),
        }
    }

    /// Keeps the port of an address, which distinguishes two members on one host.
    fn with_port(self, member: &Member) -> Option<String> {
        match self {
            Self::Address => member.address.clone(),
            other => other.of(member),
        }
    }
}

pub(super) fn id_unique(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let mut judgement = InvariantJudgement::default();
    for reading in analysis
        .readings
        .iter()
        .filter(|reading| reading.members.is_some())
    {
        judgement.looked_at += 1;
        for attribute in Attribute::ALL {
            let loose = matches!(attribute, Attribute::Name | Attribute::Address);
            if loose && reading.view.source == Source::Truststore {
                continue;
            }
            if let Some(finding) = find_duplicate(analysis, reading, attribute) {
                judgement.add(finding);
            }
        }
    }
    judgement.valid = format!(
        "no duplicate entry in {}",
        words::plural(judgement.looked_at, "reading", "readings")
    );
    if judgement.looked_at == 0 {
        judgement
            .gaps
            .push(("no-views", "no source was read".to_owned()));
    }
    judgement
}

/// `n3 (raft id 7)`: an entry with what distinguishes it from the other one.
fn describe_entry((name, member): (&str, &Member), other: &Member) -> String {
    let own = Attribute::ALL.into_iter().filter_map(|attribute| {
        let value = attribute.with_port(member)?;
        let differs = value != name && attribute.with_port(other).as_ref() != Some(&value);
        differs.then(|| format!("{} {}", attribute.word(), cut(&value, 40)))
    });
    match Vec::from_iter(own).as_slice() {
        [] => name.to_owned(),
        own => format!("{name} ({})", own.join(", ")),
    }
}

fn find_duplicate(
    analysis: &MembershipAnalysis<'_>,
    reading: &MatchedView<'_>,
    attribute: Attribute,
) -> Option<InvariantFinding> {
    let members = reading.members.as_deref()?;
    let mut seen = BTreeMap::new();
    for (id, member) in members {
        let Some(value) = attribute.with_port(member) else {
            continue;
        };
        let entry = (analysis.name(*id), *member);
        if let Some(earlier) = seen.insert(value.clone(), entry) {
            let (other, name) = (
                describe_entry(earlier, entry.1),
                describe_entry(entry, earlier.1),
            );
            let (word, value) = (attribute.word(), cut(&value, 40));
            let clock = TimeFormatter::spanning([reading.view.start_ns, reading.view.end_ns]);
            return Some(
                InvariantFinding::new(
                    "not-unique",
                    format!("{word} {value} twice in {}", reading.view.describe_source()),
                    format!("Two members have the same {word}."),
                    format!(
                        "{} gave {word} {value} to {other} and to {name}, read from {} to {}.",
                        reading.view.describe_source(),
                        clock.at(reading.view.start_ns),
                        clock.at(reading.view.end_ns)
                    ),
                )
                .subject(word)
                .between(reading.view.start_ns, reading.view.end_ns)
                .on([reading.view.node.to_string()]),
            );
        }
    }
    None
}

pub(super) fn identity_agreement(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let judgement = InvariantJudgement::at_quiescence(
        analysis,
        "names, addresses, certificates and raft ids match across sources",
        |settled| mismatches(analysis, settled),
    );
    shell::add_gaps(analysis, judgement, |change| !change.is_join_or_remove())
}

pub(super) fn mismatches(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
) -> Vec<InvariantFinding> {
    let is_changed = |name: &str| {
        let by_procedure = analysis.procedures.iter().any(|it| {
            (it.may_change(ClusterChange::Name) || it.may_change(ClusterChange::Address))
                && it.value.member == name
                && it.operation.invoked_ns <= settled.until_ns
        });
        by_procedure
            || analysis.shell_changes.iter().any(|change| {
                analysis.name(change.member) == name && change.since_ns <= settled.until_ns
            })
    };
    let lab: Vec<Member> = analysis
        .input
        .meta
        .nodes
        .iter()
        .filter(|node| !node.address.is_empty() && !is_changed(&node.name))
        .map(|node| Member {
            name: Some(node.name.clone()),
            address: Some(node.address.clone()),
            ..Member::default()
        })
        .collect();
    let listed_by: Vec<(Option<usize>, &Member)> = settled
        .readings
        .iter()
        .flat_map(|number| {
            let members = analysis.readings[*number].members.iter().flatten();
            members.map(move |(_, member)| (Some(*number), *member))
        })
        .chain(lab.iter().map(|member| (None, member)))
        .collect();
    let mut findings = Vec::new();
    for key in Attribute::ALL {
        for other in Attribute::ALL {
            if key != other {
                findings.extend(mismatch(analysis, settled, &listed_by, key, other));
            }
        }
    }
    findings
}

/// Finds values of `key` that are paired with more than one value of `other`.
fn mismatch(
    analysis: &MembershipAnalysis<'_>,
    settled: &SettledState<'_>,
    listed_by: &[(Option<usize>, &Member)],
    key: Attribute,
    other: Attribute,
) -> Vec<InvariantFinding> {
    let mut pairs: BTreeMap<String, BTreeMap<String, BTreeSet<Option<usize>>>> = BTreeMap::new();
    for (number, member) in listed_by {
        if let (Some(key), Some(other)) = (key.of(member), other.of(member)) {
            let copies = pairs.entry(key).or_default().entry(other).or_default();
            copies.insert(*number);
        }
    }
    let clock = TimeFormatter::spanning([settled.since_ns, settled.until_ns]);
    pairs
        .into_iter()
        .filter(|(_, others)| others.len() > 1)
        .map(|(value, others)| {
            let numbers: Vec<usize> = others.values().flatten().copied().flatten().collect();
            let variants: Vec<String> = others
                .iter()
                .map(|(value, numbers)| {
                    let copies: Vec<String> = numbers
                        .iter()
                        .map(|number| match number {
                            Some(number) => analysis.copy_name(analysis.readings[*number].copy),
                            None => "the lab".to_owned(),
                        })
                        .collect();
                    format!("{} in {}", cut(value, 40), join_names(&copies))
                })
                .collect();
            let member = (key == Attribute::Name).then(|| value.clone());
            let (key, other, value) = (key.word(), other.word(), cut(&value, 40));
            let mut finding = InvariantFinding::new(
                "mixed-identity",
                format!(
                    "{key} {value} has {} for its {other}",
                    words::plural(others.len(), "value", "values")
                ),
                format!("The sources disagree about the {other} of {key} {value}."),
                format!(
                    "The member with {key} {value} has the {other} {}, at {}.",
                    variants.join(", but "),
                    clock.at(settled.until_ns)
                ),
            )
            .between(settled.since_ns, settled.until_ns)
            .on(nodes_of(analysis, &numbers));
            finding.facts.member = member;
            finding.subject(&format!("{other}/{key} {value}"))
        })
        .collect()
}
