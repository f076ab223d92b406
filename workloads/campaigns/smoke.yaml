# A few minutes on real nodes: each workload of dqlite under a fault, and membership on LXD.
budget: { time: 15m }
known: known.yaml
options: { time-limit: 15s, interval: 3s }
matrix:
  - system: [dqlite, lxd]
    workload: membership
    changes: none
    priority: 1
  - system: dqlite
    nodes: 3
    rate: 20
    settings:
      - { workload: bank, nemesis: "partition:leader" }
      - { workload: register, nemesis: "pause:leader", reads: log }
      - { workload: [set, append], nemesis: "pause:one" }
