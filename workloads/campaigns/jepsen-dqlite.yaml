# The matrix and the timers of jepsen.dqlite's CI; harness/manual/products/dqlite.md has the differences.
known: known.yaml
options:
  system: dqlite@app
  suite: forky
  nodes: 5
  concurrency: 1n
  rate: 100
  interval: 5s
  op-timeout: 1s
  network-latency: 10ms
  roles-interval: 1s
  snapshot-threshold: 128
  snapshot-trailing: 1024
  auto-recovery: false
  go-driver: true
matrix:
  - settings: &workloads
      - { workload: append, time-limit: 240s }
      - { workload: bank, time-limit: 240s }
      - { workload: set, time-limit: 180s }
    nemesis:
      - none
      - partition
      - kill
      - stop
      - pause
      - [partition, stop]
      - [partition, kill]
      - [slow/delay=70ms/jitter=10ms, stop]
      - [corrupt/share=33%, stop]
      - [reorder/share=33%/delay=25ms, stop]
  - settings: *workloads
    data-size: 100MiB
    nemesis: [disk-full, [partition, disk-full], [pause, disk-full]]
  - workload: membership
    # The sixth node is kept for the last probe.
    nodes: 6
    initial: 5
    change-interval: 5s
    settings:
      - { data-workload: append, time-limit: 240s }
      - { data-workload: bank, time-limit: 240s }
      - { data-workload: set, time-limit: 180s }
    nemesis: [none, partition]
