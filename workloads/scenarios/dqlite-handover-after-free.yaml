title: A leader crashes after it has tried to hand over to a member that is cut off
link: https://github.com/canonical/raft/issues/396
summary: The leader n1 is removed while n2 is cut off. It first offers the leadership to n2, and then to n3. Then the partition ends.
symptoms: n1 dies of SIGSEGV in libuv's loop, a few seconds after the partition has ended.
root-cause: >-
  The request to send TimeoutNow is a part of the request to transfer. dqlite frees that when the transfer times out, although the
  message still waits behind the entries for n2. Once it has been written, raft calls a function pointer in the freed memory.
fault-type: a partition of the first successor during the removal of the leader
workload: inserts, which fill the connection to n2
versions:
  affected: libraft 0.15.0
  seen-here: [bookworm (libraft2 0.15.0-1)]

options: {system: dqlite, suite: bookworm, workload: membership, nodes: 4, initial: 3, rate: 30, poison-memory: true}

steps:
  - wait: 1s
  - {transfer: n1, expect: any}
  - {fault: "partition:n2", as: cut}
  - wait: 2s
  - {remove: n1, background: true, expect: any}
  - wait: 6s
  - heal: cut
  - wait: 8s
skip: [settle, probes, final-reads]

reproduced:
  - {checker: crashes, matches: n1 died of SIGSEGV}
false-alarm:
  summary: None is known.
