title: A joiner that misses that it was added never becomes ready
link: https://github.com/canonical/go-dqlite/blob/v3.0.4/app/app.go
summary: Raft adds n4, which is killed before it deletes its file "join", and is started again.
symptoms: >-
  n4 logs "join cluster: server ID already in use" once a second, and App.Ready never returns.
root-cause: >-
  App.run repeats the ADD while that file exists, and takes the refusal of its own id for an error that will pass.
fault-type: crash of the joiner
workload: one join into three members, beside a few writes
versions:
  affected: go-dqlite 1.11.5 to 3.0.4
  fixed: no fix is known
  seen-here: [go-dqlite 3.0.4 on forky]

options: {system: dqlite, nodes: 5, initial: 3, rate: 2}

steps:
  - {fault: kill:n4@join/fn=github.com/canonical/go-dqlite/app.fileRemove, duration: 1s, as: crash}
  - {join: n4, expect: error}
  - await: crash
  - {check: write, via: n1, expect: any, as: others}
  - {check: write, via: n4, within: 20s, expect: any, as: joiner}

reproduced:
  - all:
      - {step: joiner, outcome: error}
      - log: "join cluster: server ID already in use"
false-alarm:
  summary: The cluster accepts no write through any node.
  when:
    - {step: others, outcome: error}
