title: A joiner that dies after it was accepted stays pending
link: https://github.com/lxc/incus/blob/v7.0.1/cmd/incusd/api_cluster.go
summary: >-
  The leader accepts n4 and writes its pending row. n4 is killed as it enters cluster.Join, and is started again.
symptoms: >-
  n4 is pending in the table nodes and trusted by every member, but absent from raft and from incus cluster list. A
  forced removal does not find it.
root-cause: Only the joiner's own process completes or reverts a join.
fault-type: crash of the joiner
workload: one join into three members, beside a few writes
versions:
  affected: Incus 6.0.4 and 7.0.2, LXD 5.0.2 and 6.9
  fixed: no fix is known
  seen-here: [Incus 7.0.2 on forky]

options: {system: incus, nodes: 4, initial: 3, rate: 2}
constants: {cluster: github.com/lxc/incus/internal/server/cluster}
suites:
  forky:
    constants: {cluster: github.com/lxc/incus/v7/internal/server/cluster}

steps:
  - {fault: kill:n4@join/fn=$cluster.Join, duration: 2s, as: crash}
  - {join: n4, expect: error}
  - await: crash
  - {remove: n4, force: true, via: leader, expect: any}
skip: [probes]

reproduced:
  - {invariant: no-pending, matches: n4}
false-alarm:
  summary: The other members do not recover, so they could not have cleaned up.
  when:
    - invariant: progress-after-heal
