title: The leader is cut off until it has lost its lead
steps:
  - {pick: leader, as: leader}
  - fault: partition:$leader
  # With a search's timers, this is more than the longest election timeout. Waiting for the other members to serve would take
  # longer: go-dqlite may wait 15 s for the one that is cut off.
  - wait: 3s
