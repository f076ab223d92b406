title: A member panics if it is stopped while it waits for the database
link: https://github.com/canonical/lxd/blob/lxd-6.9/lxd/api_cluster.go#L1617
summary: All three members are killed. One is started without the others, and then gets SIGTERM.
symptoms: The daemon ends with a nil pointer dereference below handoverMemberRole.
root-cause: The hand-over at a stop reads the global database, which a daemon that is still starting has not opened.
fault-type: stop of a member without a quorum
workload: none
versions:
  affected: LXD 6.9
  fixed: no fix is known
  seen-here: [LXD 6.9 from its checkout]

options: {system: lxd, rate: 1, nodes: 4, initial: 3}

steps:
  - load: off
  - {fault: kill:n2+n3, as: others}
  - {fault: kill:n1, as: first}
  - heal: first
  - wait: 5s
  - {shell: pkill -TERM -x lxd, via: n1}
  - wait: 15s
skip: [finish, recover, settle, probes, final-reads]

reproduced:
  - log: main\.getClusterMemberRolesAndEvacuatedMembers
false-alarm:
  summary: None is known.
