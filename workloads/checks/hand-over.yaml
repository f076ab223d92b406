title: A member that was stopped has left its role to another member
# A leader that adjusts the roles can give a new one to the member that is just stopping.
needs: [non-voter, steady-roles, sources]
steps:
  - {pick: member, via: down, as: stopped}
  # A member hands over its role before it ends. The deadline allows for a product that demotes it a little later.
  - {view: "raft:$stopped:spare", via: leader, within: 5s}
