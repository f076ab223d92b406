title: 'three-source-agreement: member left pending in database+truststore, at cluster.Join'
summary: Failure 5ae53999 of run 20261225T123955Z-af16, shrunk from lanes 7, faults 21, clients 10, nodes 5, 20 s of add+join+list+read+rejoin+remove.
symptoms: three-source-agreement, no-pending, info-join-atomic, membership-progress, convergence-time
fault-type: kill
workload: membership
versions:
  affected: libdqlite0 1.11.1-1, libraft2 0.15.0-1, lxd 5.0.2-5+deb12u6, lxd-client 5.0.2-5+deb12u6
options:
  changes: none
  concurrency: 4
  nodes: 3
  rate: 2.0
  seed: '0x5646f'
  skip-operations: remove,list,add,read
  suite: bookworm
  system: lxd
  time-limit: 4s
  workload: membership
reproduced:
- signature: 5ae53999
lanes:
- name: kill-4
  fault: kill
  target: subject
  trigger: join/fn=github.com/lxc/lxd/lxd/cluster.Join
  schedule:
  - start: 0s
    duration: 4s
    order: 4 5 3 1 2
