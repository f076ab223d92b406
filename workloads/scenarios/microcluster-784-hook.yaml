title: A failed PreJoin hook leaves the joiner in the leader's truststore
link: https://github.com/canonical/microcluster/issues/784
summary: >-
  n3's PreJoin hook fails, and the join is reverted. The next heartbeat would hide what is left, so heartbeats are rare
  here.
symptoms: n3 is in the leader's truststore and nowhere else. Until the next heartbeat, the leader refuses tokens.
root-cause: The leader first deletes the entry on the followers, which never had it, and stops at their error.
fault-type: error of a hook; no crash
workload: one failing join into two members, beside a few writes
versions:
  affected: microcluster v2.2.1, v2.2.4, v3.1.0
  fixed: in none of these
  seen-here: [v2.2.1 on trixie, v2.2.4 on trixie, v3.1.0 on forky]

options: {system: microcluster@v2.2.4, nodes: 4, initial: 2, rate: 2, heartbeat: 30s, settle: 3s}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - {join: n3, fail-by: pre-join-hook, expect: error}
  - {view: raft:n3:absent, via: leader, within: 10s, as: reverted, expect: any}
skip: [probes]

reproduced:
  - {invariant: three-source-agreement, matches: n3 in truststore}
false-alarm:
  summary: The revert has not finished.
  when:
    - {step: reverted, outcome: error}

variants:
  - name: v2.2.1
    summary: on a release without the consistency check
    options: {system: microcluster@v2.2.1}
