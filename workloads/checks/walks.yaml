# The situations that share a cluster, in their order. A check that is not named here is tried where its own `in` says.
#
# A situation usually leaves as many members as the next one needs. Otherwise members are joined or removed in between.
# A request that products often refuse comes last, because a refusal ends its walk. The longest walks come first, so that
# the labs finish at about the same time.
#
# A setting is a list of options, `dense-load`, or a word for several of the settings that the system declares:
# - each-slow-setting: those in which a join waits for a longer heartbeat than usual
# - each-fixed-setting: those in which no leader adjusts the roles, so that all nodes are members
# - each-quick-setting: the others

# Each join waits for a slow heartbeat here, so the walk is short.
- name: slow-settings
  setting: each-slow-setting
  situations:
    - remove-follower-via-leader/3/all-up
    - join-via-leader/2/all-up
    - remove-leader-via-follower/3/all-up

# The member may wait a minute for a quorum, so no other situation waits behind it.
- name: without-quorum
  situations:
    - stop/3/quorum-lost

- name: three
  situations:
    - serve/3/all-up
    - transfer/3/all-up
    - remove-follower-via-leader/3/all-up
    - join-via-leader/2/all-up
    - remove-leader-via-follower/3/all-up
    - join-via-follower/2/all-up
    - join-via-leader/3/all-up
    - join-via-follower/3/all-up
    - remove-follower-via-follower/3/all-up
    - remove-follower-via-itself/3/all-up
    - remove-leader-via-itself/3/all-up
    # The last member to stop can wait a minute for a quorum, so no walk stops all members twice.
    - serve/3/all-stopped-in-turn
    - force-remove-follower-via-leader/3/all-up

- name: three-restarted
  situations:
    - serve/3/all-killed-in-turn
    - serve/3/all-killed
    - transfer/3/all-killed
    - remove-follower-via-leader/3/all-killed
    - join-via-leader/2/all-killed
    - serve/3/all-stopped
    - remove-leader-via-follower/3/all-stopped
    - join-via-follower/2/all-stopped
    - join-via-follower/3/all-stopped

- name: three-with-one-down
  situations:
    - serve/3/follower-down
    - serve/3/leader-stopped
    - transfer/3/follower-down
    - force-remove-dead-via-follower/3/leader-down
    - force-remove-dead-via-leader/3/follower-down
    - join-via-leader/3/follower-down
    - remove-dead-via-leader/3/follower-down

- name: one-and-two
  situations:
    - serve/1/all-up
    - join-via-leader/1/all-up
    - serve/2/all-up
    - serve/2/follower-down
    - serve/2/leader-stopped
    - serve/2/all-killed-in-turn
    - serve/2/all-stopped-in-turn
    - force-remove-dead-via-leader/2/follower-down
    - serve/1/all-killed
    - join-via-leader/1/all-stopped
    - remove-follower-via-leader/2/all-up
    - remove-follower-via-itself/2/all-up
    - remove-follower-via-leader/2/all-killed
    - remove-leader-via-follower/2/all-up
    - remove-leader-via-itself/2/all-up

- name: five-disturbed
  situations:
    - serve/5/all-killed
    - remove-follower-via-leader/5/all-killed
    - join-via-leader/4/all-killed
    - serve/5/leader-down
    - force-remove-dead-via-leader/5/follower-down
    - hand-over/5/leader-stopped
    - remove-non-voter-via-leader/5/follower-down

# A joiner may ask the members in any order, so it takes several joins for it to begin with the one that is down.
- name: joins-with-one-down
  situations:
    - join-via-follower/3/leader-down
    - join-via-follower/3/follower-stopped
    - join-during-promotion/4/all-up

# It ends with five members, among which the checkers judge the roles.
- name: settings
  setting: each-quick-setting
  situations:
    - remove-follower-via-leader/3/all-up
    - join-via-leader/2/all-up
    - remove-leader-via-follower/3/all-up
    - join-via-leader/3/all-up
    - join-via-follower/4/large-database
    - serve/5/all-killed

# Only the member itself hands over its role here.
- name: fixed-roles
  setting: each-fixed-setting
  situations:
    - hand-over/5/stand-by-stopped
    - hand-over/5/follower-stopped
    - hand-over/5/leader-stopped

- name: requests-about-holdings
  setting: holdings=true
  situations:
    - create-resident/3/all-up
    - copy-resident/3/all-up
    - snapshot-resident/3/all-up
    - move-resident/3/all-up
    - rename-resident/3/all-up
    - delete-resident/3/all-up
    - evacuate/3/all-up
    - restore/3/all-up

# Groups say where instances may go. The second member is alone in its group.
- name: evacuation-with-groups
  setting: holdings=true+cluster-groups=1,2,1
  situations:
    - evacuate/3/all-up
    - restore/3/all-up

# A joiner gets the pools and networks, a removal evacuates first, and all of it survives a restart.
- name: changes-with-holdings
  setting: holdings=true
  situations:
    - join-via-leader/3/all-up
    - remove-follower-via-leader/4/all-up
    - serve/3/all-killed

- name: failed-joins
  situations:
    - failed-join-*

# A restart follows, because some damage shows only then.
- name: wrong-requests
  situations:
    - wrong-*
    - join-via-leader/3/all-killed

- name: five
  situations:
    - serve/5/all-up
    - transfer/5/all-up
    - join-via-leader/5/all-up
    - remove-non-voter-via-follower/5/all-up
    - join-via-follower/4/all-up
    - remove-leader-via-follower/5/all-up
    - join-via-leader/4/all-up
    - remove-follower-via-itself/5/all-up

# The joiner has got as far as raft, and its removal leaves fewer members than a quorum usually needs.
- name: failed-joins-of-few
  situations:
    - failed-join-by-pre-join-hook/1/all-up
    - failed-join-by-post-join-hook/2/all-up

# A failure while the joiner opens its database is the hardest to revert, and a run waits minutes for a damaged member.
- name: hardest-failed-join
  slow: true
  situations:
    - failed-join-by-schema-error/3/all-up
