title: A member that dies while it takes its new address never starts again
link: https://github.com/canonical/microcluster/blob/v3.1.0/internal/recover/recover.go#L494
summary: After a change of its address, a member is killed in its first start, when it has unpacked the archive of the recovery.
symptoms: Every further start ends with "address … in info.yaml does not match".
root-cause: The archive is deleted before the new address is written to daemon.yaml, and nothing else writes it.
fault-type: kill at a function
workload: one change of an address, beside a few writes
versions:
  affected: microcluster v2.2.4, v3.1.0
  seen-here: [microcluster v3.1.0 on forky]

options: {system: microcluster@v3.1.0, nodes: 4, initial: 3, rate: 2, heartbeat: 1s}

steps:
  - {fault: kill:n3@readdress/fn=github.com/canonical/microcluster/v3/internal/recover.updateDaemonAddress, duration: 1s, as: crash}
  - {readdress: n3, expect: any}
  - wait: 3s
skip: [finish, recover, settle, probes, final-reads]

reproduced:
  - log: in info.yaml does not match
false-alarm:
  summary: None is known.
