title: A node joins while raft takes no other change, because a member that is down is being made a voter
needs: [raft]
steps:
  - {pick: leader, as: leader}
  - {pick: non-voter, as: promoted}
  # Raft promotes a member only once that has caught up. This is long enough for a joiner to be refused meanwhile.
  - {fault: "kill:$promoted", duration: 2s}
  - {send: add, via: $leader, expect: any, within: 40s}
  # The leader's own adjustment of the roles may come first.
  - {assign: $promoted, role: voter, via: $leader, as: promotion, background: true, expect: any}
  # A joiner asks again every second. One that gives up would otherwise cost each try the whole `change-timeout`.
  - {join: outsider, via: $leader, within: 30s}
  - await: promotion
