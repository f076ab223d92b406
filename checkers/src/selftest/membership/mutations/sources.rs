//! Mutations of the views of sources.

use super::*;

pub(super) fn joined_row_gone(run: &mut ModelRun) -> bool {
    lose(run, 8, |view| view.source == Source::Database)
}

pub(super) fn joined_gone(run: &mut ModelRun) -> bool {
    lose(run, 8, |_| true)
}

pub(super) fn certificate_gone(run: &mut ModelRun) -> bool {
    lose(run, 1, |view| {
        view.source == Source::Truststore && &*view.node == "n2"
    })
}

pub(super) fn raft_gone_on_one(run: &mut ModelRun) -> bool {
    // Only the socket view: changing the disk view would need a new log index.
    lose(run, 4, is_socket_of_n2)
}

pub(super) fn member_gone(run: &mut ModelRun) -> bool {
    next_index(run);
    lose(run, 4, |_| true)
}

/// Lists a node in some views from its last change on.
fn stays(run: &mut ModelRun, node: usize, which: impl Fn(&View) -> bool) -> bool {
    gain(run, node, began(run, node), MemberState::Active, which)
}

pub(super) fn removed_certificate(run: &mut ModelRun) -> bool {
    stays(run, 7, |view| view.source == Source::Truststore)
}

pub(super) fn removed_in_cache(run: &mut ModelRun) -> bool {
    stays(run, 7, |view| {
        view.label.as_deref() == Some("list") && &*view.node == "n1"
    })
}

pub(super) fn removed_in_raft(run: &mut ModelRun) -> bool {
    stays(run, 7, |view| view.label.as_deref() == Some("socket"))
}

pub(super) fn stranger(run: &mut ModelRun) -> bool {
    next_index(run);
    let from = run.final_ns;
    // Not one of the lab's twelve nodes.
    gain(run, 77, from, MemberState::Active, |view| {
        view.source == Source::Raft
    })
}

pub(super) fn refused_join_certificate(run: &mut ModelRun) -> bool {
    stays(run, 9, |view| view.source == Source::Truststore)
}

pub(super) fn refused_remove_row(run: &mut ModelRun) -> bool {
    lose(run, 6, |view| view.source == Source::Database)
}

/// The interval from the indeterminate operation on a member to its first retry. `None` if a retry was
/// refused, since the mutated sources would make that refusal a second violation.
fn in_doubt(run: &ModelRun, node: usize) -> Option<std::ops::Range<u64>> {
    let retried = |event: &&Event| {
        event.f.starts_with("retry-") && event.value["member"] == json!(name(node))
    };
    let mut retries = run.events.iter().filter(retried);
    let first_ns = retries.clone().map(|event| event.time_ns).min()?;
    let refused = retries.any(|event| event.event_type == EventType::Fail);
    (!refused).then(|| began(run, node)..first_ns)
}

pub(super) fn half_join(run: &mut ModelRun) -> bool {
    let Some(doubt) = in_doubt(run, 10) else {
        return false;
    };
    gain(run, 10, doubt.start, MemberState::Active, |view| {
        view.start_ns < doubt.end && matches!(view.source, Source::Database | Source::Truststore)
    })
}

pub(super) fn half_join_in_cache(run: &mut ModelRun) -> bool {
    let Some(doubt) = in_doubt(run, 10) else {
        return false;
    };
    gain(run, 10, doubt.start, MemberState::Active, |view| {
        view.start_ns < doubt.end && view.source == Source::Cache && &*view.node == "n3"
    })
}

pub(super) fn half_remove(run: &mut ModelRun) -> bool {
    let Some(doubt) = in_doubt(run, 5) else {
        return false;
    };
    let which = |view: &View| view.start_ns < doubt.end && view.source == Source::Truststore;
    edit(run, doubt.start, which, |members| {
        members.retain(|member| !is(member, 5));
    })
}

/// Changes a node's entries in some views of the final phase.
fn change(
    run: &mut ModelRun,
    node: usize,
    which: impl Fn(&View) -> bool,
    how: impl Fn(&mut Member),
) -> bool {
    edit(run, run.final_ns, which, |members| {
        let own = members.iter_mut().filter(|member| is(member, node));
        own.for_each(&how);
    })
}

fn is_socket_of_n2(view: &View) -> bool {
    &*view.node == "n2" && view.label.as_deref() == Some("socket")
}

pub(super) fn stays_pending(run: &mut ModelRun) -> bool {
    let pending = |member: &mut Member| member.state = Some(MemberState::Pending);
    change(run, 8, |view| view.source == Source::Database, pending)
}

