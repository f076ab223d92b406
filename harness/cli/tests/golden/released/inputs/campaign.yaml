# Every field of a campaign.
name: every-field
budget: { time: 1h, runs: 9 }
seeds: 2
known: known.yaml
options: { suite: trixie, time-limit: 40s }
matrix:
  - system: dqlite
    nodes: [5, 7]
    nemesis: [null, [kill, pause]]
  - system: [incus, microcluster@v2.2.4]
    priority: 1
    seeds: [7, 0x5eed42]
  - system: lxd
    nemesis: "@lanes.yaml"
    settings: [{}, { max-voters: 5, initial: 5, nodes: 7 }]
exclude:
  - { system: dqlite, nodes: 7 }
