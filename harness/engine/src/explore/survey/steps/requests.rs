//! Writes the request of a situation, once the cluster has the situation's size and state.

use harness_core::{membership::wrong::WRONG_REQUEST, operation::ClusterChange, view::Role};
use harness_run::scenario::file::{Expected, Pick, WrittenStep};

use super::{WalkWriter, sending};
use crate::explore::{
    procedure::NamedProcedure,
    survey::{
        applicability::STOP,
        situation::{Asked, OperatorRequest, Removed},
    },
    vocabulary::{KILL, NO_SPACE, PARTITION},
};

/// A joiner may answer its failed join before it has reset itself, and no condition shows when it is done.
const TIME_FOR_REVERT: &str = "1s";
/// By then a client has opened its transaction, which it holds for three seconds.
const TIME_TO_OPEN_TRANSACTION: &str = "500ms";
/// A member hands over its role before it ends. This allows for a product that demotes it a little later.
const TIME_TO_HAND_OVER: &str = "5s";
/// A write is acknowledged before the slower follower has tried to store it.
const TIME_TO_REACH_FOLLOWER: &str = "100ms";
/// With a search's timers, this is more than the longest election timeout. Waiting for the other members to serve would
/// take longer: go-dqlite may wait 15 s for the one that is cut off.
const TIME_TO_LOSE_LEAD: &str = "3s";
/// A transfer takes milliseconds, so a single one often meets no request.
const TRANSFERS_AROUND: usize = 12;
/// Raft promotes a member only once that has caught up. This is long enough for a joiner to be refused meanwhile.
const TIME_OF_PROMOTION: &str = "2s";
/// A joiner asks again every second. One that gives up would otherwise cost each try the whole `change-timeout`.
const TIME_TO_JOIN_AFTER_REFUSAL: &str = "30s";
/// With a search's timers, a daemon rewrites each file that it refreshes within this time.
const TIME_TO_REFRESH_FILES: &str = "1500ms";
/// The name of a fault that is healed before the others.
const FULL_DISK: &str = "full-disk";
/// The name of the promotion, which runs in the background.
const PROMOTION: &str = "promotion";
/// The name of the write that runs in the background.
const OPEN_WRITE: &str = "open-write";
/// Fails if a process of dqlite has a descriptor above 2 without `O_CLOEXEC`, which is 02000000. A child of the
/// daemon would keep such a socket open after the daemon's end.
const FIND_INHERITED: &str = r#"for process in $(grep -ls '^dqlite-' /proc/[0-9]*/comm | cut -d/ -f3); do
  cd /proc/$process/fdinfo && grep -Ls '^flags:.*[2367][0-7]\{6\}$' [3-9] [1-9][0-9]* | (cd ../fd && xargs -r readlink)
done | sed 's/^/a child would inherit /' | { ! grep .; }"#;

