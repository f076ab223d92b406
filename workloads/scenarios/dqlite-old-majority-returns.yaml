title: After a recovery the old majority returns, and there are two clusters
link: https://github.com/canonical/microk8s/issues/2898
summary: Two of three members are killed, and the third is reconfigured as a cluster of one. Then the two start again with their data.
symptoms: Both sides have a leader, and accept writes.
root-cause: Nothing in a reconfiguration keeps the old members from forming a majority; the operator must.
fault-type: crash of a majority
workload: one recovery, beside a few writes
versions:
  affected: every dqlite
  fixed: by design
  seen-here: [dqlite 1.11.1 on bookworm]

options: {system: dqlite, nodes: 4, initial: 3, rate: 5, settle: 5s}

steps:
  - wait: 2s
  - {fault: kill:n2+n3, as: lost}
  - recover: n1
  - load: off
  - heal: lost
  - wait: 10s

reproduced:
  - {checker: procedures, witness: two-clusters}
false-alarm:
  summary: None is known.
