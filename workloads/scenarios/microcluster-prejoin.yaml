title: A node cannot join again after its PreJoin hook has failed
link: https://github.com/canonical/microcluster/issues/784
summary: >-
  After upstream's test prejoin, on real nodes. n3's hook fails once. The members must forget n3, and its next join must
  succeed. The harness deletes n3's state before that join, so this tests the members' cleanup and not the joiner's.
symptoms: n3 stays in a source, or its second join is refused.
root-cause: The revert of a join must undo a row, truststore entries and a raft change.
fault-type: error of a hook; no crash
workload: a failing join and its retry, beside a few writes
versions:
  affected: none is known; this is a regression test

options: {system: microcluster@v2.2.4, nodes: 4, initial: 2, rate: 2}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - {join: n3, fail-by: pre-join-hook, expect: error}
  - {view: database:n3:absent, via: leader, assert: ok}
  - {view: raft:n3:absent, via: leader, assert: ok}
  - {view: truststore:n3:absent, via: leader, assert: ok}
  - {join: n3, assert: ok}
skip: [probes]

reproduced:
  - invariant: three-source-agreement
  - invariant: ok-join-durable
false-alarm:
  summary: A truststore entry that the next heartbeat deletes is microcluster-784-hook. The steps wait for that heartbeat.
