title: Two leaders are elected in one term
link: https://github.com/canonical/raft/issues/386
summary: >-
  The log of n3, one of three voters, stalls on disk while two stand-bys become voters. Then n2 and n3 are cut off. With
  n2's vote n3 has a majority of the three voters that it knows, while the other side elects a leader with three of five.
symptoms: >-
  Two nodes lead in the same term. When they meet: "recvAppendEntries: Assertion `r->state == RAFT_FOLLOWER || r->state ==
  RAFT_CANDIDATE' failed".
root-cause: >-
  A follower applies a configuration once it is stored, but a candidate advertised entries that were only in memory. It
  could win with an up-to-date log and an outdated set of voters (raft commits a54636b and 634cb11).
fault-type: stalled log writes, role changes, partition, leadership transfer
workload: none during the election, so that n2's log is no longer than n3's
versions:
  affected: raft up to 0.17.1
  fixed: raft 0.18.0
  seen-here:
    - bookworm (raft 0.15.0, dqlite 1.11.1)
    - raft 0.15.0 with assertions
options:
  system: dqlite@app
  workload: membership
  nodes: 6
  initial: 5
  # go-dqlite must not change roles by itself.
  roles-interval: 10m
  data-layer: true
  sample-interval: 1s
  time-limit: 3m
steps:
  - load: "off"
  # Both candidates lead once beforehand. A first connection would wait behind attempts to reach the other side.
  - {assign: n4, role: voter, via: n1}
  - {view: "raft:n4:voter", via: n4}
  - transfer: n4
  - transfer: n3
  - transfer: n1
  - {assign: n4, role: stand-by, via: n1}
  - {view: "raft:n4:stand-by", via: n3}
  - {fault: "stall-io/file=open-*:n3", as: disk}
  - {assign: n4, role: voter, via: n1}
  - {assign: n5, role: voter, via: n1}
  - {view: "raft:n5:voter", via: n2}
  - wait: 1s
  - {fault: "partition:n2+n3", as: cut}
  - transfer: n4
  - wait: 12s
  - heal: cut
  - wait: 2s
skip: [recover, settle, probes, final-reads]
reproduced:
  - invariant: one-leader-per-term
  - {checker: raft-rules, witness: minority-election}
  - log: "recvAppendEntries: Assertion .r->state == RAFT_FOLLOWER"
false-alarm:
  summary: A leader that was cut off leads on for an election timeout, in an older term. Only equal terms count.
