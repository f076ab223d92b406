title: The leader crashes when it is removed during writes
link: https://github.com/canonical/dqlite/issues/324
summary: >-
  The leader is removed from raft without handing over leadership, while clients keep it busy. The variants send the
  request through another member, use a cluster of two, and use LXD's own removal instead of dqlite's request.
symptoms: >-
  "appendLeaderCb: Assertion `entry->type == RAFT_CHANGE' failed" and SIGABRT. A build without assertions can only show
  a fatal signal; clients see their connections reset.
root-cause: >-
  A leader that is no longer in its own configuration leads until that change is committed. Raft asserted that the change
  is its last stored entry, but a client's write or barrier can follow it (canonical/raft pull request 231).
fault-type: a removal under load; slow disks or links of the followers delay its commit
workload: writes and reads from several clients
versions:
  affected: raft up to 0.11.2
  fixed: raft 0.11.3
  seen-here:
    - raft 0.11.2 with dqlite 1.9.0 and assertions, under LXD 5.0.2 and under go-dqlite 1.10.0's demo
options: {system: dqlite, workload: membership, nodes: 4, initial: 3, rate: 50, concurrency: 15, data-layer: true, time-limit: 2m}
constants: {through: n1}
steps:
  - {pick: leader, via: n1, as: old}
  - wait: 1s
  # A write that is still open at the removal would keep all others out until the removal is committed.
  - load: "off"
  - {fault: "stall-io/file=open-*:n2+n3", as: delay}
  - {remove: n1, via: $through, direct: true, within: 10s, expect: any, background: true}
  - {view: "raft:n1:absent", via: n1, within: 5s, expect: any}
  - load: "on"
  - wait: 1s
  - heal: delay
  - {view: "raft:n1:absent", via: n2, within: 10s}
skip: [recover, settle, probes, final-reads]
reproduced:
  - log: Assertion .entry->type == RAFT_CHANGE
  - {checker: crashes, matches: n1 died of SIGSEGV}
false-alarm:
  summary: >-
    A removed member ends or restarts, which also resets connections. Resets without an assertion or a fatal signal
    therefore do not count.
variants:
  - name: other-member
    summary: The request comes from a follower's node.
    constants: {through: n2}
  - name: two
    summary: A cluster of two, as in the published trace. The second member gets a vote first.
    options: {initial: 2}
    steps:
      - {assign: n2, role: voter, via: n1}
      - wait: 1s
      - load: "off"
      - {fault: "stall-io/file=open-*:n2", as: delay}
      - {remove: n1, via: $through, direct: true, within: 10s, expect: any, background: true}
      - {view: "raft:n1:absent", via: n1, within: 5s, expect: any}
      - load: "on"
      - wait: 1s
      - heal: delay
      - {view: "raft:n1:absent", via: n2, within: 10s}
  - name: lxd
    summary: LXD removes its leader, asked through the leader.
    options: {system: lxd, rate: 30, concurrency: 8, data-layer: false}
    steps: &lxd
      - {pick: leader, via: n1, as: old}
      - {fault: "slow/delay=50ms:n2+n3", as: delay}
      - {remove: $old, via: $through, within: 30s, expect: any, background: true}
      - {view: "raft:$old:absent", via: n2, within: 30s}
      - load: "off"
      - heal: delay
  - name: lxd-other-member
    summary: LXD removes its leader, asked through a follower.
    options: {system: lxd, rate: 30, concurrency: 8, data-layer: false}
    constants: {through: n2}
    steps: *lxd
  - name: lxd-two
    summary: LXD removes the leader of two members, asked through the other.
    options: {system: lxd, rate: 30, concurrency: 8, data-layer: false, initial: 2}
    constants: {through: n2}
    steps: *lxd
