title: The leadership goes to a follower
steps:
  - {transfer: follower, via: leader}
