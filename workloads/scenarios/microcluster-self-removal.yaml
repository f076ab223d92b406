title: A leader that removes itself stays in the cluster, or keeps its state
link: https://github.com/canonical/microcluster/blob/v3.1.0/example/test/main.sh
summary: >-
  Upstream's test self-deletion, on real nodes. The leader of four members is asked to remove itself. It must reset itself,
  and the others must forget it.
symptoms: The removal reports an error, the node still lists the members, or a source still has it.
root-cause: The node must hand leadership over, forward the request, and answer it before it resets itself.
fault-type: none
workload: one removal, beside a few writes
versions:
  affected: none is known; this is a regression test

options: {system: microcluster@v2.2.4, nodes: 5, initial: 4, rate: 2}
suites:
  forky:
    options: {system: microcluster@v3.1.0}

steps:
  - {pick: leader, as: old}
  - {remove: $old, via: itself, assert: ok, as: removal}
  - {shell: "until microd list 2>&1 | grep 'not yet initialized'; do sleep 1; done", via: $old, assert: ok}
skip: [probes]

reproduced:
  - invariant: three-source-agreement
  - invariant: ok-remove-complete
false-alarm:
  summary: The machine is too slow, and the harness gives the removal up.
  when:
    - {step: removal, outcome: error, matches: "no answer|did not answer"}
