title: A follower that is killed with a full disk starts again once it has space
summary: Without a load, raft writes nothing. A file that the daemon overwrites in place is left empty.
steps:
  - {pick: follower, as: follower}
  - load: "off"
  - {fault: "io-error/errno=ENOSPC/ops=write:$follower", as: full-disk}
  # With a search's timers, a daemon rewrites each file that it refreshes within this time.
  - wait: 1500ms
  - fault: kill:$follower
  - heal: full-disk
  - load: "on"
