seeds: 1
known: known.yaml
options: { system: sim, time-limit: 500ms, rate: 200, nodes: 3 }
matrix:
  settings:
    - { workload: set, plant: lost-write }
    - { workload: bank, plant: broken-total }
    - { workload: register, plant: stale-read }
    - { workload: set }
