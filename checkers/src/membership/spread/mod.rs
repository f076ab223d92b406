//! `voter-spread`: at rest, the voters are spread over the failure domains as the system promises.
//!
//! | the system | must have voters in |
//! | --- | --- |
//! | rebalances | as many domains as it has voters, or in all domains that have a member |
//! | only prefers a free domain when it replaces a voter | as many domains as before it lost that voter, if the others allow it |
//!
//! The second rule is judged only after a single removal or stop in a quiet cluster. After anything else, such a system
//! may rightly keep a poor spread. `Invariant` is released and cannot grow, so this is a checker of its own.

mod planted;

use std::collections::BTreeSet;

use harness_core::{
    history::Outcome,
    internal::{Effect, Effects},
    membership::ChangeKind,
    meta::record::{Measurements, requests::FailureDomains},
    verdict::{Budget, CheckInput, CheckResult, Checker},
    view::{Role, Source},
};

use super::{
    analysis::{MatchedView, MembershipAnalysis, SettledState},
    disturbance::{Disturbance, DisturbanceCause},
    judgement::{InvariantFinding, InvariantJudgement, join_names},
    presence::describe_interval,
    quiet,
    roster::Id,
    standing::MemberStatus,
};
use crate::{
    descriptor::CheckerInfo,
    verify::{self, Verifier},
    words,
};

pub const NAME: &str = "voter-spread";
const NOT_SPREAD: &str = "voters-not-spread";

pub(crate) const CHECKER: CheckerInfo = CheckerInfo {
    verifier: Verifier::Each(verify::spread::witness),
    planted: || vec![planted::family()],
    ..CheckerInfo::new(
        NAME,
        "at rest, the voters are spread over the failure domains",
        |_, _| Ok(Box::new(VoterSpread)),
    )
};

struct VoterSpread;

impl Checker for VoterSpread {
    fn name(&self) -> &str {
        NAME
    }

    fn check(&self, input: &CheckInput<'_>, _budget: &dyn Budget) -> CheckResult {
        judge(&quiet::analyse(input)).result(NAME)
    }
}

fn judge(analysis: &MembershipAnalysis<'_>) -> InvariantJudgement {
    let Some(domains) = &analysis.rules.failure_domains else {
        return InvariantJudgement::not_applicable("the run has no failure domains");
    };
    let mut judged = 0;
    let valid = "the voters are spread over the failure domains";
    let mut judgement = InvariantJudgement::at_quiescence(analysis, valid, |settled| {
        let Some(spread) = Spread::at(analysis, domains, settled) else {
            return Vec::new();
        };
        judged += 1;
        Vec::from_iter(spread.finding(analysis, domains, settled))
    });
    if judged == 0 && judgement.gaps.is_empty() {
        return InvariantJudgement::not_applicable(match domains.rebalances {
            true => "the cluster never rested with all its members running",
            false => "the cluster never rested after it had lost just one voter",
        });
    }
    judgement.looked_at = judged;
    judgement
}

/// Whether the system has no reason to move a vote to another domain. Until then its cluster is not at rest.
pub(super) fn is_final(analysis: &MembershipAnalysis<'_>, state: &SettledState<'_>) -> bool {
    let domains = analysis.rules.failure_domains.as_ref();
    let rebalanced = domains.filter(|domains| domains.rebalances);
    let spread = rebalanced.and_then(|domains| Spread::at(analysis, domains, state));
    spread.is_none_or(|spread| spread.domain_count >= spread.wanted_count)
}

/// The voters of a quiet cluster, and the numbers of domains in which they are and should be.
struct Spread {
    voters: Vec<Id>,
    domain_count: usize,
    wanted_count: usize,
}

impl Spread {
    /// `None` if the system promises nothing for this state.
    fn at(
        analysis: &MembershipAnalysis<'_>,
        domains: &FailureDomains,
        state: &SettledState<'_>,
    ) -> Option<Self> {
        let mut statuses = state.statuses.iter().enumerate();
        let are_all_running = statuses.all(|(id, status)| match status.status {
            MemberStatus::In => state.live.contains(&id),
            MemberStatus::Out => true,
            MemberStatus::Indeterminate => false,
        });
        // A shell step may have given a member another domain.
        if !are_all_running || !analysis.shell_steps.is_empty() {
            return None;
        }
        let count = |members: &[Id]| {
            let each = members
                .iter()
                .map(|id| domains.by_node.get(analysis.name(*id)));
            BTreeSet::from_iter(each).len()
        };
        let readings = state.readings.iter().map(|at| &analysis.readings[*at]);
        let voters = agreed_voters(readings)?;
        let mut candidates = state.live.clone();
        let mut limit = voters.len();
        if !domains.rebalances {
            let (event, lost) = single_loss(analysis, state)?;
            limit = limit.min(count(&voters_before(analysis, event.start_ns)?));
            candidates.retain(|id| analysis.name(*id) != lost);
        }
        Some(Self {
            domain_count: count(&voters),
            wanted_count: limit.min(count(&candidates)),
            voters,
        })
    }

