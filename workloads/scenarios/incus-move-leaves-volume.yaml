title: The target dies while an instance moves to it, and no later move to it works
link: https://github.com/canonical/lxd/issues/17787
summary: >-
  The stopped instance kept-n3 moves from n3 to n1. n1 is killed as it begins to receive the files, and is started again.
symptoms: >-
  The instance is still on n3. Every later move of it to n1 fails with "Volume exists in database but not on storage".
root-cause: The target stores the volume's row before it has the files, and only its own process reverts that.
fault-type: crash of the target of a move
workload: one move among three members, beside a few writes
versions:
  affected: Incus 7.0.2
  fixed: no fix is known
  seen-here: [Incus 7.0.2 on forky]

options: {system: incus, suite: forky, holdings: true, nodes: 4, initial: 3, rate: 2}

steps:
  - {fault: "kill:n1@fn=github.com/lxc/incus/v7/internal/server/storage/drivers.(*dir).CreateVolumeFromMigration", as: crash}
  - {procedure: "move-resident:n3", expect: error}
  - heal: crash
skip: [probes]

reproduced:
  - {checker: holdings, witness: blocked}
false-alarm:
  summary: The cluster does not recover, so no move could have worked.
  when:
    - invariant: progress-after-heal
