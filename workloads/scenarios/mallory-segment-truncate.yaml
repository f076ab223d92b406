title: A follower's truncation of its log is lost during a snapshot
link: https://github.com/canonical/raft/issues/372
summary: >-
  Five voters take frequent snapshots. The leader and one follower, S2, are cut off with uncommitted entries, and the
  leader is killed. The other three elect a leader and write. After the heal S2 must truncate those entries, while its slow
  disk is still writing a snapshot. Then S2 is restarted.
symptoms: >-
  "closed segment … is past last snapshot" at the restart, after which the server stays down; assertions in uv_truncate.c;
  data that differs between the nodes.
root-cause: >-
  Snapshots and truncations each wait at a barrier for open segments to close. A truncation's barrier is lost if a
  snapshot's is active, so the entries leave the log in memory and stay on disk, in front of the new ones.
  canonical/raft pull request 435 fixed that only for the case that nothing is appended during the snapshot.
fault-type: partition, kill, slow or full disk
workload: continuous writes
versions:
  affected: raft 0.15.0 to dqlite 1.18.7, possibly earlier
  fixed: no whole fix is known
  seen-here:
    - bookworm (raft 0.15.0, dqlite 1.11.1)
    - raft 0.15.0 with assertions
    - trixie (dqlite 1.18.1)
    - forky (dqlite 1.18.7)
options:
  system: dqlite@app
  workload: set
  nodes: 5
  voters: 5
  snapshot-threshold: 8
  # With fewer, the new leader sends S2 a snapshot instead of entries, and S2 truncates nothing.
  snapshot-trailing: 512
  network-latency: 100ms
  data-layer: true
  rate: 20
  concurrency: 5
  op-timeout: 1s
  recovery-timeout: 10s
  time-limit: 3m
constants: {disk: "stall-io/file=*snapshot*"}
steps:
  - {pick: leader, via: n1, as: old}
  # A disk stays full only while raft closes no segment.
  - load: "off"
  - {fault: "$disk:n2", as: disk}
  - load: "on"
  - wait: 2s
  - {fault: "partition:n1+n2", as: cut}
  - {send: add, via: n1, within: 500ms, expect: error}
  - {fault: "kill:n1", as: death}
  - {check: leader, via: n3+n4+n5}
  - wait: 1s
  - heal: cut
  - {check: leader, via: n2, within: 15s, expect: any}
  - wait: 1s
  # A further snapshot would cover the damaged part of the log.
  - load: "off"
  - wait: 1s
  - heal: disk
  - {fault: "stop:n2", as: restart, optional: true}
  - heal: restart+death
  - load: "on"
  - wait: 2s
reproduced:
  - log: closed segment [0-9-]+ is past last snapshot
  - log: uv_truncate\.c.*Assertion|Assertion .uv->truncate_work
  - checker: replica-divergence
  - {checker: raft-rules, matches: while it was taking a snapshot}
false-alarm:
  summary: >-
    "log mismatch -> truncate" alone is raft's normal repair, and a server may exit while its disk is full. Neither counts.
variants:
  - name: killed
    summary: S2 is killed instead of stopped. It loads its open segment behind the stale entry, at wrong indexes.
    # Rare snapshots and few writes, because a second snapshot would hide the damage.
    options: &rare {snapshot-threshold: 64}
    steps: &killed
      - load: "off"
      - {pick: leader, via: n1, as: old}
      - {fault: "$disk:n2", as: disk}
      # One of these starts the snapshot, and the later ones open a segment behind its barrier.
      - {repeat: 64, steps: [{send: add, via: n1}]}
      - {fault: "partition:n1+n2", as: cut}
      - {send: add, via: n1, within: 500ms, expect: error}
      - {fault: "kill:n1", as: death}
      - {check: leader, via: n3+n4+n5}
      - {repeat: 2, steps: [{send: add, via: n3}]}
      - heal: cut
      - {check: leader, via: n2, within: 15s, expect: any}
      - wait: 1s
      - heal: disk
      - wait: 1s
      - {fault: "kill:n2", as: restart}
      - heal: restart
      - {check: leader, via: n2, within: 15s, expect: any}
      # S2 takes this entry for one that it has. A second write to the same page would hide that.
      - {send: add, via: n3, within: 5s}
    skip: [recover]
  - name: lost-write
    summary: As killed, and then S2 becomes the leader. Its next write removes an acknowledged one from all nodes.
    options: *rare
    steps:
      - {repeat: 1, steps: *killed}
      # A transfer is an election, which another voter can win.
      - {repeat: 2, steps: [{transfer: n2, expect: any}]}
      - {send: add, via: n2}
    reproduced:
      - {checker: set-full, witness: lost}
  - name: slow-disk
    summary: All of S2's writes stall again and again, so the overlap is left to chance. Not seen to reproduce.
    options: {data-layer: false, data-size: 128MiB}
    constants: {disk: slow-io}
  - name: full-disk
    summary: S2's disk is full. Not seen to reproduce.
    options: {data-layer: false, data-size: 128MiB}
    constants: {disk: disk-full}
  - name: healthy-disk
    summary: No disk fault. Not seen to reproduce.
    options: {data-layer: false}
    steps:
      - {pick: leader, via: n1, as: old}
      - wait: 2s..3s
      - {fault: "partition:n1+n2", as: cut}
      - {send: add, via: n1, within: 500ms, expect: error}
      - {fault: "kill:n1", as: death}
      - {check: leader, via: n3+n4+n5}
      - wait: 1s
      - load: "off"
      - heal: cut
      - {check: leader, via: n2, within: 15s, expect: any}
      - wait: 1s
      - {fault: "stop:n2", as: restart, optional: true}
      - heal: restart+death
      - load: "on"
      - wait: 2s
