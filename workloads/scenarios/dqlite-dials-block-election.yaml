title: Dials to peers that are cut off delay an election
link: https://github.com/canonical/go-dqlite/blob/master/internal/bindings/server.go
summary: Two of five voters are cut off, and all five restart. The other three run and reach each other.
symptoms: No leader is elected, and no write succeeds, for about 13 s.
root-cause: >-
  go-dqlite dials raft's peers one at a time, under one lock, for up to 5 s each. The requests for votes wait behind
  the dials to the two that do not answer.
fault-type: a partition, and a crash of all nodes
workload: inserts
versions:
  affected: go-dqlite 1.11.5
  seen-here: [go-dqlite 1.11.5 on bookworm]

options:
  system: dqlite@app
  workload: set
  nodes: 5
  voters: 5
  network-latency: 70ms
  roles-interval: 1s
  rate: 10
  strict-service: true
  # The default bound allows for these dials.
  service-bounds: no-write=8s

steps:
  - wait: 2s
  - {fault: "partition:n1+n2|n3+n4+n5", as: cut}
  - {fault: "kill:all", as: down}
  - heal: down
  - wait: 24s
skip: [settle, probes]

reproduced:
  - {checker: service, witness: no-write}
false-alarm:
  summary: A busy machine can delay an election too. The checker subtracts the time that the nodes waited for a processor.
