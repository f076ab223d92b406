title: A product's further listeners can be started, moved and stopped, and their certificates replaced
needs: [microd]
steps:
  - {ask: PUT /core/1.0/daemon/servers, body: {}}
  - {shell: "rm -f $state/certificates/shared.*", assert: ok}
  - {ask: PUT /core/1.0/daemon/servers, body: {absent: {address: "$ip:7451"}}, assert: fail}
  - {ask: PUT /core/1.0/daemon/servers, body: {shared: {address: $address}}, assert: fail}
  - ask: PUT /core/1.0/daemon/servers
    body: {shared: {address: "$ip:7451"}, dedicated: {address: "$ip:7451"}}
    assert: fail
  - {ask: PUT /core/1.0/daemon/servers, body: {shared: {address: "$ip:7451"}, dedicated: {address: "$ip:7452"}}}
  - {ask: GET /core/1.0/daemon/servers, shows: {shared: {address: "$ip:7451"}}}
  - {shell: "cat $state/daemon.yaml", shows: "$ip:7452"}
  - {shell: 'grep "hook on-daemon-config-update name $other_name" $log', via: other, assert: ok}
  - {ask: POST /1.0/open/a, body: 1, caller: stranger, port: 7451}
  - {ask: POST /1.0/open/a, body: 1, caller: stranger, port: 7452, presents: certificates/dedicated.crt}
  - {shell: "grep -v CERTIFICATE $state/certificates/dedicated.crt | base64 -d | tr -cd a-z", shows: dedicated}
  - {ask: POST /1.0/echo/a, body: 1, caller: stranger, port: 7451, status: 403}
  - {ask: GET /core/1.0, caller: stranger, port: 7451, status: 404}
  - {ask: PUT /core/1.0/cluster/certificates/shared, body: {cert: $certificate, key: $key}}
  - {shell: "cat $state/certificates/shared.crt", via: each, shows: $certificate}
  - {shell: "find $state -name '*.key' -perm /077", via: each, lacks: .key}
  - {ask: POST /1.0/open/a, body: 1, caller: stranger, port: 7451, presents: certificates/shared.crt}
  - {ask: PUT /core/1.0/cluster/certificates/absent, body: {cert: $certificate, key: $key}, assert: fail}
  - {ask: PUT /core/1.0/cluster/certificates/..%2Fshared, body: {cert: $certificate, key: $key}, assert: fail}
  - {ask: PUT /core/1.0/cluster/certificates/server, body: {cert: $certificate, key: $key}, assert: fail}
  - {ask: PUT /core/1.0/cluster/certificates/shared, body: {cert: text, key: $key}, assert: fail}
  - {ask: PUT /core/1.0/cluster/certificates/shared, body: {cert: $certificate, key: text}, assert: fail}
  - {ask: PUT /core/1.0/daemon/servers, body: {shared: {address: "$ip:7453"}}}
  - {ask: POST /1.0/open/a, body: 1, caller: stranger, port: 7453, presents: certificates/shared.crt}
  - {ask: POST /1.0/open/a, body: 1, caller: stranger, port: 7451, assert: info, matches: closed}
  - {ask: POST /1.0/open/a, body: 1, caller: stranger, port: 7452, assert: info, matches: closed}
  - {ask: PUT /core/1.0/daemon/servers, body: {}}
  - {ask: POST /1.0/open/a, body: 1, caller: stranger, port: 7453, assert: info, matches: closed}
  - {ask: PATCH /core/1.0/daemon/config, needs: [v3], body: {failure-domain: 7}}
  - {ask: GET /core/1.0/daemon/config, needs: [v3], shows: {name: $name, failure-domain: 7}}
  - {ask: PUT /core/1.0/daemon/config, needs: [v3], body: {name: stranger}, assert: fail}
  - {ask: PATCH /core/1.0/daemon/config, needs: [v3], body: {failure-domain: 0}}
  - {ask: GET /core/1.0, caller: member, shows: {name: $name, ready: true}}
