title: After a power cut a new member does not start
link: https://github.com/canonical/microcluster/blob/v3.1.0/internal/rest/resources/control.go
summary: n2 loses every write that it has not synced, soon after it has joined, and is started again.
symptoms: The daemon of n2 ends at every start with "failed to find any PEM data".
root-cause: Certificates and keys are written without fsync, and an empty file is not made again.
fault-type: power cut
workload: a few writes to three members
versions:
  affected: microcluster v2.2.4, v3.1.0
  fixed: no fix is known
  seen-here: [v3.1.0 on forky]

options: {system: microcluster@v2.2.4, workload: set, nodes: 3, rate: 2, data-layer: true, recovery-timeout: 10s}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - {fault: lose-writes:n2, as: cut}
  - heal: cut

reproduced:
  - log: failed to find any PEM data
false-alarm:
  summary: Only writes that were never synced are lost. On a real machine the kernel would also write them after some time.
