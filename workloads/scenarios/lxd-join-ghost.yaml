title: A joiner that dies between LXD's accept and raft's add stays half joined
link: https://github.com/canonical/lxd/blob/5ea6d3e0db7cce38cf9cf60bddb5a4db730914d4/lxd/cluster/membership.go
summary: >-
  The leader accepts n4 and writes its pending row. n4 is killed as it enters cluster.Join, before it asks raft to
  add it, and is started again.
symptoms: >-
  n4 is pending in the table nodes and trusted by every member, but absent from raft and from lxc cluster list.
root-cause: A join is several transactions, and only the joiner's own process completes or reverts them.
fault-type: crash of the joiner
workload: one join into three members, beside a few writes
versions:
  affected: LXD 5.0.2
  fixed: no fix is known
  seen-here: [LXD 5.0.2 on bookworm, LXD 5.0.2+git20231211 on trixie]

options: {system: lxd, nodes: 4, initial: 3, rate: 2}
constants: {cluster: github.com/canonical/lxd/lxd/cluster}
suites:
  bookworm:
    constants: {cluster: github.com/lxc/lxd/lxd/cluster}

steps:
  - {fault: kill:n4@join/fn=$cluster.Join, as: crash}
  - {join: n4, expect: error}
  - heal: crash
skip: [probes]

reproduced:
  - all:
      - {invariant: no-pending, matches: n4}
      - {invariant: three-source-agreement, matches: n4 .*not in raft}
false-alarm:
  summary: The other members do not recover, so they could not have cleaned up.
  when:
    - invariant: progress-after-heal
