title: A member that is in no truststore cannot be removed by force
link: https://github.com/canonical/microcluster/blob/v3.1.0/example/test/main.sh
summary: >-
  Upstream's test force-removal, on real nodes. n3's truststore file is deleted on every member. A plain removal must be
  refused, a forced one with the address must succeed, and the cluster must issue tokens again.
symptoms: The forced removal does not find the member.
root-cause: A removal looks the member's address up in the truststore.
fault-type: deleted files
workload: a removal, a forced removal and a token, on three members
versions:
  affected: microcluster v2.2.4, whose removal takes no address
  fixed: v3.1.0
  seen-here: [v2.2.4 on trixie]

options: {system: microcluster@v2.2.4, nodes: 4, initial: 3, rate: 2, heartbeat: 10s, change-timeout: 15s}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - {shell: microd --force remove n9, via: n1, assert: fail}
  - {shell: rm /srv/harness/microcluster/data/state/truststore/n3.yaml, via: n1+n2+n3}
  - {remove: n3, via: n1, assert: error, as: plain}
  - {remove: n3, via: n1, force: true, assert: ok}
  - {shell: microd --timeout 15s token n4 >/dev/null, via: n1, assert: ok}
skip: [recover, settle, probes]

false-alarm:
  summary: A heartbeat wrote the files again before the plain removal, which then succeeds.
  when:
    - {step: plain, outcome: ok}
