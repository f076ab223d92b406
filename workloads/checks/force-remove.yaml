title: A member is removed by force
steps:
  - {remove: $member, via: $asked, force: true}
variants:
  - {name: follower-via-leader, constants: {member: follower, asked: leader}}
  - {name: dead-via-leader, constants: {member: down, asked: leader}}
  - {name: dead-via-follower, constants: {member: down, asked: follower}}
