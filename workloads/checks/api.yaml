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
      - send: reads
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
