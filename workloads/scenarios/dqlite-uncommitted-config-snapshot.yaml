title: A node crashes when it rolls back a configuration after a snapshot
link: https://github.com/canonical/raft/issues/250
summary: >-
  Snapshots remove the last committed configuration from the log. The leader is cut off and stores a role change that it
  cannot commit. The others elect a leader and write. After the heal, the old leader must roll the change back.
symptoms: >-
  "membershipRollback: Assertion `entry != NULL' failed", or SIGSEGV without assertions. After a restart the node instead
  keeps a configuration that was never committed.
root-cause: >-
  The rollback looked for the committed configuration in the log only. At its start, a node also took its newest
  configuration for committed (raft commit baa8f52).
fault-type: partition during a role change
workload: writes until snapshots have replaced the start of the log, then single writes
versions:
  affected: raft up to 0.16.0
  fixed: raft 0.17.1
  seen-here:
    - bookworm (raft 0.15.0, dqlite 1.11.1)
    - raft 0.15.0 with assertions
options:
  system: dqlite@app
  workload: set
  nodes: 4
  snapshot-threshold: 8
  snapshot-trailing: 16
  # go-dqlite must not change roles by itself.
  roles-interval: 10m
  rate: 30
  concurrency: 4
  time-limit: 3m
steps:
  - load: "off"
  - {repeat: 30, steps: [{send: add, via: n1}]}
  - {fault: "partition:n1", as: cut}
  - {assign: n4, role: spare, via: n1, within: 1s, expect: error}
  - {view: "raft:n4:spare", via: n1, within: 2s}
  - {pick: leader, via: n2+n3, as: new}
  - {send: add, via: $new}
  - heal: cut
  # Heartbeats alone may not reveal the conflict.
  - {repeat: 3, steps: [{wait: 1s}, {send: add, via: $new}]}
  - {view: "raft:n4:stand-by", via: n1, as: rolled-back, within: 8s, expect: any}
skip: [recover, final-reads]
reproduced:
  - log: "membershipRollback: Assertion"
  - all: [{checker: crashes, matches: n1 died of SIGSEGV}, {step: rolled-back, outcome: error}]
false-alarm:
  summary: Until the new leader reaches it, the old one rightly lists its uncommitted configuration.
variants:
  - name: restart
    summary: The old leader restarts before the heal, and then never rolls the change back.
    steps:
      - load: "off"
      - {repeat: 30, steps: [{send: add, via: n1}]}
      - {fault: "partition:n1", as: cut}
      - {assign: n4, role: spare, via: n1, within: 1s, expect: error}
      - {view: "raft:n4:spare", via: n1, within: 2s}
      - {fault: "kill:n1", as: death}
      - {pick: leader, via: n2+n3, as: new}
      - {send: add, via: $new}
      - heal: cut+death
      - {check: leader, via: n1}
      - {repeat: 3, steps: [{wait: 500ms}, {send: add, via: $new}]}
      - {view: "raft:n4:stand-by", via: n1, as: rolled-back, within: 8s, expect: any}
      - {view: "raft:n4:stand-by", via: $new, as: committed, within: 2s}
    reproduced:
      - all: [{step: rolled-back, outcome: fail}, {step: committed, outcome: ok}]
