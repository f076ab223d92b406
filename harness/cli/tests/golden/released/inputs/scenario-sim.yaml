title: A write is lost
options: { system: sim, workload: set, plant: lost-write, nodes: 3, rate: 200, seed: 1 }
steps:
  - { send: add, via: sim1, as: first }
  - wait: 500ms
reproduced:
  - all: [{ checker: set-full, witness: lost }, { step: first, outcome: ok }]