fn set_role(run: &mut ModelRun, node: usize, role: Role, which: impl Fn(&View) -> bool) -> bool {
    change(run, node, which, |member| {
        member.role = member.role.and(Some(role))
    })
}

pub(super) fn other_role(run: &mut ModelRun) -> bool {
    set_role(run, 4, Role::Spare, is_socket_of_n2)
}

/// The address of the node that leads at the end.
fn last_leader(run: &ModelRun) -> Option<String> {
    run.views.iter().rev().find_map(|view| {
        let leader = view.raft?.leader?;
        let mut members = view.members()?.iter();
        let leads = members.find(|member| member.raft_id == Some(leader))?;
        leads.address.clone()
    })
}

/// Swaps the roles of the leader and a stand-by in all configurations. The leader stays leader.
pub(super) fn leader_without_a_vote(run: &mut ModelRun) -> bool {
    const STAND_BY: usize = 4;
    let Some(leader) = last_leader(run) else {
        return false;
    };
    for view in &mut run.views {
        let Reading::Members(members) = &mut view.reading else {
            continue;
        };
        let leads = |member: &Member| member.address.as_ref() == Some(&leader);
        let one = members.iter().position(leads);
        let other = members.iter().position(|member| is(member, STAND_BY));
        if let (Some(one), Some(other)) = (one, other) {
            let role = members[one].role;
            members[one].role = members[other].role;
            members[other].role = role;
        }
    }
    true
}

pub(super) fn too_few_voters(run: &mut ModelRun) -> bool {
    // Demoting the leader would also violate `leader-is-voter`.
    if last_leader(run) == Some(address(3)) {
        return false;
    }
    next_index(run);
    set_role(run, 3, Role::StandBy, |_| true)
}

pub(super) fn too_many_voters(run: &mut ModelRun) -> bool {
    next_index(run);
    set_role(run, 4, Role::Voter, |_| true)
}

pub(super) fn swapped_certificates(run: &mut ModelRun) -> bool {
    let from = run.final_ns;
    edit(
        run,
        from,
        |view| view.source == Source::Truststore && &*view.node == "n2",
        |members| {
            let at = |node| members.iter().position(|member| is(member, node)).unwrap();
            let (one, other) = (at(1), at(3));
            let print = members[one].fingerprint.take();
            members[one].fingerprint = members[other].fingerprint.take();
            members[other].fingerprint = print;
        },
    )
}

pub(super) fn other_raft_id(run: &mut ModelRun) -> bool {
    change(run, 1, is_socket_of_n2, |member| member.raft_id = Some(999))
}

pub(super) fn id_twice(run: &mut ModelRun) -> bool {
    let moving = moving(run);
    let view = run.views.iter_mut().find(|view| {
        moving(view) && view.label.as_deref() == Some("socket") && view.members().is_some()
    });
    let Some(View {
        reading: Reading::Members(members),
        ..
    }) = view
    else {
        return false;
    };
    members[1].raft_id = members[0].raft_id;
    true
}

pub(super) fn back_for_a_moment(run: &mut ModelRun) -> bool {
    let moving = moving(run);
    let removed = began(run, 7);
    let at_n1 = |view: &&View| view.source == Source::Database && &*view.node == "n1";
    let gone = run
        .views
        .iter()
        .filter(at_n1)
        .filter(|view| view.start_ns > removed)
        .find(|view| {
            view.members()
                .is_some_and(|members| !members.iter().any(|member| is(member, 7)))
        });
    let Some(gone_ns) = gone.map(|view| view.end_ns) else {
        return false;
    };
    let back = run.views.iter().filter(at_n1).rfind(|view| {
        moving(view) && view.start_ns > gone_ns + 20 * MS && view.members().is_some()
    });
    let Some((start, sample)) = back.map(|view| (view.start_ns, view.sample)) else {
        return false;
    };
    gain(run, 7, start, MemberState::Active, |view| {
        view.sample == sample && view.source == Source::Database && &*view.node == "n1"
    })
}

pub(super) fn back_for_good(run: &mut ModelRun) -> bool {
    next_index(run);
    let from = run.final_ns;
    gain(run, 7, from, MemberState::Active, |_| true)
}

pub(super) fn two_leaders(run: &mut ModelRun) -> bool {
    let view = run
        .views
        .iter_mut()
        .rfind(|view| &*view.node == "n2" && view.label.as_deref() == Some("disk"));
    let raft = view.and_then(|view| view.raft.as_mut()).unwrap();
    raft.leader = raft.leader.map(|leader| leader + 1);
    true
}

