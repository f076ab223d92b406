title: Each member reports on itself and on the others
needs: [microd]
steps:
  - {ask: GET /core/1.0/ready, via: each}
  - ask: GET /core/1.0
    via: each
    shows: {name: $name, address: $address, ready: true, extensions: ["*internal:*"]}
    lacks: [{version: ""}]
  - ask: GET /core/1.0/cluster
    via: each
    within: 25s
    shows:
      - {name: $name, address: $address, status: ONLINE, extensions: ["*internal:*"]}
      - {name: $other_name, address: $other_address, status: ONLINE}
    lacks:
      - {role: PENDING}
      - {schema_internal_version: 0}
      - {last_heartbeat: "*0001-01-01*"}
  - {ask: GET /core/1.0/absent, status: 404}
  - {ask: PUT /core/1.0/cluster, assert: fail}
  - {shell: "grep 'hook on-start' $log", via: each, assert: ok}
  - {shell: "grep 'hook on-heartbeat' $log", via: leader, within: 25s, shows: on-heartbeat}
  - {shell: "find $state -name '*.key' -perm /077", via: each, lacks: .key}
  - {shell: "find $state/control.socket -perm /007", via: each, lacks: socket}
  - {shell: "microd --state-dir=$state waitready", assert: ok}
  - {shell: "microd --state-dir=$state list", shows: $other_name $other_address}
  - {shell: "cd $state/.. && microd --state-dir=$(basename $state) list", shows: $name}
