//! Kinds of witnesses that are neither general terms, transaction anomalies nor log patterns.

use super::{Term, term};

macro_rules! findings {
    ($($kind:literal, $checkers:expr, $help:literal;)*) => {
        /// Each kind with the checkers that report it. A page lists only those of its witnesses.
        pub const FINDINGS: &[(Term, &[&str])] = &[$((term($kind, concat!("term-", $kind), $help), &$checkers),)*];
    };
}

findings! {
    "not-linearizable", ["linearizable", "fifo-queue"], "No order of the operations respects both real time and the model.";
    "lost-write", ["linearizable", "lost-writes"], "An acknowledged write is missing from later reads.";
    "failed-write-read", ["linearizable"], "A read returned the value of a write that had failed.";
    "cas-should-have-failed", ["linearizable"], "A compare-and-set succeeded against a value that had been overwritten.";
    "stale", ["set-full"], "A read missed an element that was known to be in the set and appeared again later.";
    "failed-present", ["set-full"], "The set holds an element whose add had failed.";
    "unexpected", ["set-full", "total-queue", "stream"], "An element appeared that was never added.";
    "duplicated", ["set-full", "total-queue", "unique-ids", "stream"], "An element or identifier appeared more often than it should.";
    "wrong-total", ["bank"], "The balances of one read do not add up to the total.";
    "negative", ["bank"], "A balance fell below zero.";
    "missing-account", ["bank"], "A read lacks an account.";
    "unexpected-account", ["bank"], "A read has an account that was never created.";
    "null-balance", ["bank"], "An account has no balance.";
    "out-of-bounds", ["counter"], "A read is lower or higher than the adds allow.";
    "two-owners", ["lock"], "Two processes held a lock at once.";
    "lease-expired", ["lock"], "A process held a lock past its lease, and another got the lock meanwhile.";
    "not-owner", ["lock"], "A process released a lock that it did not hold.";
    "aborted-read", ["weak-isolation", "stream"], "A transaction read a write of a transaction that failed (G1a).";
    "intermediate-read", ["weak-isolation"], "A transaction read a value that its writer overwrote before committing (G1b).";
    "initial-value-too-late", ["weak-isolation"], "A transaction read a key's initial value although it must have seen a write to it.";
    "causality-cycle", ["weak-isolation", "stream"], "Session order and reads form a cycle, so a transaction depends on itself.";
    "commit-order-cycle", ["weak-isolation"], "The reads force each of several transactions to commit before another, in a cycle.";
    "diverged", ["stream"], "Two operations were told of different entries at one position of a stream.";
    "skipped", ["stream"], "A reader got an entry of a stream without the one before it.";
    "read-went-back", ["stream"], "A reader got an entry for a position that it had passed.";
    "send-went-back", ["stream"], "A send got an earlier position than one that came before it.";
    "progress-went-back", ["stream"], "A notice of progress named a position before the one that the reader had reached or asked for.";
    "false-progress", ["stream"], "A reader was told that it had all entries up to a position, although it lacked one.";
    "split-batch", ["stream"], "A poll got only some of the entries that one send had put at one position.";
    "precommitted-read", ["stream"], "A transaction polled an entry that it had sent, and not yet committed.";
    "members-differ", ["final-reads"], "Members still returned different data after the last write and the settle time.";
    "not-recovered", ["availability"], "A node accepted no write within the recovery timeout after the last heal.";
    "data-gone", ["availability"], "At the end, a member kept answering that acknowledged data does not exist.";
    "data-unavailable", ["availability"], "At the end the members accepted writes, but none of them returned the acknowledged data.";
    "no-write", ["service"], "No write was acknowledged for longer than the system's bound, although a majority of the voters was connected and untouched.";
    "leader-changes", ["service"], "Leaders with a connected and untouched majority lost their lead more often in a minute than the system's bound.";
    "cut-off-leader", ["service"], "A leader without a majority answered its clients for longer than the system's bound.";
    "request-failed", ["requests"], "A valid request ended with an error, although the cluster could serve it.";
    "request-too-slow", ["requests"], "A valid request took longer than the system's bound, although the cluster could serve it.";
    "requests-stalled", ["requests"], "All members ran, and yet no data request of one name succeeded within the system's bound.";
    "start-exited", ["requests"], "A daemon exited by itself soon after it was started on the files that it had left.";
    "start-unready", ["requests"], "A daemon ran after its start, but did not serve within the system's bound although all members ran.";
    "stop-hung", ["requests"], "A daemon was asked to stop, and still ran after the system's bound, so the harness killed it.";
    "hook-skipped", ["requests"], "A join or removal did not run a hook that the system promises, or gave it other arguments.";
    "effect-late", ["requests"], "A join or removal succeeded, but a source that it must update on every member did not show it afterwards.";
    "voters-not-spread", ["voter-spread"], "At rest, the voters are in fewer failure domains than the system promises.";
    "crash", ["crashes"], "A process died of a signal such as SIGSEGV or SIGABRT, or dumped core while stopping.";
    "killed", ["crashes"], "A process was killed, and not by the harness; the OOM killer is a possible cause.";
    "exit", ["crashes"], "A process ended abnormally although the harness had not stopped it.";
    "core-dump", ["crashes"], "A process left a core dump on a node.";
    "sql-corrupt", ["sql-errors"], "The server answered that its database is malformed.";
    "sql-missing-table", ["sql-errors"], "The server answered that a table or column does not exist, although it was created.";
    "sql-misuse", ["sql-errors"], "The server refused a valid statement, or its parameters, as faulty.";
    "sql-garbled", ["sql-errors"], "The server's answer is no message of the protocol, or belongs to another request.";
    "sql-wrong-result", ["sql-errors"], "A query whose result is known beforehand returned another.";
    "sql-vacuum-refused", ["sql-errors"], "The server refused VACUUM, although its release supports it.";
    "diverged-table", ["replica-divergence"], "A table differs between nodes that applied the same log.";
    "corrupt-database", ["replica-divergence"], "A node's copy of the database fails SQLite's integrity check.";
    "digests-differ", ["digests"], "Members at rest have different values of a digest, such as the checksum of their data.";
    "revision-went-back", ["revisions"], "An answer had a lower revision than an earlier one, or a write did not raise it.";
    "revision-reused", ["revisions"], "Two concurrent writes got the same revision.";
    "malformed-log", ["raft-rules"], "A node's raft files overlap, have a gap, contradict each other or cannot be loaded.";
    "logs-differ", ["raft-rules"], "Two raft logs have an entry with the same index and term, but are not equal up to it.";
    "committed-entry-lost", ["raft-rules"], "A committed entry left a raft log, or the log of a later term lacks it.";
    "term-forgotten", ["raft-rules"], "The term in a node's raft files went back.";
    "vote-forgotten", ["raft-rules"], "The vote in a node's raft files changed or vanished within one term.";
    "minority-commit", ["raft-rules"], "A write was acknowledged although no majority of voters can have stored it.";
    "minority-election", ["raft-rules"], "A term has a leader although no majority of voters can have voted for it.";
    "unlogged-configuration", ["raft-rules"], "A node keeps using other members or roles than the newest ones in its raft log.";
    "half-a-member", ["three-source-agreement"], "Some sources list a member and others do not.";
    "ghost", ["no-ghost"], "A source lists a member that was removed or never joined.";
    "joined-and-gone", ["ok-join-durable"], "A source lacks a member whose join succeeded.";
    "remains-of-a-join", ["fail-join-clean"], "A source lists a member whose join was refused.";
    "half-a-join", ["info-join-atomic"], "A join of unknown outcome took effect in some sources only.";
    "removed-and-there", ["ok-remove-complete"], "A source lists a member whose removal succeeded.";
    "harmed-by-a-refused-remove", ["fail-remove-intact"], "A source lacks a member whose removal was refused.";
    "half-a-remove", ["info-remove-atomic"], "A remove of unknown outcome took effect in some sources only.";
    "token-used-twice", ["token-single-use"], "One join token admitted several members.";
    "no-legal-order", ["linearizable-membership"], "No order of the joins and removes explains the lists of members.";
    "resurrected", ["no-resurrection"], "A removed member came back without joining.";
    "quorum-given-away", ["quorum-safety"], "An accepted change left fewer running voters than a majority.";
    "two-leaders", ["one-leader-per-term"], "Two nodes led in the same raft term.";
    "many-changes", ["single-change"], "One entry of raft's log changed several members.";
    "two-configurations", ["config-prefix"], "Nodes hold different configurations at one index of raft's log.";
    "not-unique", ["id-unique", "identity-agreement"], "Two members share a value that should identify one, such as a raft id.";
    "mixed-identity", ["identity-agreement"], "Sources disagree about a member's name, address, certificate or raft id.";
    "roles-differ", ["role-agreement"], "Sources give one member different roles.";
    "voter-count", ["voter-target"], "The cluster settled with more or fewer voters than its target.";
    "still-inside", ["removed-is-out"], "A removed node can still read or write.";
    "no-progress", ["progress-after-heal"], "A live member accepts no write after healing.";
    "wrote-alone", ["progress-after-heal"], "A member runs as a cluster of its own, and accepts writes there.";
    "shown-offline", ["members-online"], "The product shows a member as offline although it runs.";
    "not-restored", ["restart-one-restores"], "Starting one of two stopped members did not restore service.";
    "change-refused", ["membership-progress"], "A join or remove did not succeed in the healed cluster.";
    "way-out-refused", ["membership-progress"], "A half-joined member can be neither joined again without a wipe nor removed by force.";
    "never-converged", ["convergence-time"], "The sources did not agree again after a join, remove or heal.";
    "hung", ["no-hang"], "An operation timed out while no fault was active.";
    "unfinished", ["procedures"], "An upgrade, a recovery or the like could not be finished in the healed cluster.";
    "old-release", ["procedures"], "A member does not run the release that it was upgraded to.";
    "old-identity", ["procedures"], "A source has a member's old name or address after it was changed.";
    "old-certificate", ["procedures"], "A member does not have the cluster's new certificate.";
    "accepted", ["wrong-requests"], "The product accepted a request that it must refuse, or a second daemon went on running.";
    "changed-members", ["wrong-requests"], "After a wrong request, a source has a new entry or lacks a member.";
    "changed-files", ["wrong-requests"], "A wrong request deleted or rewrote a file of a member.";
    "changed-roles", ["wrong-requests"], "A wrong request changed the role of a member.";
    "stopped-serving", ["wrong-requests"], "A member accepted a write before a wrong request, and none after it.";
    "no-restart", ["wrong-requests"], "After a wrong request, a member did not come back from its next restart.";
    "unanswered", ["wrong-requests"], "A wrong request hung, or the product's command crashed on it.";
    "object-lost", ["holdings"], "The API no longer lists an instance, a volume or another object that no request deleted.";
    "object-unexpected", ["holdings"], "The API lists an object that was deleted, or whose creation was refused.";
    "listed-twice", ["holdings"], "The API lists one object under two names, or on two members.";
    "lists-differ", ["holdings"], "The database and the API of the members do not list an object alike.";
    "wrong-state", ["holdings"], "An object has another name, member, state or snapshot than its requests allow.";
    "no-storage", ["holdings"], "An object is listed, but lacks its folder, its row of storage, its file or its bridge.";
    "contents-lost", ["holdings"], "An object or a snapshot lacks its files or has outdated ones, or the API cannot read them.";
    "unusable", ["holdings"], "An object is listed in a state of error, or a member fails to use it in the healed cluster.";
    "wrong-container", ["holdings"], "A container runs twice, runs although the API says that it does not, or the reverse.";
    "not-evacuated", ["holdings"], "An instance runs on an evacuated member, or stays there although another could take it.";
    "misplaced", ["holdings"], "An instance is on a member outside its cluster group.";
    "left-behind", ["holdings"], "A row or a folder belongs to no listed object. After an interrupted request that is only a warning.";
    "blocked", ["holdings"], "In the healed cluster, an interrupted request or its way out fails three times.";
    "two-clusters", ["procedures"], "The members that a recovery dropped have returned, and serve as a cluster of their own.";
}

pub fn findings() -> impl Iterator<Item = &'static Term> {
    FINDINGS.iter().map(|(term, _)| term)
}