pub(super) fn two_changes(run: &mut ModelRun) -> bool {
    let mut at: BTreeMap<u64, (Option<u64>, Vec<Member>)> = BTreeMap::new();
    for view in run.views.iter().filter(|view| &*view.node == "n1") {
        if let (Some(raft), Some(members)) = (view.raft, view.members()) {
            at.insert(raft.index.unwrap(), (raft.previous_index, members.to_vec()));
        }
    }
    let far = at.iter().find_map(|(index, (previous, members))| {
        let before = at.get(&(*previous)?)?.0?;
        let old = &at.get(&before)?.1;
        let differ = |one: &[Member], other: &[Member]| {
            one.iter().filter(|member| !other.contains(member)).count()
        };
        let who = |list: &[Member]| list.iter().map(|member| member.raft_id).collect::<Vec<_>>();
        let gone = who(old)
            .iter()
            .filter(|id| !who(members).contains(id))
            .count();
        (differ(members, old) + gone > 1).then_some((*index, before))
    });
    let Some((index, before)) = far else {
        return false;
    };
    for view in run.views.iter_mut().filter(|view| &*view.node == "n1") {
        if let Some(raft) = view.raft.as_mut().filter(|raft| raft.index == Some(index)) {
            raft.previous_index = Some(before);
        }
    }
    true
}

pub(super) fn two_configurations(run: &mut ModelRun) -> bool {
    let moving = moving(run);
    let mut seen = Vec::new();
    for view in &mut run.views {
        let Some(index) = view
            .raft
            .and_then(|raft| raft.index)
            .filter(|_| &*view.node == "n2")
        else {
            continue;
        };
        let again = seen.contains(&index) && view.label.as_deref() == Some("disk") && moving(view);
        seen.push(index);
        if !again {
            continue;
        }
        if let Reading::Members(members) = &mut view.reading {
            let spare = members
                .iter_mut()
                .find(|member| member.role == Some(Role::Spare));
            if let Some(spare) = spare {
                spare.role = Some(Role::StandBy);
                return true;
            }
        }
    }
    false
}

/// Like `most_down`, with a ledger that does not record whether a fault keeps its node down.
pub(super) fn most_cut_off_from_power(run: &mut ModelRun) -> bool {
    let kind = "lose-writes".to_owned();
    let intend = LedgerStep::Intend(Intent {
        kind: kind.clone(),
        ..Intent::default()
    });
    let line = LedgerLine {
        fault: 1,
        time_ns: 0,
        wall_ns: 0,
        step: intend,
    };
    let recorded = fold(&[line]).iter().any(|fault| fault.keeps_node_down);
    run.faults[0].kind = kind;
    run.faults[0].keeps_node_down = recorded;
    most_down(run)
}

pub(super) fn most_down(run: &mut ModelRun) -> bool {
    let fault = &mut run.faults[0];
    fault.nodes = (1..=3).map(name).collect();
    let down = fault.observed_ns.unwrap()..fault.heal_asked_ns.unwrap();
    // A stopped node does not answer.
    for view in &mut run.views {
        let is_down =
            (1..=3).any(|node| *view.node == *name(node)) && down.contains(&view.start_ns);
        if is_down && view.label.as_deref() == Some("socket") {
            view.reading = Reading::Unread {
                kind: UnreadKind::Stopped,
                message: "no process".to_owned(),
            };
        }
    }
    true
}

pub(super) fn shown_offline(run: &mut ModelRun) -> bool {
    let from = run.final_ns - super::super::SETTLE;
    let list = |view: &View| view.label.as_deref() == Some("list");
    let reads = |view: &&View| list(view) && &*view.node == "n1" && view.start_ns >= from;
    // A member that is offline in fewer reads may only be late.
    run.views.iter().filter(reads).count() >= 4
        && edit(run, from, list, |members| {
            let own = members.iter_mut().filter(|member| is(member, 4));
            own.for_each(|member| member.online = Some(false));
        })
}

/// Only in the sample after the writes, which is in no quiet window.
pub(super) fn runs_alone(run: &mut ModelRun) -> bool {
    let write = run.events.iter().rfind(|event| &*event.f == "availability");
    let from = write.unwrap().time_ns;
    let next = run.views.iter().find(|view| view.start_ns >= from);
    let sample = next.unwrap().sample;
    let own = |view: &View| &*view.node == "n4" && view.sample == sample && !view.is_history();
    for view in run.views.iter_mut().filter(|view| own(view)) {
        view.raft = None;
    }
    edit(run, from, own, Vec::clear)
}
