title: A follower that cannot store a snapshot appends the entries after it
link: https://github.com/canonical/dqlite/blob/v1.18.7/src/raft/replication.c
summary: >-
  A follower lags so far that its leader sends a snapshot, while the follower's disk is full. The disk gets room again,
  the follower receives a few entries, and it is killed.
symptoms: The follower's files have those entries at the indexes of the ones that it has missed.
root-cause: >-
  Raft moves its log in memory to the snapshot before it writes that, and does not move it back after an error.
fault-type: a partition, a full disk, and a kill
workload: inserts
versions:
  affected: dqlite 1.18.7
  seen-here: [dqlite 1.18.7 on forky]

options: {system: dqlite@app, workload: set, nodes: 3, rate: 30, snapshot-threshold: 64, snapshot-trailing: 64, data-layer: true, recovery-timeout: 20s, restarts: 1}

steps:
  - {pick: leader, as: leader}
  - {pick: follower, as: victim}
  - wait: 2s
  # The leader's next snapshot would repair the follower, so the writes are counted from here on.
  - load: "off"
  - phase: the follower lags
  - {fault: partition:$victim, as: cut}
  - repeat: 140
    steps:
      - {send: add, via: $leader}
  - phase: the snapshot is not stored
  - {fault: "io-error/errno=ENOSPC/ops=write:$victim", as: errors}
  - heal: cut
  - wait: 8s
  - heal: errors
  - repeat: 3
    steps:
      - {send: add, via: $leader}
  - wait: 2s
  - phase: the follower loads its log
  - {fault: kill:$victim, as: down}
  - heal: down
  - wait: 3s

reproduced:
  - {checker: raft-rules, witness: logs-differ}
false-alarm:
  summary: None is known.
