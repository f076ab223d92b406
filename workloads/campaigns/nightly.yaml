# What .github/workflows/nightly.yml runs. The time budget holds for each shard.
budget: { time: 90m }
seeds: 3
known: known.yaml
options:
  # The newest releases. Debian's newest LXD is in trixie.
  suite: forky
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
  - { system: dqlite, suite: trixie, upgrade-to: forky, nemesis: partition, priority: 1, seeds: 1 }

  # Instances, volumes and networks beside joins and removals.
  - { system: incus, data-workload: instances, priority: 1, seeds: 1 }

  # Each release that the manual lists as tested and that no block below has. A test compares the two.
  - priority: 1
    seeds: 1
    nemesis: partition
    time-limit: 30s
    settings:
      - { system: dqlite, suite: bookworm }
      - { system: incus, suite: trixie }
      - { system: microcluster@v2.2.1, suite: trixie }
      - { system: microcluster@v2.2.4, suite: trixie }
      - { system: rabbitmq }
      - { system: galera, suite: trixie }
  - system: [etcd, ovsdb, nats, valkey]
    suite: [trixie, forky]
    priority: 1
    seeds: 1
    nemesis: partition
    time-limit: 30s

  # Blocks take turns, and each of the four shards makes every fourth run. With five blocks of at least four
  # configurations, a shard reaches all of them in its first five runs.
  - system: dqlite
    workload: membership
    nemesis: [partition, "kill:leader", [partition, pause]]
    nodes: [5, 7]

  - system: dqlite
    workload: [set, bank, register, append]
    interval: 4s
    # A leader that is cut off, and a power cut of all nodes, show most bugs of commit, truncation and durability.
    settings:
      - { nemesis: "partition:leader" }
      - { nemesis: "lose-writes:all", data-layer: true }
      - { system: dqlite@app, nemesis: [partition, kill], network-latency: 70ms, voters: 5, snapshot-threshold: 64, snapshot-trailing: 64 }

  # A member whose change was cut short stays in doubt until the load ends. The sixth node lets the changes go on.
  - workload: membership
    nodes: 6
    nemesis: [partition, "kill:subject@join+0ms..1200ms"]
    # Defaults never enter some paths of recovery, such as replacing a voter without a stand-by.
    settings: &lxd-and-incus
      - { system: lxd, suite: trixie }
      - { system: incus }
      - { system: lxd, suite: trixie, max-standby: 0 }
      - { system: incus, max-standby: 0 }
      - { system: lxd, suite: trixie, max-voters: 5, nodes: 7, initial: 5 }

  # A run in which no removal succeeds is unknown. The long pause leaves time for one between two kills.
  - workload: membership
    nodes: 6
    nemesis: "kill:leader@remove"
    interval: 10s/30s
    time-limit: 100s
    settings: *lxd-and-incus

  - system: microcluster@v3.1.0
    workload: membership
    rate: 3
    settings:
      - { nemesis: partition }
      - { nemesis: "kill:leader" }
      - { nemesis: "kill:subject@join+0ms..1200ms", nodes: 6 }
      - { nemesis: "@lanes/kill-leader-at-remove.yaml", time-limit: 100s, nodes: 6 }
