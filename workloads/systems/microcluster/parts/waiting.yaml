title: A member that waits for the upgrade of the others says so
steps:
  - {ask: POST $sql, body: {query: SELECT 1}, within: 20s, status: 503, shows: upgrade}
  - {ask: GET /core/1.0, shows: {ready: false}}
  - {ask: POST /core/control/tokens, body: {name: tourist}, status: 503}
  # v3.1.0 refuses this request as well.
  - ask: GET /core/1.0/cluster
    needs: [v2]
    shows: [{name: $name, status: UPGRADING}, {name: $other_name, status: NEEDS UPGRADE}]
  - {ask: POST $sql, body: {query: SELECT 1}, via: other, within: 20s}
