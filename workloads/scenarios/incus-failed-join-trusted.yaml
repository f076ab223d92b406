title: A failed join leaves its server certificate trusted
link: https://github.com/canonical/lxd/issues/18617
summary: The cluster has a network that needs a parent interface on each member, and the member_config of n4 names none. No process is killed.
symptoms: Every member keeps the certificate of n4 as that of a server, although n4 is no member.
root-cause: The joiner has its certificate trusted before it asks to be accepted, and no revert takes that back.
fault-type: a join with an incomplete configuration; no crash
workload: one failing join into three members, beside a few writes
versions:
  affected: Incus 6.0.4 and 7.0.2, LXD 5.0.2
  fixed: no fix is known
  seen-here: [Incus 7.0.2 on forky]

options: {system: incus, nodes: 4, initial: 3, rate: 2}

steps:
  - {shell: "incus network create outside --type macvlan parent=eth0 --target $HARNESS_NODE", via: n1+n2+n3}
  - {shell: "incus network create outside --type macvlan", via: n1}
  - {join: n4, expect: error, matches: Failed to initialize member}
skip: [probes]

reproduced:
  - {invariant: three-source-agreement, matches: n4 in truststore}
false-alarm:
  summary: The other members do not recover, so they could not have cleaned up.
  when:
    - invariant: progress-after-heal
