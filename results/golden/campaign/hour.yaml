# One hour over dqlite and LXD, at low rates, with lanes that are known to fail among the others.
budget: { time: 1h }
seeds: 5
known: ../../../workloads/campaigns/known.yaml
options:
  suite: [bookworm, trixie]
  time-limit: 30s
matrix:
  - system: lxd
    rate: 2
    changes: rejoin
    interval: 4s/2s
    time-limit: 20s
    settings:
      - { suite: bookworm, nemesis: "kill:subject@join/fn=github.com/lxc/lxd/lxd/cluster.Join" }
      - { suite: trixie, nemesis: "kill:subject@join/fn=github.com/canonical/lxd/lxd/cluster.Join" }
  - system: lxd
    rate: 2
    changes: rejoin
    nemesis: partition:one
    max-standby: [0, 2]
  - system: dqlite
    rate: 5
    nemesis: [partition, "kill:leader"]
  - system: dqlite
    workload: bank
    nodes: 3
    rate: 20
    data-layer: true
    nemesis: "io-error/errno=EIO/ops=write+sync/share=30%:leader"
  - system: dqlite
    workload: register
    nodes: 3
    rate: 50
    concurrency: 6n
    op-timeout: 2s
    interval: 8s/6s
    time-limit: 60s
    nemesis: partition:leader
exclude:
  - { system: lxd, suite: bookworm, max-standby: 0 }
