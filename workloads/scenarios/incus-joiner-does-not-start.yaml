title: A joiner that dies in cluster.Join no longer starts
link: https://github.com/lxc/incus/blob/v7.0.1/internal/server/cluster/membership.go
summary: n4 is killed after it has stored the cluster's raft members, before raft has added it, and is started again.
symptoms: The daemon of n4 ends at every start with "No node registered with address".
root-cause: >-
  The local table raft_nodes is committed first. With it the daemon takes itself for a member, and opening the database
  needs a row that is not pending.
fault-type: crash of the joiner
workload: one join into three members, beside a few writes
versions:
  affected: Incus 6.0.4 and 7.0.2, LXD 5.0.2 and 6.9
  fixed: no fix is known
  seen-here: [Incus 7.0.2 on forky]

options: {system: incus, nodes: 4, initial: 3, rate: 2, recovery-timeout: 10s}
constants: {cluster: github.com/lxc/incus/internal/server/cluster}
suites:
  forky:
    constants: {cluster: github.com/lxc/incus/v7/internal/server/cluster}

steps:
  - {fault: kill:n4@join/fn=$cluster.Join.func2, duration: 2s, as: crash}
  - {join: n4, within: 15s, expect: error}
  - await: crash
skip: [probes]

reproduced:
  - log: No node registered with address
false-alarm:
  summary: The other members do not recover, so they could not have cleaned up.
  when:
    - invariant: progress-after-heal
