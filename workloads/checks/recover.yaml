title: A follower becomes a cluster of its own after the others were lost
steps:
  - {pick: member, via: follower, as: survivor}
  - {pick: member, as: one}
  - {pick: member, as: another}
  - lose: $one+$another
  - recover: $survivor
