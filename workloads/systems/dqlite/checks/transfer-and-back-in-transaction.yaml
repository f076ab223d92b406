title: The leader's role comes back after another client has written, while a transaction is open
steps:
  - {pick: leader, as: leader}
  - {pick: follower, as: follower}
  # The client holds its transaction for three seconds.
  - {send: held-add, via: $follower, as: open-write, background: true, expect: any, within: 40s}
  - wait: 500ms
  - {transfer: $follower, via: $leader}
  - {send: add, via: $follower, expect: any, within: 40s}
  - {transfer: $leader, via: $follower}
  - await: open-write
