//! Mutations that plant one bug each, with the exact set of invariants that must fail.

mod answers;
mod sources;

use std::collections::BTreeMap;

use harness_core::{
    event::{Event, EventType, OpError},
    fault::{Intent, LedgerLine, LedgerStep, fold},
    view::{LOG, Member, MemberState, Reading, Role, Source, UnreadKind, View},
};
use serde_json::json;

use super::{
    LOCAL_TRUST, Layout, MS, ModelRun, Profile, RAFT_ONLY, REPLICATED_TRUST, emit::address, name,
};
use answers::*;
use sources::*;

pub struct Mutation {
    pub name: &'static str,
    pub layout: Layout,
    pub profile: Profile,
    /// Applies the mutation. Returns false if it does not apply to this run.
    pub breaks: fn(&mut ModelRun) -> bool,
    /// The invariants that must fail, sorted.
    pub fails: &'static [&'static str],
}

const fn row(
    name: &'static str,
    layout: Layout,
    breaks: fn(&mut ModelRun) -> bool,
    fails: &'static [&'static str],
) -> Mutation {
    Mutation {
        name,
        layout,
        profile: Profile::Rich,
        breaks,
        fails,
    }
}

#[rustfmt::skip]
pub const TABLE: [Mutation; 42] = [
    row("the row of a joined member is gone", REPLICATED_TRUST, joined_row_gone, &["convergence-time", "no-lost", "ok-join-durable", "three-source-agreement"]),
    row("a joined member is gone from everywhere", LOCAL_TRUST, joined_gone, &["no-lost", "ok-join-durable"]),
    row("one node lost a certificate", REPLICATED_TRUST, certificate_gone, &["convergence-time", "no-lost", "three-source-agreement"]),
    row("one node's raft lost a member", RAFT_ONLY, raft_gone_on_one, &["convergence-time", "no-lost"]),
    row("a member is gone from everywhere", REPLICATED_TRUST, member_gone, &["no-lost"]),
    row("a removed member keeps its certificate", LOCAL_TRUST, removed_certificate, &["convergence-time", "no-ghost", "ok-remove-complete", "three-source-agreement"]),
    row("a removed member stays in one cache", REPLICATED_TRUST, removed_in_cache, &["convergence-time", "no-ghost", "ok-remove-complete"]),
    row("a removed member stays in raft", RAFT_ONLY, removed_in_raft, &["convergence-time", "no-ghost", "ok-remove-complete"]),
    row("a stranger is in raft", REPLICATED_TRUST, stranger, &["convergence-time", "no-ghost", "three-source-agreement"]),
    row("a refused join leaves a certificate", REPLICATED_TRUST, refused_join_certificate, &["convergence-time", "fail-join-clean", "no-ghost", "three-source-agreement"]),
    row("a refused remove drops the row", LOCAL_TRUST, refused_remove_row, &["convergence-time", "fail-remove-intact", "no-lost", "three-source-agreement"]),
    row("a join without an answer took effect by halves", REPLICATED_TRUST, half_join, &["convergence-time", "info-join-atomic", "three-source-agreement"]),
    row("a join without an answer is in one cache", RAFT_ONLY, half_join_in_cache, &["convergence-time", "info-join-atomic"]),
    row("a remove without an answer took effect by halves", REPLICATED_TRUST, half_remove, &["convergence-time", "info-remove-atomic", "three-source-agreement"]),
    row("a row stays pending", REPLICATED_TRUST, stays_pending, &["convergence-time", "no-pending"]),
    row("one node has another role", REPLICATED_TRUST, other_role, &["role-agreement"]),
    row("the leader has no vote", REPLICATED_TRUST, leader_without_a_vote, &["leader-is-voter"]),
    row("there are too few voters", REPLICATED_TRUST, too_few_voters, &["voter-target"]),
    row("there are too many voters", RAFT_ONLY, too_many_voters, &["voter-target"]),
    row("two certificates are swapped on one node", LOCAL_TRUST, swapped_certificates, &["identity-agreement"]),
    row("one node's raft has another id", RAFT_ONLY, other_raft_id, &["identity-agreement"]),
    row("a raft id is given twice while things move", REPLICATED_TRUST, id_twice, &["id-unique"]),
    row("a removed member comes back for a moment", REPLICATED_TRUST, back_for_a_moment, &["no-resurrection"]),
    row("a removed member comes back for good", REPLICATED_TRUST, back_for_good, &["no-ghost", "no-resurrection", "ok-remove-complete"]),
    row("a term has two leaders", REPLICATED_TRUST, two_leaders, &["one-leader-per-term"]),
    row("a configuration changes two members", RAFT_ONLY, two_changes, &["single-change"]),
    row("an index holds two configurations", RAFT_ONLY, two_configurations, &["config-prefix"]),
    row("a change is accepted while most voters are down", REPLICATED_TRUST, most_down, &["quorum-safety"]),
    row("a change is accepted while most voters are down after a power cut", REPLICATED_TRUST, most_cut_off_from_power, &["quorum-safety"]),
    row("a list forgets a member", REPLICATED_TRUST, list_forgets, &["linearizable-membership"]),
    row("a token lets in two", REPLICATED_TRUST, token_twice, &["token-single-use"]),
    row("a removed node still writes", RAFT_ONLY, removed_writes, &["removed-is-out"]),
    row("a member takes no write after healing", REPLICATED_TRUST, no_write, &["progress-after-heal"]),
    Mutation { profile: Profile::Double, ..row("starting one of two does not restore service", RAFT_ONLY, not_restored, &["restart-one-restores"]) },
    row("the canary is refused", REPLICATED_TRUST, canary_refused, &["membership-progress"]),
    row("a name is burnt", LOCAL_TRUST, burnt_name, &["membership-progress"]),
    row("a half-joined member is not found, and joins once it is wiped", REPLICATED_TRUST, half_joined_not_found, &["convergence-time", "info-join-atomic", "membership-progress", "no-pending", "three-source-agreement"]),
    row("a certificate is left whose member is not found, and which joins once it is wiped", LOCAL_TRUST, certificate_not_found, &["convergence-time", "info-join-atomic", "membership-progress", "three-source-agreement"]),
    row("a join is refused of the node as it is, and works once it is wiped", RAFT_ONLY, refused_unwiped, &["membership-progress"]),
    row("a list hangs", REPLICATED_TRUST, list_hangs, &["no-hang"]),
    row("a running member is shown as offline", REPLICATED_TRUST, shown_offline, &["members-online"]),
    row("a wiped member runs alone and takes a write", REPLICATED_TRUST, runs_alone, &["progress-after-heal"]),
];

