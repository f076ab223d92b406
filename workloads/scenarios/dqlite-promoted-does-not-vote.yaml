title: A stand-by that misses its promotion refuses to vote
link: https://github.com/canonical/dqlite/blob/v1.18.7/src/raft/recv_request_vote.c
summary: >-
  The leader n1 promotes the stand-by n4, but only n2 stores that before n1 dies. The other three nodes run and reach each other.
symptoms: No leader is elected, and no write succeeds, until n1 returns.
root-cause: >-
  n2 has the longest log and needs three of four votes. A stand-by never gives up its leader, so recvRequestVote on n4
  rejects each request, and n4 could learn of its promotion only from a leader.
fault-type: a short partition during a role change, then the death of the leader
workload: writes after the leader has died
versions:
  affected: dqlite 1.18.7
  seen-here:
    - forky (dqlite 1.18.7)
options:
  {system: dqlite@app, workload: set, nodes: 4, rate: 10, concurrency: 4, roles-interval: 10m, strict-service: true, trace: true}
steps:
  - wait: 1s
  - load: "off"
  - wait: 2s
  - phase: only n2 stores the promotion
  - {fault: "partition:n1+n2", as: cut}
  - {assign: n4, role: voter, via: n1, within: 1s, expect: info}
  - phase: the leader dies
  # Its kernel would otherwise deliver the entry after the heal.
  - fault: partition:n1
  - fault: kill:n1
  - heal: cut
  - load: "on"
  - wait: 30s
reproduced:
  - {checker: service, witness: no-write}
false-alarm:
  summary: An election takes a few seconds. Only a time past the bound of the service counts.
