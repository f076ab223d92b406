title: A node that is in no cluster refuses what only a member has
steps:
  - {ask: GET /core/1.0/ready}
  - {ask: GET /core/1.0, shows: {ready: false}}
  - {ask: GET /core/1.0/cluster, assert: fail}
  - {ask: "DELETE /core/1.0/cluster/$other_name?force=1", assert: fail}
  - {ask: POST /core/control/tokens, body: {name: tourist}, assert: fail}
  - {ask: POST $sql, body: {query: SELECT 1}, assert: fail}
  - {ask: POST /core/internal/cluster, body: {name: tourist}, assert: fail}
  - {ask: POST /core/internal/heartbeat, body: {}, assert: fail}
  - {ask: POST /1.0/echo/a, body: 1, assert: fail}
  - ask: POST /core/control
    body: {name: $name, address: $address, bootstrap: true, join_token: text}
    assert: fail
  - {ask: PUT /core/1.0/cluster/certificates/server, body: {cert: $certificate, key: $key}}
