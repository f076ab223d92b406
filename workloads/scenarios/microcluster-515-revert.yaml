title: A joiner that dies in its reverter stays pending
link: https://github.com/canonical/microcluster/pull/515
summary: >-
  The leader admits n4, whose join then fails because its port is taken. n4 is killed as it enters the reverter, and is
  started again.
symptoms: >-
  n4 has a PENDING row, is in the leader's truststore, and is not in raft. Releases with the consistency check then refuse
  tokens, joins and removals until a forced removal.
root-cause: The revert of a failed join runs in the joiner's process, and is not stored.
fault-type: crash of the joiner
workload: one failing join into three members, beside a few writes
versions:
  affected: microcluster v2.2.1, v2.2.4, v3.1.0
  fixed: no fix is known; the linked change detects the state
  seen-here: [v2.2.1 on trixie, v2.2.4 on trixie, v3.1.0 on forky]

options: {system: microcluster@v2.2.4, nodes: 4, initial: 3, rate: 2}
constants: {module: github.com/canonical/microcluster/v2}
suites:
  forky:
    options: {system: microcluster@v3.1.0}
    constants: {module: github.com/canonical/microcluster/v3}

steps:
  - {fault: kill:n4@join/fn=$module/internal/rest/resources.controlPost.func1, as: crash}
  - {join: n4, fail-by: port-taken, expect: error}
  - heal: crash
skip: [probes]

reproduced:
  - all:
      - {invariant: no-pending, matches: n4}
      - {invariant: three-source-agreement, matches: n4 .*not in raft}
false-alarm:
  summary: The other members do not recover, so they could not have cleaned up.
  when:
    - invariant: progress-after-heal

variants:
  - name: v2.2.1
    summary: on a release without the consistency check
    options: {system: microcluster@v2.2.1}
