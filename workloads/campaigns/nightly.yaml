# What .github/workflows/nightly.yml runs. The time budget holds for each shard.
budget: { time: 90m }
seeds: 3
known: known.yaml
options:
  suite: [bookworm, trixie]
  time-limit: 60s
matrix:
  # Failures that are known to come. If one is not seen again, it was fixed or the harness has gone blind.
  - system: lxd
    priority: 1
    seeds: 1
    changes: rejoin
    interval: 4s/2s
    time-limit: 30s
    settings:
      - { suite: bookworm, nemesis: "kill:subject@join/fn=github.com/lxc/lxd/lxd/cluster.Join" }
      - { suite: trixie, nemesis: "kill:subject@join/fn=github.com/canonical/lxd/lxd/cluster.Join" }

  # A rolling upgrade.
  - { system: dqlite, suite: bookworm, upgrade-to: trixie, nemesis: partition, priority: 1, seeds: 1 }

  # Blocks take turns, and each of the four shards makes every fourth run. With five blocks of at least four
  # configurations, a shard reaches all of them in its first five runs.
  - system: dqlite
    workload: membership
    nemesis: [partition, "kill:leader", [partition, pause]]
    nodes: [5, 7]

  - system: dqlite
    workload: [bank, register, append]
    nemesis: [partition, "kill:minority"]

  - system: lxd
    workload: membership
    nemesis: [partition, "kill:subject@join+0ms..1200ms", "kill:leader@remove"]
    # Defaults never enter some paths of recovery, such as replacing a voter without a stand-by.
    settings:
      - {}
      - { max-standby: 0 }
      - { max-voters: 5, nodes: 7, initial: 5 }

  - system: incus
    suite: trixie
    workload: membership
    nemesis: [partition, "kill:subject@join+0ms..1200ms", "kill:leader@remove"]
    settings: [{}, { max-standby: 0 }]

  - system: microcluster
    suite: trixie
    workload: membership
    rate: 3
    nemesis: [partition, "kill:leader", "kill:subject@join+0ms..1200ms", "kill:leader@remove"]
exclude:
  # The largest labs run on one suite only.
  - { suite: bookworm, nodes: 7 }
