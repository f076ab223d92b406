# A baseline for `harness explore`: its kinds of faults as lanes, with its load and timers.
budget: { time: 15m }
seeds: 100
known: known.yaml
options: { system: dqlite@app, suite: bookworm, roles-interval: 1s, network-latency: 70ms, workload: membership, rate: 5, concurrency: 4, change-timeout: 75s }
matrix:
  - nemesis: [kill, partition, pause, stop, [partition, kill], "kill:subject@join+0ms..1200ms", "kill:leader@remove"]
  - { nemesis: [lose-writes, stall-io], data-layer: true }
