# Every field, step and condition of a scenario.
title: Every field
link: https://example.org/issues/1
summary: a
symptoms: b
root-cause: c
fault-type: d
workload: e
versions: { affected: f, fixed: g, seen-here: [h] }
options: { system: dqlite, nodes: 7, initial: 4, seed: 7 }
constants: { word: one }
suites:
  trixie: { options: { rate: 3 }, constants: { word: two } }
lanes:
  - { fault: pause, target: n1, schedule: [{ start: 1s, duration: 2s }] }
steps:
  - phase: first
  - wait: 0ms..200ms
  - load: off
  - load: on
  - { pick: leader, as: old }
  - { pick: follower, as: second }
  - { pick: non-voter, as: third }
  - { pick: member, as: fourth }
  - { join: n5+n6, via: n1, as: joining, background: true, within: 20s, expect: any }
  - await: joining
  - { remove: n5, force: true, expect: error }
  - { remove: n6, direct: true, via: leader, as: removal, expect: info }
  - { assign: n2, role: spare }
  - transfer: n3
  - { send: add, via: n1, expect: fail }
  - { fault: kill:$old, as: crash, optional: true }
  - { fault: partition:n2, duration: 1s..2s }
  - heal: crash
  - heal: all
  - check: leader
  - check: write
  - check: quorum
  - view: raft:n6:absent
  - { repeat: 2, steps: [{ shell: echo $word, via: n1+n2, assert: ok, matches: one|two }] }
skip: [recover, probes]
reproduced:
  - all: [{ invariant: no-ghost, matches: n5 }, { not: { checker: crashes } }]
  - any: [{ checker: set-full, witness: lost }, { signature: 5ae53999 }]
  - { step: removal, outcome: fail, matches: leader }
false-alarm: { summary: i, when: [{ log: "^panic: " }] }
variants:
  - name: short
    summary: j
    options: { system: lxd, rate: 1 }
    constants: { word: three }
    steps: [{ shell: echo $word, via: n1 }]
    skip: [probes, final-reads]
    reproduced: [{ invariant: no-pending }]
    false-alarm: { summary: k, when: [{ invariant: progress-after-heal }] }
