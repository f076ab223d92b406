title: A promoted learner stays a learner in bbolt
link: https://github.com/etcd-io/etcd/issues/19557
summary: One member joins as a learner and is promoted. No fault is needed.
symptoms: The member list shows a voter, and the bucket members of every node has "isLearner":true.
root-cause: >-
  The promotion is not written to the backend. etcd 3.5 reads its members from the v2 store and so works on; 3.6 reads
  the backend.
fault-type: none
workload: one join into three members, beside a few writes
versions:
  affected: etcd 3.5.16
  fixed: not seen on 3.5.30
  seen-here: [etcd 3.5.16 on trixie]

options: {system: etcd, nodes: 5, initial: 3, rate: 2}

steps:
  - join: n4
skip: [probes]

reproduced:
  - {invariant: role-agreement, matches: n4 is voter .* but stand-by in database}
false-alarm:
  summary: The join does not succeed, so the learner may never have been promoted. The try then does not count.
