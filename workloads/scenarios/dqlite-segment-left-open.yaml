title: A segment that could not be closed moves to the end of the log
link: https://github.com/canonical/dqlite/blob/v1.18.7/src/raft/uv_finalize.c
summary: >-
  Writes fail on a follower for two seconds. It catches up and takes a snapshot. Later it is stopped and started again,
  and then the leader dies.
symptoms: The follower loads old entries at the end of its log, wins the election, and takes the database back to them on every node.
root-cause: >-
  After a failed write, raft closes the open segment. If that fails too, the file stays open-N, and a start loads it
  after all closed segments.
fault-type: a passing write error, a restart, and the death of the leader
workload: inserts
versions:
  affected: dqlite 1.18.7
  seen-here: [dqlite 1.18.7 on forky]

# The first snapshot comes after the errors, so that they meet a segment with entries.
options: {system: dqlite@app, workload: set, nodes: 3, rate: 20, snapshot-threshold: 128, data-layer: true, recovery-timeout: 20s, restarts: 1}

steps:
  - {pick: leader, as: old}
  - {pick: follower, as: victim}
  - wait: 3s
  - phase: a segment stays open
  - {fault: "io-error/ops=write:$victim", as: errors}
  - wait: 2s
  - heal: errors
  - wait: 5s
  - load: "off"
  # A clean stop closes the current segment, so the one that was left open becomes the last.
  - phase: the follower loads its log
  - {fault: stop:$victim, as: down}
  - heal: down
  - wait: 2s
  - phase: the longest log wins
  - {fault: kill:$old, as: lost}
  - {check: leader, via: not $old}
  - heal: lost
  - load: "on"
  - wait: 3s

reproduced:
  - all:
      - {checker: raft-rules, witness: logs-differ}
      - {checker: set-full, witness: lost}
false-alarm:
  summary: None is known.

variants:
  - name: no-start
    summary: Without a snapshot that covers the segment, the follower no longer starts.
    options: {snapshot-threshold: 1024}
    steps:
      - {pick: follower, as: victim}
      - wait: 3s
      - {fault: "io-error/ops=write:$victim", as: errors}
      - wait: 2s
      - heal: errors
      - wait: 3s
      - {fault: stop:$victim, as: down}
      - heal: down
    reproduced:
      - {log: unexpected closed segment}
