title: The leader hands over its role while a client's transaction is open
steps:
  - {pick: leader, as: leader}
  - {pick: follower, as: follower}
  # The client holds its transaction for three seconds.
  - {send: held-add, via: $follower, as: open-write, background: true, expect: any, within: 40s}
  - wait: 500ms
  - {transfer: $follower, via: $leader}
  - await: open-write
