title: After the cluster's certificate has expired, Incus shows running members as offline
link: https://github.com/lxc/incus/issues/2498
summary: The certificate is replaced by one that is valid for 15 s. After it has expired, the leader is asked for the members.
symptoms: The leader lists the other members as offline, although they run.
root-cause: Members verify the cluster's certificate when they connect to each other, also for heartbeats.
fault-type: none
workload: one change of the certificate in three members, beside a few writes
versions:
  affected: Incus 6.0.4
  seen-here: [Incus 6.0.4 on trixie]

options: {system: incus, nodes: 4, initial: 3, rate: 2, recovery-timeout: 10s}

steps:
  - {rotate-certificate: n1, valid-for: 15s}
  - wait: 20s
skip: [probes]

reproduced:
  - invariant: members-online
false-alarm:
  summary: On a starved machine, heartbeats can be late for long enough to look the same.
