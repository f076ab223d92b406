title: A member is removed
steps:
  - {remove: $member, via: $asked}
variants:
  - {name: follower-via-leader, constants: {member: follower, asked: leader}}
  - {name: follower-via-follower, constants: {member: follower, asked: follower}}
  - {name: follower-via-itself, constants: {member: follower, asked: itself}}
  - {name: leader-via-follower, constants: {member: leader, asked: follower}}
  - {name: leader-via-itself, constants: {member: leader, asked: itself}}
  - {name: non-voter-via-leader, constants: {member: non-voter, asked: leader}}
  - {name: non-voter-via-follower, constants: {member: non-voter, asked: follower}}
  - {name: dead-via-leader, constants: {member: down, asked: leader}}
