title: A node that cannot store its term leaves raft silently
link: https://github.com/canonical/dqlite/blob/v1.18.7/src/raft/tick.c
summary: Writes fail on both followers for a moment, in which each is asked to take over the leadership. Then the disks work again.
symptoms: All three processes run and log no error, but no leader is ever elected.
root-cause: >-
  If a term or a vote cannot be written, raft enters the state "unavailable", in which it drops every message. Only a restart leaves
  that state, and dqlite does not report it to the application.
fault-type: a passing write error during an election
workload: one insert
versions:
  affected: dqlite 1.18.7
  seen-here: [dqlite 1.18.7 on forky]

options: {system: dqlite@app, workload: set, nodes: 3, network-latency: 70ms, data-layer: true, recovery-timeout: 15s}

steps:
  # Without appends, only the writes of the elections fail.
  - load: "off"
  - {pick: leader, as: old}
  - {pick: follower, as: first}
  - {pick: follower, as: second}
  - {send: add, via: $old}
  - phase: elections on failing disks
  - {fault: "io-error/ops=write:$first+$second", as: errors}
  - {transfer: $first, within: 3s, expect: any}
  - {transfer: $second, within: 3s, expect: any}
  - heal: errors
skip: [final-reads]

reproduced:
  - {checker: availability, witness: not-recovered}
false-alarm:
  summary: None is known.
