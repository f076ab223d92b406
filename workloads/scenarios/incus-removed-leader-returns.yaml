title: A leader that is removed is added to raft again
link: https://github.com/lxc/incus/blob/v7.0.1/internal/server/cluster/upgrade.go
summary: >-
  The leader removes itself. It is paused between leaving raft and deleting its row, until the next leader has sent a
  heartbeat. The pause only makes certain what also happens without a fault.
symptoms: The removed node stays in raft, and the leader logs "Unaccounted raft node(s)" at every heartbeat.
root-cause: >-
  The next leader finds a row without a raft member, and adds the member. Nothing removes it once the row is gone.
fault-type: delay of the leader; no crash
workload: one removal from four members, beside a few writes
versions:
  affected: Incus 7.0.2, LXD 5.0.2
  fixed: no fix is known
  seen-here: [Incus 7.0.2 on forky]

# The product's default threshold. With a shorter one the paused node can count as offline, and is then not added.
options: {system: incus, nodes: 5, initial: 4, rate: 2, offline-threshold: 20s}
constants: {cluster: github.com/lxc/incus/internal/server/cluster}
suites:
  forky:
    constants: {cluster: github.com/lxc/incus/v7/internal/server/cluster}

steps:
  - {pick: leader, as: old}
  - {pick: follower, as: observer}
  - {fault: pause:$old@remove/fn=$cluster.Purge, as: delay}
  - {remove: $old, via: $old, background: true, expect: any, as: removal}
  - await: delay
  - {view: raft:$old:absent, via: $observer, within: 10s, expect: any}
  - {view: raft:$old:there, via: $observer, within: 20s, expect: any}
  - heal: delay
  - await: removal
skip: [probes]

reproduced:
  - all:
      - {invariant: three-source-agreement, matches: in raft.*not in database}
      - log: Unaccounted raft node
false-alarm:
  summary: The other members do not recover, so they could not have cleaned up.
  when:
    - invariant: progress-after-heal
