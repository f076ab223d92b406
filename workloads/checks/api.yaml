title: Each member is the same machine to a user of the API
variants:
  # The last member joins after the objects were made, and the second restarts with them.
  - name: objects
    in: [2/all-up]
    steps:
      - send: objects
      - {join: outsider, needs: [join]}
      - wait: settled
      - {pick: follower, as: restarted}
      - fault: kill:$restarted
      - heal: all
      - wait: settled
      - send: changes
  # With four members, one is left over for a setting to promote or demote.
  - name: settings
    in: [2/all-up]
    steps:
      - send: preset
      - {join: outsider, needs: [join]}
      - {join: outsider, needs: [join]}
      - wait: settled
      - send: settings
      - send: sequences
  # What the others answer while a member is down is compared only with a base. It is not the member with the objects,
  # since each read of those would wait for a timeout.
  - name: reads
    in: [2/all-up]
    steps:
      - send: objects
      - {join: outsider, needs: [join]}
      - wait: settled
      - {pick: member, as: first}
      - fault: kill:$first
      # The answers change once the others count it as offline.
      - wait: 15s
      - {wait: settled, via: each}
      - send: reads
      - heal: all
      - wait: settled
      - send: reads
