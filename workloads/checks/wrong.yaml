title: A wrong request is refused, and changes nothing
summary: >-
  Each goes to the leader and to a follower. Those about another node take seconds, and go only to a follower, which passes
  them on. The checker `wrong-requests` compares the cluster before and after.
in: [3/all-up]
steps:
  - procedure: wrong-request:$asked:$request
variants:
  - {name: remove-last-via-leader, constants: {request: remove-last, asked: leader}, in: [1/all-up]}
  - {name: join-member-via-leader, constants: {request: join-member, asked: leader}}
  - {name: join-member-via-follower, constants: {request: join-member, asked: follower}}
  - {name: bootstrap-member-via-leader, constants: {request: bootstrap-member, asked: leader}}
  - {name: bootstrap-member-via-follower, constants: {request: bootstrap-member, asked: follower}}
  - {name: foreign-token-via-follower, constants: {request: foreign-token, asked: follower}}
  - name: used-token-via-follower
    constants: {request: used-token}
    steps: &with-former-member
      - {pick: member, via: outsider, as: former}
      - {join: $former, via: leader}
      - wait: settled
      - remove: $former
      - wait: settled
      - procedure: wrong-request:follower:$request
  - {name: revoked-token-via-follower, constants: {request: revoked-token, asked: follower}}
  - {name: expired-token-via-follower, constants: {request: expired-token, asked: follower}}
  - {name: taken-name-via-follower, constants: {request: taken-name, asked: follower}}
  - {name: invalid-name-via-follower, constants: {request: invalid-name, asked: follower}}
  - {name: invalid-token-via-leader, constants: {request: invalid-token, asked: leader}}
  - {name: invalid-token-via-follower, constants: {request: invalid-token, asked: follower}}
  - {name: invalid-bootstrap-via-follower, constants: {request: invalid-bootstrap, asked: follower}}
  - {name: foreign-bootstrap-via-follower, constants: {request: foreign-bootstrap, asked: follower}}
  - {name: newer-joiner-via-follower, constants: {request: newer-joiner, asked: follower}}
  - {name: ask-outsider-via-follower, constants: {request: ask-outsider, asked: follower}}
  - {name: remove-vetoed-via-leader, constants: {request: remove-vetoed, asked: leader}}
  - {name: remove-vetoed-via-follower, constants: {request: remove-vetoed, asked: follower}}
  - {name: remove-stranger-via-leader, constants: {request: remove-stranger, asked: leader}}
  - {name: remove-stranger-via-follower, constants: {request: remove-stranger, asked: follower}}
  - {name: force-remove-stranger-via-leader, constants: {request: force-remove-stranger, asked: leader}}
  - {name: force-remove-stranger-via-follower, constants: {request: force-remove-stranger, asked: follower}}
  - {name: remove-misaddressed-via-leader, constants: {request: remove-misaddressed, asked: leader}}
  - {name: remove-misaddressed-via-follower, constants: {request: remove-misaddressed, asked: follower}}
  - name: remove-twice-via-follower
    constants: {request: remove-twice}
    steps: *with-former-member
  - {name: assign-stranger-via-leader, constants: {request: assign-stranger, asked: leader}}
  - {name: assign-stranger-via-follower, constants: {request: assign-stranger, asked: follower}}
  - {name: transfer-stranger-via-leader, constants: {request: transfer-stranger, asked: leader}}
  - {name: transfer-stranger-via-follower, constants: {request: transfer-stranger, asked: follower}}
  - {name: duplicate-id-via-leader, constants: {request: duplicate-id, asked: leader}}
  - {name: duplicate-id-via-follower, constants: {request: duplicate-id, asked: follower}}
  - {name: duplicate-address-via-leader, constants: {request: duplicate-address, asked: leader}}
  - {name: duplicate-address-via-follower, constants: {request: duplicate-address, asked: follower}}
  - {name: rename-to-taken-via-leader, constants: {request: rename-to-taken, asked: leader}}
  - {name: rename-to-taken-via-follower, constants: {request: rename-to-taken, asked: follower}}
  - {name: recover-running-via-leader, constants: {request: recover-running, asked: leader}}
  - {name: recover-running-via-follower, constants: {request: recover-running, asked: follower}}
  - {name: recover-while-others-run-via-leader, constants: {request: recover-while-others-run, asked: leader}}
  - {name: recover-while-others-run-via-follower, constants: {request: recover-while-others-run, asked: follower}}
  - {name: foreign-address-via-leader, constants: {request: foreign-address, asked: leader}}
  - {name: foreign-address-via-follower, constants: {request: foreign-address, asked: follower}}
  - {name: damaged-copy-via-leader, constants: {request: damaged-copy, asked: leader}}
  - {name: damaged-copy-via-follower, constants: {request: damaged-copy, asked: follower}}
  - {name: second-daemon-isolated-via-leader, constants: {request: second-daemon-isolated, asked: leader}}
  - {name: second-daemon-isolated-via-follower, constants: {request: second-daemon-isolated, asked: follower}}
  - {name: second-daemon-via-leader, constants: {request: second-daemon, asked: leader}}
  - {name: second-daemon-via-follower, constants: {request: second-daemon, asked: follower}}