    fn finding(
        &self,
        analysis: &MembershipAnalysis<'_>,
        domains: &FailureDomains,
        state: &SettledState<'_>,
    ) -> Option<InvariantFinding> {
        if self.domain_count >= self.wanted_count {
            return None;
        }
        let with_domain = |id: &Id| {
            let name = analysis.name(*id);
            let domain = domains.by_node.get(name);
            domain.map_or_else(
                || name.to_owned(),
                |domain| format!("{name} (domain {domain})"),
            )
        };
        let others = state.live.iter().filter(|id| !self.voters.contains(id));
        let story = format!(
            "The voters are {}, {}. {} could vote instead.",
            join_names(&Vec::from_iter(self.voters.iter().map(with_domain))),
            describe_interval(state.since_ns, state.until_ns),
            join_names(&Vec::from_iter(others.map(with_domain))),
        );
        let found = words::plural(self.domain_count, "failure domain", "failure domains");
        let short = format!("voters in {found} instead of {}", self.wanted_count);
        let title = "The voters are not spread over the failure domains.".to_owned();
        let finding = InvariantFinding::new(NOT_SPREAD, short, title, story);
        let names = self.voters.iter().map(|id| analysis.name(*id).to_owned());
        Some(finding.between(state.since_ns, state.until_ns).on(names))
    }
}

/// The voters, if these readings of raft name some and agree. `role-agreement` judges those that differ.
fn agreed_voters<'b, 'a: 'b>(
    readings: impl Iterator<Item = &'b MatchedView<'a>>,
) -> Option<Vec<Id>> {
    let of_raft = readings.filter(|reading| reading.view.source == Source::Raft);
    let mut each = of_raft.filter_map(|reading| {
        let members = reading.members.as_ref()?.iter();
        let voters = members.filter(|(_, member)| member.role == Some(Role::Voter));
        Some(Vec::from_iter(voters.map(|(id, _)| *id)))
    });
    let first = each.next().filter(|voters| !voters.is_empty())?;
    each.all(|voters| voters == first).then_some(first)
}

/// The voters in the last sample before this time that shows them.
fn voters_before(analysis: &MembershipAnalysis<'_>, at_ns: u64) -> Option<Vec<Id>> {
    analysis.by_sample.iter().rev().find_map(|sample| {
        let mut numbers = sample.clone();
        numbers.retain(|number| analysis.readings[*number].view.end_ns <= at_ns);
        analysis.drop_raft_of_spares(&mut numbers);
        let readings = numbers.iter().map(|number| &analysis.readings[*number]);
        let is_of_member = |reading: &&MatchedView<'_>| {
            let node = analysis.node_of(reading);
            node.is_some_and(|node| analysis.status_at(node, at_ns).status == MemberStatus::In)
        };
        agreed_voters(readings.filter(is_of_member))
    })
}

/// The last disturbance before this state and the member that it took away, if it was a removal or a stop of one member
/// in a cluster that had been quiet for the settle time, and whose roles no step has assigned.
fn single_loss<'b>(
    analysis: &'b MembershipAnalysis<'_>,
    state: &SettledState<'_>,
) -> Option<(&'b Disturbance, &'b str)> {
    let all = analysis.disturbances.iter();
    let earlier = Vec::from_iter(all.filter(|it| it.start_ns < state.window.start_ns));
    let (last, before) = earlier.split_last()?;
    let is_long_over = |other: &&Disturbance| {
        other.cause == DisturbanceCause::Forming
            || other.end_ns.saturating_add(analysis.rules.settle_ns) <= last.start_ns
    };
    let steps = Measurements::of(analysis.input.meta)
        .step_facts
        .role_requests;
    if !before.iter().all(is_long_over) || steps.iter().any(|step| step.role.is_some()) {
        return None;
    }
    let lost = match last.cause {
        DisturbanceCause::Change(index) => {
            let mut changes = analysis.changes.all.iter();
            let change = changes.find(|change| change.operation.index == index)?;
            let is_removal = change.is(ChangeKind::Remove, Outcome::Ok);
            is_removal.then(|| analysis.name(change.member))
        }
        DisturbanceCause::Fault(id) => {
            let fault = analysis.input.faults.iter().find(|fault| fault.id == id)?;
            let is_graceful = Effects::of(&fault.kind).has(Effect::StopsProcess);
            match &fault.nodes[..] {
                [node] if is_graceful => Some(node.as_str()),
                _ => None,
            }
        }
        _ => None,
    };
    Some((*last, lost?))
}
