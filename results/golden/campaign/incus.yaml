# Incus without faults, on both releases.
seeds: 10
matrix:
  - { system: incus, suite: [trixie, forky] }
