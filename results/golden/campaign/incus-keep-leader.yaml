# Incus 7.0.2 without faults, with every default change but the removal of the leader.
seeds: 10
options: { time-limit: 30s, changes: "remove-dead,retry-failed,rejoin,join-while-down,concurrent" }
matrix:
  - { system: incus, suite: forky }