impl WalkWriter<'_> {
    pub(super) fn request(&mut self, request: &OperatorRequest) {
        match request {
            OperatorRequest::Serve => self.serve(),
            OperatorRequest::Join(asked) => {
                self.join(*asked);
            }
            OperatorRequest::FailedJoin(fail_by) => {
                self.pick_leader();
                self.push(WrittenStep {
                    join: self.outside.first().cloned(),
                    fail_by: Some(fail_by.to_string()),
                    expect: Some(Expected::Error),
                    ..WrittenStep::default()
                });
                self.wait(TIME_FOR_REVERT);
            }
            OperatorRequest::Remove(removed, asked) => self.remove(*removed, *asked, false),
            OperatorRequest::ForceRemove(removed, asked) => self.remove(*removed, *asked, true),
            OperatorRequest::Transfer => {
                let leader = self.pick_leader();
                let follower = self.pick_follower();
                self.transfer(&leader, &follower);
            }
            OperatorRequest::TransferAround => {
                for _ in 0..TRANSFERS_AROUND {
                    self.request(&OperatorRequest::Transfer);
                    self.settle();
                }
            }
            OperatorRequest::CutOffLeader => {
                let leader = self.pick_leader();
                self.end(PARTITION, leader);
                self.wait(TIME_TO_LOSE_LEAD);
            }
            OperatorRequest::HandOver => {
                let leader = self.pick_leader();
                self.push(WrittenStep {
                    view: self.dead.as_ref().map(|dead| format!("raft:{dead}:spare")),
                    via: Some(leader),
                    within: Some(TIME_TO_HAND_OVER.to_owned()),
                    ..WrittenStep::default()
                });
            }
            OperatorRequest::Stop => {
                let member = self.pick(Pick::Member, "member");
                // A stop that hangs does not take effect, and the checker `requests` reports that.
                self.push(WrittenStep {
                    fault: Some(format!("{STOP}:{member}")),
                    optional: true,
                    ..WrittenStep::default()
                });
            }
            OperatorRequest::Procedure(procedure) => self.procedure(*procedure),
            OperatorRequest::ProcedureOnLeader(procedure) => {
                let leader = self.pick_leader();
                self.push(procedure.step(leader));
            }
            OperatorRequest::Wrong(name, asked) => {
                let member = self.pick_asked(*asked);
                self.push(WrittenStep {
                    procedure: Some(format!("{WRONG_REQUEST}:{member}:{name}")),
                    ..WrittenStep::default()
                });
            }
            OperatorRequest::Vacuum => {
                let leader = self.pick_leader();
                // Older releases refuse it. The checker `sql-errors` knows which.
                self.push_without_load(WrittenStep {
                    expect: Some(Expected::Any),
                    ..sending("vacuum", &leader)
                });
            }
            OperatorRequest::Tour(name) => {
                let leader = self.pick_leader();
                self.push(sending(name, &leader));
            }
            OperatorRequest::TransferInTransaction => {
                self.in_transaction(|writer, leader, follower| writer.transfer(leader, follower));
            }
            OperatorRequest::TransferAndBackInTransaction => {
                self.in_transaction(|writer, leader, follower| {
                    writer.transfer(leader, follower);
                    writer.send("add", follower);
                    writer.transfer(follower, leader);
                });
            }
            OperatorRequest::KillInTransaction => {
                self.in_transaction(|writer, leader, _| writer.end(KILL, leader.to_owned()));
            }
            OperatorRequest::StopInTransaction => {
                self.in_transaction(|writer, leader, _| writer.end(STOP, leader.to_owned()));
            }
            OperatorRequest::WriteOnFullDisk(asked) => self.write_on_full_disk(*asked),
            OperatorRequest::TransferToFullDisk => self.transfer_to_full_disk(),
            OperatorRequest::KillOnFullDisk => self.kill_on_full_disk(),
            OperatorRequest::JoinDuringPromotion => self.join_during_promotion(),
            OperatorRequest::StartChild => {
                let leader = self.pick_leader();
                self.push(WrittenStep {
                    shell: Some(FIND_INHERITED.to_owned()),
                    via: Some(leader),
                    ..WrittenStep::default()
                });
            }
        }
    }

    fn serve(&mut self) {
        if !self.vocabulary.reports_leader() {
            return;
        }
        let mut members = vec![self.pick_leader()];
        if self.members - usize::from(self.dead.is_some()) > 1 {
            members.push(self.pick(Pick::Member, "member"));
        }
        for operation in ["add", "read"] {
            for member in &members {
                self.send(operation, member);
            }
        }
    }

    /// The write is small, and the fault ends with it. An unchanged dqlite is damaged if it cannot close a segment, and
    /// leaves raft if it cannot store its term.
    fn write_on_full_disk(&mut self, asked: Asked) {
        let member = self.pick_asked(asked);
        self.switch_load("off");
        self.fault(NO_SPACE, &member, None);
        self.send("add", &member);
        self.wait(TIME_TO_REACH_FOLLOWER);
        self.heal("all");
        self.switch_load("on");
    }

    /// The follower cannot store its new term. An unchanged dqlite then needs the restart.
    fn transfer_to_full_disk(&mut self) {
        let leader = self.pick_leader();
        let follower = self.pick_follower();
        self.switch_load("off");
        self.fault(NO_SPACE, &follower, None);
        self.push(WrittenStep {
            transfer: Some(follower.clone()),
            via: Some(leader),
            expect: Some(Expected::Any),
            ..WrittenStep::default()
        });
        self.heal("all");
        self.end(KILL, follower);
        self.switch_load("on");
    }

    /// Without a load, raft writes nothing. A file that the daemon overwrites in place is left empty.
    fn kill_on_full_disk(&mut self) {
        let follower = self.pick_asked(Asked::Follower);
        self.switch_load("off");
        self.fault(NO_SPACE, &follower, Some(FULL_DISK.to_owned()));
        self.wait(TIME_TO_REFRESH_FILES);
        self.end(KILL, follower);
        self.heal(FULL_DISK);
        self.switch_load("on");
    }

    fn join_during_promotion(&mut self) {
        let leader = self.pick_leader();
        let promoted = self.pick(Pick::NonVoter, "non-voter");
        self.push(WrittenStep {
            fault: Some(format!("{KILL}:{promoted}")),
            duration: Some(TIME_OF_PROMOTION.to_owned()),
            ..WrittenStep::default()
        });
        self.send("add", &leader);
        // The leader's own adjustment of the roles may come first.
        self.push(WrittenStep {
            assign: Some(promoted),
            role: Some(Role::Voter),
            via: Some(leader),
            r#as: Some(PROMOTION.to_owned()),
            background: true,
            expect: Some(Expected::Any),
            ..WrittenStep::default()
        });
        self.join_within(Asked::Leader, Some(TIME_TO_JOIN_AFTER_REFUSAL));
        self.push(WrittenStep {
            r#await: Some(PROMOTION.to_owned()),
            ..WrittenStep::default()
        });
        self.heal("all");
    }

    /// Returns the node that joins.
    pub(super) fn join(&mut self, asked: Asked) -> String {
        self.join_within(asked, None)
    }

    fn join_within(&mut self, asked: Asked, within: Option<&str>) -> String {
        let via = self.pick_asked(asked);
        let node = self.outside.remove(0);
        self.push(WrittenStep {
            join: Some(node.clone()),
            via: Some(via),
            within: within.map(str::to_owned),
            ..WrittenStep::default()
        });
        self.members += 1;
        self.has_former_member = false;
        node
    }

    pub(super) fn remove(&mut self, removed: Removed, asked: Asked, force: bool) {
        let leader = self.pick_leader();
        let subject = match (removed, self.dead.clone()) {
            (Removed::Leader, _) => leader.clone(),
            (Removed::NonVoter, _) => self.pick(Pick::NonVoter, "non-voter"),
            (Removed::Dead, Some(dead)) => dead,
            (Removed::Follower | Removed::Dead, _) => self.pick_follower(),
        };
        let via = match asked {
            Asked::Leader => leader,
            Asked::Follower => self.pick_follower(),
            Asked::Itself => "itself".to_owned(),
        };
        self.cast.subject = Some(subject.clone());
        self.push_removal(subject, Some(via), force);
    }

    pub(super) fn push_removal(&mut self, member: String, via: Option<String>, force: bool) {
        self.push(WrittenStep {
            remove: Some(member.clone()),
            via,
            force,
            ..WrittenStep::default()
        });
        self.members -= 1;
        // A node that was never a member joins first, since it needs no wipe.
        self.outside.push(member);
    }

    fn transfer(&mut self, from: &str, to: &str) {
        self.push(WrittenStep {
            transfer: Some(to.to_owned()),
            via: Some(from.to_owned()),
            ..WrittenStep::default()
        });
    }

    fn procedure(&mut self, procedure: NamedProcedure) {
        let leader = self.pick_leader();
        let subject = self.pick_follower();
        // A recovery is for a cluster that has lost its quorum, so all other members are lost first.
        if procedure.has(ClusterChange::DropsOthers) {
            let others = [vec![leader], self.pick_others()].concat();
            self.push(WrittenStep {
                lose: Some(others.join("+")),
                ..WrittenStep::default()
            });
        }
        self.cast.subject = Some(subject.clone());
        self.push(procedure.step(subject));
    }

    /// Writes these steps, which get the leader and a follower, for a time in which a client has a transaction open.
    fn in_transaction(&mut self, steps: fn(&mut Self, &str, &str)) {
        let leader = self.pick_leader();
        let follower = self.pick_follower();
        self.push(WrittenStep {
            r#as: Some(OPEN_WRITE.to_owned()),
            background: true,
            expect: Some(Expected::Any),
            ..sending("held-add", &follower)
        });
        self.wait(TIME_TO_OPEN_TRANSACTION);
        steps(self, &leader, &follower);
        self.push(WrittenStep {
            r#await: Some(OPEN_WRITE.to_owned()),
            ..WrittenStep::default()
        });
    }
}
