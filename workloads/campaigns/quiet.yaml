# Healthy clusters: no faults, default changes, each system on the oldest and the newest release that the lab builds by itself.
# A run that is not valid is a false alarm, or a defect of the product that known.yaml lists.
seeds: 3
known: known.yaml
options:
  nodes: [3, 4, 5, 6, 7]
  time-limit: 15s
  rate: 3
matrix:
  - { system: dqlite, suite: [bookworm, forky] }
  - { system: lxd, suite: [bookworm, trixie] }
  - { system: incus, suite: [trixie, forky] }
  - { system: [microcluster@v2.2.1, microcluster@v3.1.0] }
