title: A member that was renamed is still trusted after its removal
link: https://github.com/lxc/incus/blob/v7.0.1/internal/server/cluster/membership.go#L1160
summary: One of three members is renamed, and then removed.
symptoms: All members keep its server certificate, under its first name.
root-cause: A rename leaves the certificate's name as it is, and a removal deletes the certificate by the member's name.
fault-type: none
workload: one rename and one removal, beside a few writes
versions:
  affected: Incus 7.0.2, LXD 5.0.2
  seen-here: [Incus 7.0.2 on forky]

options: {system: incus, nodes: 4, initial: 3, rate: 2}

steps:
  - rename: n3
  - wait: 3s
  - remove: n3
skip: [probes]

reproduced:
  - invariant: ok-remove-complete
false-alarm:
  summary: None is known.
