title: A cluster of one cannot grow after its first join has failed
link: https://github.com/canonical/microcluster/blob/v3.1.0/internal/rest/resources/cluster.go
summary: The only member admits n2, whose join then fails because its port is taken. No process is killed.
symptoms: >-
  n2 stays PENDING. Tokens are refused, and so is its removal: "Cannot leave a cluster with 1 members".
root-cause: The revert is a removal, and a removal is refused while raft has one member, whichever member it is about.
fault-type: an error in a join; no crash
workload: one failing join into one member, beside a few writes
versions:
  affected: microcluster v2.2.1, v2.2.4, v3.1.0
  fixed: no fix is known
  seen-here: [v3.1.0 on forky]

options: {system: microcluster@v2.2.4, nodes: 3, initial: 1, rate: 2}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - {join: n2, fail-by: port-taken, expect: error}
  - wait: 3s
  - {remove: n2, force: true, via: n1, within: 15s, expect: any, as: removal}
skip: [probes]

reproduced:
  - all:
      - {invariant: no-pending, matches: n2}
      - {step: removal, outcome: error, matches: Cannot leave a cluster with 1 members}
false-alarm:
  summary: The member does not serve, so it could not have cleaned up.
  when:
    - invariant: progress-after-heal
