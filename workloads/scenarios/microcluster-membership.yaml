title: Changes are accepted although a member's row is missing
link: https://github.com/canonical/microcluster/blob/v3.1.0/example/test/main.sh
summary: >-
  Upstream's test membership, on real nodes. n2's row is deleted by SQL. A removal, a join and a token must then be refused.
symptoms: A change succeeds while the sources disagree.
root-cause: Without the consistency check, no request compares the three sources.
fault-type: a deleted row
workload: a token, a removal and a join, on three members
versions:
  affected: microcluster v2.2.1
  fixed: v2.2.4 and v3.1.0 have the consistency check
  seen-here: [v2.2.1 on trixie]

options: {system: microcluster@v2.2.4, nodes: 4, initial: 3, rate: 2, change-timeout: 15s}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - &delete {shell: "microd sql \"DELETE FROM core_cluster_members WHERE name = 'n2'\"", via: n1}
  - {shell: microd --timeout 15s token n5 >/dev/null, via: n1, assert: fail}
  - {remove: n2, via: n1, assert: error}
  - {join: n4, via: n1, assert: error}
skip: [recover, settle, probes, final-reads]

false-alarm:
  summary: A daemon died, and refuses everything. The run's other anomalies are expected, as the steps damage the database.
  when:
    - {log: "^panic: "}

variants:
  - name: v2.2.1
    summary: on a release without the consistency check
    options: {system: microcluster@v2.2.1}
  - name: repair
    summary: the end of v3's test, in which a forced removal must repair the cluster
    options: {system: microcluster@v3.1.0}
    steps:
      - *delete
      - {view: truststore:n2:absent, via: n1}
      - {remove: n2, via: n1, force: true, assert: ok}
      - {shell: microd --timeout 15s token n5 >/dev/null, via: n1, assert: ok}
