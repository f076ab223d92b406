title: A removed peer comes back
link: https://github.com/nats-io/nats-server/commit/69aebe8de
summary: >-
  A dead follower is removed. The leader gets one more entry than the other follower, so that it wins the election
  after both are restarted.
symptoms: The leader's peers.idx keeps the removed peer. After the restart both servers have it again.
root-cause: >-
  The leader drops the peer from memory when it proposes the removal, and then finds nothing to write when it applies it.
fault-type: crash of all three servers, one after the other
workload: one removal from three members, beside a few writes
versions:
  affected: NATS 2.10.27
  fixed: commit 69aebe8de; not seen on 2.15.1
  seen-here: [NATS 2.10.27 on trixie]

options: {system: nats, nodes: 5, initial: 3, rate: 2}

steps:
  - {pick: leader, as: leader}
  - {pick: follower, as: removed}
  - {pick: follower, as: other}
  - fault: kill:$removed
  - {remove: $removed, via: $leader, force: true}
  - wait: 3s
  - {fault: kill:$other, as: follower-crash}
  - {check: write, via: $leader, within: 1s, expect: error}
  - {fault: kill:$leader, as: leader-crash}
  - heal: leader-crash
  - heal: follower-crash
skip: [probes]

reproduced:
  - invariant: no-resurrection
false-alarm:
  summary: The removal has an unknown outcome, so the peer may never have left. The try then does not count.
