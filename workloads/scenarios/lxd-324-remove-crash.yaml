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
fault-type: none; a membership change under load
workload: writes and reads from 12 clients, without a pause
versions:
  affected: raft up to 0.11.2
  fixed: raft 0.11.3
options: {system: dqlite, workload: membership, nodes: 4, initial: 3, rate: 0, concurrency: 15, time-limit: 2m}
constants: {through: n1}
steps:
  - {pick: leader, via: n1, as: old}
  # With slow followers, the leader stores further entries before its removal is committed.
  - {fault: "slow/delay=200ms:n2+n3", as: delay}
  - {remove: $old, via: $through, direct: true, within: 5s, expect: any}
  - load: "off"
  - heal: delay
  - {view: "raft:$old:absent", via: n2, within: 10s}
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
      - {fault: "slow/delay=200ms:n2", as: delay}
      - {remove: n1, via: n2, direct: true, within: 5s, expect: any}
      - load: "off"
      - heal: delay
      - {view: "raft:n1:absent", via: n2, within: 10s}
  - name: lxd
    summary: LXD removes its leader, asked through the leader.
    options: {system: lxd, rate: 30, concurrency: 8}
    steps: &lxd
      - {pick: leader, via: n1, as: old}
      - {fault: "slow/delay=50ms:n2+n3", as: delay}
      - {remove: $old, via: $through, within: 30s, expect: any, background: true}
      - {view: "raft:$old:absent", via: n2, within: 30s}
      - load: "off"
      - heal: delay
  - name: lxd-other-member
    summary: LXD removes its leader, asked through a follower.
    options: {system: lxd, rate: 30, concurrency: 8}
    constants: {through: n2}
    steps: *lxd
  - name: lxd-two
    summary: LXD removes the leader of two members, asked through the other.
    options: {system: lxd, rate: 30, concurrency: 8, initial: 2}
    constants: {through: n2}
    steps: *lxd
