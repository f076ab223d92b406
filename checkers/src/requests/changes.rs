//! Judges joins, removals, changes of roles, transfers of leadership, and procedures.

use std::ops::RangeInclusive;

use harness_core::{
    history::Outcome,
    membership::{refusal::NoAnswer, wrong::WRONG_REQUEST},
    meta::record::requests::{FAILED, FORCED_REMOVE, TOO_SLOW},
    operation::ClusterChange,
    verdict::Witness,
};

use super::{
    Breach, RunFacts, Tally,
    conditions::SkipReason,
    request::{Action, ChangeRequest},
};
use crate::{
    processor::WaitedTime,
    service::MS,
    words::{self, seconds},
};

/// An election this long before a request can still make it fail.
pub(super) const ELECTION_BEFORE_NS: u64 = 5_000 * MS;
/// The run asks for the leader once a second, so it may notice an election this late.
pub(super) const ELECTION_NOTICED_NS: u64 = 2_000 * MS;
/// A leader can miss its heartbeats if it waits for a processor for more than the elapsed time divided by this.
const BUSY_LEADER_DIVISOR: u64 = 10;
/// A successful change may take this many times the bound. Its time includes the harness's own work, such as a wipe
/// before it and polls after it. That work takes many seconds on a busy machine, and its waits for a processor are not
/// measured.
const SUCCESS_BOUND_FACTOR: u64 = 2;

pub(super) fn judge(run: &RunFacts<'_>, changes: &[ChangeRequest<'_>], tally: &mut Tally) {
    for (position, change) in changes.iter().enumerate() {
        match must_succeed(run, position, change) {
            Ok(down) => judge_outcome(run, change, down, tally),
            Err(reason) if !change.is_ok() => tally.skip(reason),
            Err(_) => {}
        }
    }
}

/// Succeeds if the request was valid and the cluster could serve it. Returns the member that was down, if any.
fn must_succeed<'a>(
    run: &RunFacts<'a>,
    position: usize,
    change: &ChangeRequest<'_>,
) -> Result<Option<&'a str>, SkipReason> {
    let conditions = &run.conditions;
    if conditions.expects_failure(change.start_ns) {
        return Err(SkipReason::ExpectedToFail);
    }
    let is_upgrade = change.changes(ClusterChange::Release);
    let reasons = conditions.skip_reasons(change.start_ns, change.end_ns, Some(position));
    let reasons = reasons.filter(|reason| !(is_upgrade && *reason == SkipReason::MixedReleases));
    if let Some(reason) = reasons.min() {
        return Err(reason);
    }
    if !is_valid(run, change) {
        return Err(SkipReason::NotValid);
    }
    let down_nodes = conditions.down_nodes(change.start_ns);
    let is_down = |node: &String| down_nodes.contains(&node.as_str());
    let needs_member = change.name != FORCED_REMOVE;
    if change.via.iter().any(is_down) || (needs_member && is_down(&change.member)) {
        return Err(SkipReason::MemberDown);
    }
    let mut down = conditions.down_members(change.start_ns);
    if change.changes(ClusterChange::DropsOthers) {
        // A recovery is meant for a cluster whose other members are gone.
        down.retain(|member| !change.removes(member));
    }
    match down[..] {
        [] => Ok(None),
        [member] if is_promised_without(run, change, member) => Ok(Some(member)),
        _ => Err(SkipReason::MemberDown),
    }
}

/// Whether the request is valid for the members that the cluster had when it began.
fn is_valid(run: &RunFacts<'_>, change: &ChangeRequest<'_>) -> bool {
    let members = run.conditions.members(change.start_ns);
    let is_member = |node: &String| members.contains(&node.as_str());
    let is_action_valid = match &change.action {
        Action::HinderedJoin | Action::DirectRemove => false,
        Action::Join => !is_member(&change.member),
        Action::Remove => is_member(&change.member) && members.len() > 1,
        Action::Assign(_) => {
            // A product may refuse to take the leader's vote.
            let leader = run.conditions.leader(change.start_ns);
            let may_lead = leader.is_none_or(|leader| leader == change.member);
            is_member(&change.member) && !(change.removes_vote() && may_lead)
        }
        Action::Transfer => is_member(&change.member) && change.outcome != Outcome::Fail,
        // A procedure that wipes a node need not succeed: the wipe is the harness's own work, and a product may refuse
        // the join of a member that it still lists.
        Action::Procedure { .. } => {
            is_member(&change.member)
                && change.name != WRONG_REQUEST
                && !change.changes(ClusterChange::Wipe)
                && !run.kinds.may_be_refused(&change.name)
        }
    };
    is_action_valid && change.via.iter().all(is_member)
}

/// Whether the system promises this change while that member is down.
fn is_promised_without(run: &RunFacts<'_>, change: &ChangeRequest<'_>, down: &str) -> bool {
    let removes_down_member = change.name == FORCED_REMOVE && change.member == down;
    let is_promised = run.rules.with_member_down.contains(&change.name)
        || (removes_down_member && run.rules.removes_down_member);
    let leaving = change.removes_vote().then_some(change.member.as_str());
    is_promised && run.conditions.has_majority(change.start_ns, down, leaving)
}

