title: The leadership is offered to a follower that cannot store its new term
steps:
  - {pick: leader, as: leader}
  - {pick: follower, as: follower}
  - load: "off"
  - fault: io-error/errno=ENOSPC/ops=write:$follower
  - {transfer: $follower, via: $leader, expect: any}
  - heal: all
  # An unchanged dqlite needs this restart.
  - fault: kill:$follower
  - load: "on"