fn is(member: &Member, node: usize) -> bool {
    member.name.as_deref() == Some(&*name(node))
        || member.address.as_deref() == Some(&*address(node))
}

/// Changes the matching views from `from_ns` on. Returns false if there are none.
pub fn edit(
    run: &mut ModelRun,
    from_ns: u64,
    which: impl Fn(&View) -> bool,
    mut change: impl FnMut(&mut Vec<Member>),
) -> bool {
    let mut any = false;
    for view in &mut run.views {
        if view.start_ns >= from_ns
            && view.label.as_deref() != Some(LOG)
            && which(view)
            && let Reading::Members(members) = &mut view.reading
        {
            change(members);
            any = true;
        }
    }
    any
}

/// Gives the configurations of the last quiet window a new index, as if one more change had been made.
fn next_index(run: &mut ModelRun) {
    for view in &mut run.views {
        if view.start_ns >= run.final_ns
            && let Some(raft) = &mut view.raft
        {
            raft.previous_index = raft.index;
            raft.index = raft.index.map(|index| index + 1);
        }
    }
}

fn lose(run: &mut ModelRun, node: usize, which: impl Fn(&View) -> bool) -> bool {
    let from = run.final_ns;
    edit(run, from, which, |members| {
        members.retain(|member| !is(member, node))
    })
}

/// Adds the node to the matching views from `from_ns` on, if absent. Returns false if none match.
pub fn gain(
    run: &mut ModelRun,
    node: usize,
    from_ns: u64,
    state: MemberState,
    which: impl Fn(&View) -> bool,
) -> bool {
    let mut any = false;
    for source in Source::ALL {
        any |= edit(
            run,
            from_ns,
            |view| view.source == source && which(view),
            |members| {
                if members.iter().any(|member| is(member, node)) {
                    return;
                }
                let raft = matches!(source, Source::Raft | Source::Cache);
                members.push(Member {
                    name: (source != Source::Raft).then(|| name(node)),
                    address: (source != Source::Truststore).then(|| address(node)),
                    fingerprint: (source == Source::Truststore).then(|| format!("f{node}x0")),
                    raft_id: raft.then_some(900 + node as u64),
                    role: raft.then_some(Role::Spare),
                    state: (source == Source::Database).then_some(state),
                    online: None,
                });
            },
        );
    }
    any
}

fn began(run: &ModelRun, node: usize) -> u64 {
    run.began[&name(node)]
}

/// Matches views taken shortly after a membership change, outside any quiet window.
fn moving(run: &ModelRun) -> impl Fn(&View) -> bool + use<> {
    let ends: Vec<u64> = run
        .events
        .iter()
        .filter(|event| {
            event.event_type != EventType::Invoke && event.value.get("member").is_some()
        })
        .filter(|event| &*event.f != "removed-probe")
        .map(|event| event.time_ns)
        .collect();
    move |view| {
        ends.iter()
            .any(|end| (*end..*end + 500 * MS).contains(&view.start_ns))
    }
}

/// Changes the outcome of the matching `ok` operations. Returns false if there are none.
pub fn change_outcome(
    run: &mut ModelRun,
    event_type: EventType,
    kind: &str,
    which: impl Fn(&Event) -> bool,
) -> bool {
    let mut any = false;
    for event in &mut run.events {
        if event.event_type == EventType::Ok && which(event) {
            event.event_type = event_type;
            event.error = Some(OpError::new(kind, "no"));
            any = true;
        }
    }
    any
}

/// Removes a member from all views, and drops its own views.
pub fn erase(run: &mut ModelRun, node: usize) {
    for view in &mut run.views {
        if let Reading::Members(members) = &mut view.reading {
            members.retain(|member| !is(member, node));
        }
    }
    run.views.retain(|view| *view.node != *name(node));
}
