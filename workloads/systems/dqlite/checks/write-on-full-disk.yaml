title: A client writes while a member's disk is full
summary: >-
  The write is small, and the fault ends with it. An unchanged dqlite is damaged if it cannot close a segment, and leaves raft
  if it cannot store its term.
steps:
  - {pick: member, via: $asked, as: member}
  - load: "off"
  - fault: io-error/errno=ENOSPC/ops=write:$member
  - {send: add, via: $member, expect: any, within: 40s}
  # A write is acknowledged before the slower follower has tried to store it.
  - wait: 100ms
  - heal: all
  - load: "on"
variants:
  - {name: of-follower, constants: {asked: follower}}
  - {name: of-leader, constants: {asked: leader}}
