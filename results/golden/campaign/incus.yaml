# Incus without faults, on both releases.
seeds: 10
options: { time-limit: 30s }
matrix:
  - { system: incus, suite: [trixie, forky] }
