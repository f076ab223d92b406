title: A removal that dies between raft's remove and the purge of the row is undone
link: https://github.com/canonical/lxd/blob/5ea6d3e0db7cce38cf9cf60bddb5a4db730914d4/lxd/cluster/membership.go
summary: >-
  The leader removes a member from raft, and is killed as it enters cluster.Purge, which would delete the member's row
  and certificate.
symptoms: >-
  The removal reports an error. The member is out of raft for a while, and then in it again without a join. All sources
  agree in the end, so only the steps see it.
root-cause: The intent to remove is not stored. The next leader finds a row without a raft node, and adds the node.
fault-type: crash of the leader
workload: one removal from four members, beside a few writes
versions:
  affected: LXD 5.0.2
  fixed: no fix is known
  seen-here: [LXD 5.0.2 on bookworm, LXD 5.0.2+git20231211 on trixie]

options: {system: lxd, nodes: 5, initial: 4, rate: 2}
constants: {cluster: github.com/canonical/lxd/lxd/cluster}
suites:
  bookworm:
    constants: {cluster: github.com/lxc/lxd/lxd/cluster}

steps:
  - {pick: leader, as: old}
  - {pick: follower, as: observer}
  - {pick: non-voter, as: leaver}
  - phase: the removal dies halfway
  - {fault: kill:$old@remove/fn=$cluster.Purge, as: crash}
  - {remove: $leaver, via: $old, expect: error}
  - {view: raft:$leaver:absent, via: $observer, within: 5s, as: left, expect: any}
  - phase: the cluster recovers
  - heal: crash
  - {view: raft:$leaver:there, via: $observer, within: 45s, as: back, expect: any}
skip: [settle, probes]

reproduced:
  - {step: back, outcome: ok}
false-alarm:
  summary: The member never left raft.
  when:
    - {step: left, outcome: error}
