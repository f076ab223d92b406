title: The target dies while an instance moves to it, and no later move to it works
link: https://github.com/canonical/lxd/issues/17787
summary: >-
  The target of a move has stored the row of the instance's volume when it dies. Nothing removes that row, so the
  product refuses every later move of the instance to that member.
versions:
  affected: Incus 7.0.2
  seen-here: [Incus 7.0.2]
options: {system: incus, suite: forky, holdings: true, nodes: 4, initial: 3, rate: 2}
steps:
  - {fault: "kill:n1@fn=github.com/lxc/incus/v7/internal/server/storage/drivers.(*dir).CreateVolumeFromMigration", as: crash}
  - {procedure: "move-resident:n3", expect: error}
  - heal: crash
skip: [probes]
reproduced:
  - {checker: holdings, witness: blocked}
