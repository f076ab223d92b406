title: A member that was behind when the cluster was edited lacks a write for good
link: https://github.com/canonical/lxd/issues/13524
summary: One of three members is down during one write. Then an address is changed with cluster edit on each, and that member is made the leader.
symptoms: An acknowledged write is missing.
root-cause: The edit appends a configuration to each member's log, with the term of its last entry. Raft takes it for the entry that the others have at that index.
fault-type: kill
workload: one write and one change of an address
versions:
  affected: Incus 7.0.2
  seen-here: [Incus 7.0.2 on forky]

options: {system: incus, nodes: 4, initial: 3, rate: 2}

steps:
  - wait: 1s
  - load: "off"
  - {fault: "kill:n3", as: down}
  - {send: add, via: n1}
  - readdress: n2
  - heal: down
  - {check: leader, via: n3, within: 30s}
  - transfer: n3
skip: [probes]

reproduced:
  - checker: set-full
false-alarm:
  summary: A write whose answer was lost may be missing, so only an acknowledged one counts.
