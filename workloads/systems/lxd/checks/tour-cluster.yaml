title: Each member knows itself and the others, and passes on a request that targets another
steps:
  - {ask: GET /1.0/cluster, via: each, shows: {enabled: true, server_name: $name}}
  - ask: GET /1.0/cluster/members?recursion=1
    via: each
    within: 30s
    shows:
      - {server_name: $name, url: "https://$address", status: Online}
      - {server_name: $other_name, url: "https://$other_address", status: Online}
  - {ask: "GET /1.0?target=$other_name", via: each, shows: {environment: {server_name: $other_name}}}
  - {ask: "GET /1.0?target=stranger", assert: fail}
  - {ask: SELECT name FROM nodes, via: each, shows: [[$name], [$other_name]]}
