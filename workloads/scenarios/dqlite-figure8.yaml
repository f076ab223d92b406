title: A committed write of an earlier term is overwritten
link: https://github.com/canonical/raft/issues/220
summary: >-
  Figure 8 of the Raft paper, with three voters. A and then B each lead and store one write that reaches no other node.
  A leads again, copies its write to C, and a client reads it. Then B, whose entry has the higher term, wins C's vote.
symptoms: >-
  The new leader lacks a row that was read. Raft shuts down on A and C, whose traces report a conflict with a committed
  entry, and the cluster accepts no more writes.
root-cause: >-
  A leader committed entries of earlier terms by counting their replicas, and appended no entry of its own term when it
  was elected (raft commits 524f735 and 29bb302).
fault-type: three partitions in turn
workload: single writes and reads; any other write would commit the entry properly
versions:
  affected: raft up to 0.16.0
  fixed: raft 0.17.1
  seen-here:
    - bookworm (raft 0.15.0, dqlite 1.11.1)
    - raft 0.15.0 with assertions
options: {system: dqlite, workload: set, nodes: 3, rate: 10, concurrency: 3, trace: true, time-limit: 3m}
steps:
  - wait: 1s
  - load: "off"
  - {pick: leader, as: a}
  - {pick: follower, as: b}
  - {pick: follower, as: c}
  - wait: 1s
  - phase: A stores a write alone
  - {fault: "partition:$a", as: a-alone}
  - {send: add, via: $a, within: 1s, expect: info}
  - phase: B stores another at the same index
  - {pick: leader, via: $b+$c, as: b}
  - {pick: member, as: c}
  - {fault: "partition:$b", as: b-alone}
  - {send: add, via: $b, within: 1s, expect: info}
  - phase: A copies its write to C
  - heal: a-alone
  - {pick: leader, via: $a+$c, as: third, within: 40s}
  - wait: 2s
  - {send: read, via: $third}
  - phase: B and C elect a leader
  - {fault: "partition:$a", as: a-alone-again}
  - heal: b-alone
  - {check: leader, via: $b, within: 40s}
  - heal: all
  - {send: add, via: $b, within: 3s, expect: any}
skip: [recover, final-reads]
reproduced:
  - {checker: raft-rules, witness: committed-entry-lost}
  - log: conflicts with committed entry|conflicting terms [0-9]+ and [0-9]+ for entry .* shutdown
false-alarm:
  summary: Both single writes time out, so either may be missing. Only a conflict with a committed entry counts.
