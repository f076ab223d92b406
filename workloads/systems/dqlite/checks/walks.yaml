# The walks of dqlite, besides those of ../../../checks/walks.yaml. One with the same name replaces the common one.

# The tour leaves further databases for the joins and the restart.
- name: settings
  setting: each-quick-setting
  situations:
    - tour-schema/3/all-up
    - remove-follower-via-leader/3/all-up
    - join-via-leader/2/all-up
    - remove-leader-via-follower/3/all-up
    - join-via-leader/3/all-up
    - join-via-follower/4/large-database
    - serve/5/all-killed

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
    - start-child/4/all-up

- name: every-form-of-sql
  setting: sql=all
  situations:
    - serve/3/all-up
    - bear-load/3/all-up
    - vacuum/3/all-up
    - transfer-in-transaction/3/all-up
    - transfer-and-back-in-transaction/3/all-up
    - kill-leader-in-transaction/3/all-up
    - vacuum/3/large-database
    - serve/3/all-killed
    - bear-load/3/all-killed
    - join-via-leader/3/large-database

# Each way in which a leader can lose its lead while it has requests to answer. The partition comes last, because the
# requests soon after one are not judged.
- name: leader-goes
  setting: dense-load
  situations:
    - transfer-around/3/all-up
    - serve/3/leader-stopped
    - serve/3/leader-down
    - remove-leader-via-follower/3/all-up
    - cut-off-leader/3/all-up

# The restart shows whether the members can still read what they have written.
- name: write-errors
  setting: data-layer
  situations:
    - write-on-full-disk-of-follower/3/all-up
    - write-on-full-disk-of-leader/3/all-up
    - transfer-to-full-disk/3/all-up
    - kill-on-full-disk/3/all-up
    - serve/3/all-killed

# The stop comes last, when the leader has all those databases to close.
- name: tours-of-sql
  situations:
    - tour-constraints/3/all-up
    - tour-transactions/3/all-up
    - tour-schema/3/all-up
    - tour-mistakes/3/all-up
    - tour-isolation/3/all-up
    - tour-large/3/all-up
    - tour-returning/3/all-up
    - tour-shrinking/3/all-up
    - tour-forbidden/3/all-up
    - tour-prepared/3/all-up
    - tour-protocol/3/all-up
    - tour-garbled/3/all-up
    - stop-leader-in-transaction/3/all-up
