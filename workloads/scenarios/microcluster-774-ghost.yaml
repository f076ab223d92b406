title: A failed join leaves a ghost in dqlite
link: https://github.com/canonical/microcluster/pull/774
summary: >-
  n4's PreJoin hook fails after raft has added it. The leader is killed inside the revert, between deleting n4's row and
  removing n4 from raft. The linked change describes the same state, reached by an error in db.Join.
symptoms: n4 is in raft and not in the table. The consistency check refuses every token and join.
root-cause: A removal deletes the row before it changes raft, and nothing resumes it.
fault-type: crash of the leader
workload: one failing join into three members, beside a few writes
versions:
  affected: microcluster v2.2.1, v2.2.4, v3.1.0
  fixed: no fix is known; on v3.1.0 a forced removal with the address repairs it
  seen-here: [v2.2.1 on trixie, v2.2.4 on trixie, v3.1.0 on forky]

options: {system: microcluster@v2.2.4, nodes: 4, initial: 3, rate: 2}
constants: {dqlite: github.com/canonical/go-dqlite/v2}
suites:
  forky:
    options: {system: microcluster@v3.1.0}
    constants: {dqlite: github.com/canonical/go-dqlite/v3}

steps:
  - {pick: leader, as: old}
  - {fault: kill:$old@fn=$dqlite/client.(*Client).Remove, duration: 2s, as: crash}
  - {join: n4, fail-by: pre-join-hook, expect: error}
  - await: crash
skip: [probes]

reproduced:
  - {invariant: three-source-agreement, matches: n4 in .*raft.*not in database}
false-alarm:
  summary: The other members do not recover, so they could not have cleaned up.
  when:
    - invariant: progress-after-heal

variants:
  - name: v2.2.1
    summary: on a release without the consistency check
    options: {system: microcluster@v2.2.1}
