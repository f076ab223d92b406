title: Joins that start together fail, or leave the sources in disagreement
link: https://github.com/canonical/microcluster/blob/v3.1.0/example/test/main.sh
summary: Upstream's test parallel-join, on real nodes. Three nodes get their tokens, and join a cluster of one at once.
symptoms: A join reports an error, or a member stays pending or is missing from a source.
root-cause: A join changes the three sources one after the other, and another join can see the state in between.
fault-type: none; concurrency
workload: three joins at once, beside a few writes
versions:
  affected: none is known; this is a regression test

options: {system: microcluster@v2.2.4, nodes: 4, initial: 1, rate: 2}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - {join: n2+n3+n4, assert: ok, as: joins}
skip: [probes]

reproduced:
  - invariant: three-source-agreement
  - invariant: no-pending
  - invariant: ok-join-durable
false-alarm:
  summary: The machine is too slow, and the harness gives a join up.
  when:
    - {step: joins, outcome: error, matches: "no answer|did not answer"}
