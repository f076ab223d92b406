title: Two members leave while the third is behind, and no leader is ever elected
link: https://github.com/openvswitch/ovs/commit/9d15da43b
summary: A follower is killed and misses a write. Both others are asked to leave, and it is started again.
symptoms: No server leads, and every write fails, until one of the two is restarted.
root-cause: >-
  A server that is leaving does not stand for election, and neither votes for the third, whose log is shorter.
fault-type: crash of a follower
workload: two removals from three members, beside a few writes
versions:
  affected: Open vSwitch 3.5.0
  fixed: commit 9d15da43b; not seen on 4.0.0
  seen-here: [Open vSwitch 3.5.0 on trixie]

options: {system: ovsdb, nodes: 5, initial: 3, rate: 2, change-timeout: 15s, recovery-timeout: 10s}

steps:
  - {pick: leader, as: first}
  - {pick: follower, as: second}
  - {pick: follower, as: behind}
  - {fault: kill:$behind, as: crash}
  - {check: write, via: $first}
  - {remove: $first, via: $first, background: true, expect: any}
  - {remove: $second, via: $second, background: true, expect: any}
  - wait: 2s
  - heal: crash
  - {check: write, via: $behind, within: 30s, expect: any, as: service}
skip: [probes, final-reads]

reproduced:
  - {step: service, outcome: error}
false-alarm:
  summary: An election that takes more than 30 s on a starved machine looks the same.
