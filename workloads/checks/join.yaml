title: A node joins
steps:
  - {join: outsider, via: $asked}
variants:
  - {name: via-leader, constants: {asked: leader}}
  - {name: via-follower, constants: {asked: follower}}
