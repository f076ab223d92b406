title: The leader is killed while a client's transaction is open
steps:
  - {pick: leader, as: leader}
  - {pick: follower, as: follower}
  # The client holds its transaction for three seconds.
  - {send: held-add, via: $follower, as: open-write, background: true, expect: any, within: 40s}
  - wait: 500ms
  - fault: kill:$leader
  - await: open-write
