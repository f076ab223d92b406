title: Over the network, a member and a stranger each get only what is meant for them
needs: [microd]
steps:
  - {ask: GET /core/1.0, caller: stranger, shows: {name: $name}}
  - {ask: GET /core/1.0/ready, caller: stranger, status: 403}
  - {ask: GET /core/1.0/cluster, caller: stranger, status: 403}
  - {ask: GET /core/1.0/daemon/servers, caller: stranger, status: 403}
  - {ask: "DELETE /core/1.0/cluster/$other_name?force=1", caller: stranger, status: 403}
  - {ask: PUT /core/internal/cluster/$name, caller: stranger, status: 403}
  - {ask: PUT /core/1.0/cluster/certificates/shared, body: {}, caller: stranger, status: 403}
  - {ask: POST /core/internal/database, caller: stranger, status: 403}
  - {ask: PATCH /core/internal/database, caller: stranger, status: 403}
  - {ask: POST /core/internal/hooks/post-remove, body: {}, caller: stranger, status: 403}
  - {ask: DELETE /core/internal/truststore/$other_name, caller: stranger, status: 403}
  - {ask: POST $sql, body: {query: SELECT 1}, caller: stranger, assert: fail}
  - {ask: POST /1.0/echo/a, body: 1, caller: stranger, status: 403}
  - {ask: POST /1.0/open/a, body: 1, caller: stranger, shows: {member: $name}}
  - {ask: POST /1.0/guarded/a, body: 1, caller: stranger, status: 403}
  - {ask: "POST /1.0/guarded/a?key=k", body: 1, caller: stranger, shows: {key: k}}
  - {ask: POST /1.0/guarded/a, body: 1, caller: member, status: 403}
  - {ask: POST /1.0/echo/a, body: 1, caller: member, shows: {member: $name}}
  # These are for the control socket alone.
  - {ask: POST /core/control/tokens, body: {name: tourist}, caller: member, assert: fail}
  - {ask: POST /core/1.0/tokens, body: {name: tourist}, caller: member, assert: fail}
  - {ask: POST /core/control/shutdown, caller: member, assert: fail}
  # These lack the header of an upgrade, the name of a hook, the new member, and all members.
  - {ask: POST /core/internal/database, caller: member, assert: fail}
  - {ask: POST /core/internal/hooks/absent, body: {}, caller: member, assert: fail}
  - {ask: POST /core/internal/hooks/on-new-member, body: {}, caller: member, assert: fail}
  - {ask: POST /core/internal/heartbeat, body: {}, caller: member, assert: fail}
  - {ask: GET /core/1.0/cluster, caller: member, shows: [{name: $other_name, status: ONLINE}]}
