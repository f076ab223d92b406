title: One connection to dqlite that fails ends the whole daemon
link: https://github.com/canonical/go-dqlite/blob/v3.0.4/app/app.go
summary: n4's join fails inside db.Join, after dqlite has started. The daemon closes dqlite and keeps listening.
symptoms: >-
  The daemon of n4 ends with "panic: failed to connect to bind address".
root-cause: The goroutine of go-dqlite that accepts connections panics on any error of one connection.
fault-type: an error in a join; no crash
workload: one failing join into three members, beside a few writes
versions:
  affected: go-dqlite 2.0.1 and 3.0.4
  fixed: no fix is known
  seen-here: [microcluster v3.1.0 on forky]

options: {system: microcluster@v2.2.4, nodes: 4, initial: 3, rate: 2}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - {join: n4, fail-by: schema-error, expect: error}
  - wait: 5s
skip: [settle, probes]

reproduced:
  - log: "panic: failed to (connect to bind address|write connection header)"
false-alarm:
  summary: The error that the join reports is intended. Only the panic counts.