fn judge_outcome(
    run: &RunFacts<'_>,
    change: &ChangeRequest<'_>,
    down: Option<&str>,
    tally: &mut Tally,
) {
    if change.end_ns == u64::MAX {
        return tally.skip(SkipReason::ShortDeadline);
    }
    let counted_ns = run.counted_ns(Some(&change.member), change.start_ns, change.end_ns);
    let is_late = counted_ns > limit_ns(run, change);
    match change.error_kind() {
        Some(NoAnswer::NotReady | NoAnswer::NotBegun) => tally.skip(SkipReason::NotPrepared),
        Some(NoAnswer::Timeout | NoAnswer::NoMember) if !is_late => {
            tally.skip(SkipReason::ShortDeadline);
        }
        Some(NoAnswer::Timeout | NoAnswer::NoMember) => report(run, change, TOO_SLOW, down, tally),
        _ if change.is_ok() && is_late => report(run, change, TOO_SLOW, down, tally),
        _ if change.is_ok() || is_documented_refusal(run, change) => tally.changes += 1,
        _ => report(run, change, FAILED, down, tally),
    }
}

/// How long the change may take while the nodes have the processor.
fn limit_ns(run: &RunFacts<'_>, change: &ChangeRequest<'_>) -> u64 {
    match change.action {
        _ if !change.is_ok() => run.bound_ns(),
        // A procedure may install a release or restart every member, so only its own deadline limits it.
        Action::Procedure { .. } => u64::MAX,
        _ => run.bound_ns().saturating_mul(SUCCESS_BOUND_FACTOR),
    }
}

/// Whether the change ended with a refusal that the system allows. If the system declares no list of refusals, every
/// definite failure counts as such a refusal.
fn is_documented_refusal(run: &RunFacts<'_>, change: &ChangeRequest<'_>) -> bool {
    match (&run.rules.refusals, &change.error) {
        (Some(_), Some(error)) => run.rules.declares(&change.name, error),
        _ => change.outcome == Outcome::Fail,
    }
}

/// Adds a breach, or a warning if the machine may be to blame.
fn report(
    run: &RunFacts<'_>,
    change: &ChangeRequest<'_>,
    kind: &'static str,
    down: Option<&str>,
    tally: &mut Tally,
) {
    let description = describe(change);
    let span_ns = change.start_ns..=change.end_ns;
    if let Some(waited) = starvation(run, &change.member, span_ns, |node| change.removes(node)) {
        let text = format!(
            "{description} It was not judged, because {}.",
            waited.describe()
        );
        return tally.starved.push(text);
    }
    let (name, member) = (&change.name, &change.member);
    let (verb, title, limit) = if kind == TOO_SLOW {
        let title = format!("The {name} of {member} took too long.");
        let limit = format!(" The limit is {}.", seconds(limit_ns(run, change)));
        ("is too slow", title, limit)
    } else {
        let title = format!("The {name} of {member} failed, although it was valid.");
        ("fails", title, String::new())
    };
    let members = run.conditions.members(change.start_ns).join(", ");
    let cluster = match down {
        Some(down) => format!("Of the members {members}, only {down} was down"),
        None => format!("All members ran ({members})"),
    };
    let story = format!("{description}{limit} {cluster}, and nothing else disturbed the cluster.");
    let shown = change.operation.as_slice();
    tally.changes += 1;
    tally.breaches.push(Breach {
        request: name.clone(),
        verb: verb.to_owned(),
        down: down.map(str::to_owned),
        member: Some(member.clone()),
        witness: Witness {
            nodes: vec![member.clone()],
            start_ns: change.start_ns,
            end_ns: change.end_ns,
            ..words::blame_last(kind, &title, story, shown)
        },
    });
}

/// For example: `The remove of n3 began at 1.20 s, and ended 3.05 s later with the error "…".`
fn describe(change: &ChangeRequest<'_>) -> String {
    let end = match &change.error {
        Some(error) => {
            let message = words::excerpt(error.message.as_bytes());
            format!("with the error \"{message}\"")
        }
        None => format!("as {}", change.outcome.as_str()),
    };
    format!(
        "The {} of {} began at {}, and ended {} later {end}.",
        change.name,
        change.member,
        seconds(change.start_ns),
        seconds(change.end_ns.saturating_sub(change.start_ns))
    )
}

/// Returns a wait for a processor that may have made a request fail, by letting the product's own short timeouts expire.
///
/// That is either a long wait of the nodes that the request needs, or a shorter wait of a leader that was then deposed.
/// A shorter wait of a leader that stays in office excuses no error: the leader does most of the work, so it waits
/// longest on any busy machine.
pub(super) fn starvation(
    run: &RunFacts<'_>,
    member: &str,
    span_ns: RangeInclusive<u64>,
    is_removed: impl Fn(&str) -> bool,
) -> Option<WaitedTime> {
    let (start_ns, end_ns) = span_ns.into_inner();
    let of_majority = run.waits.of_request(None, start_ns, end_ns);
    let of_member = run.waits.of_node(member, start_ns, end_ns);
    let mut needed = of_majority.into_iter().chain(of_member);
    if let Some(waited) = needed.find(|waited| waited.is_starved()) {
        return Some(waited);
    }
    let from_ns = start_ns.saturating_sub(ELECTION_BEFORE_NS);
    let until_ns = end_ns.saturating_add(ELECTION_NOTICED_NS);
    let length_ns = until_ns - from_ns;
    // A leader that is removed gives up its lead on purpose.
    let deposed = run.conditions.deposed_leaders(from_ns, until_ns);
    let deposed = deposed.filter(|leader| !is_removed(leader));
    let mut waits = deposed.filter_map(|leader| run.waits.of_node(leader, from_ns, until_ns));
    waits.find(|waited| length_ns - waited.counted_ns() > length_ns / BUSY_LEADER_DIVISOR)
}
