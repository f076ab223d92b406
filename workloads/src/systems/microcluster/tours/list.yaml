# Each tour is a series of steps, with the answers of a correct daemon. `step.rs` describes the fields.
# A tour may be repeated after it has failed at any step, so it begins by removing what it might have left.

tour-status:
  summary: asks each member about itself and about the others
  steps:
    - {ask: GET /core/1.0/ready, on: each}
    - ask: GET /core/1.0
      on: each
      shows: {name: "{name}", address: "{address}", ready: true, extensions: ["*internal:*"]}
      lacks: [{version: ""}]
    - ask: GET /core/1.0/cluster
      on: each
      within: 25s
      shows:
        - {name: "{name}", address: "{address}", status: ONLINE, extensions: ["*internal:*"]}
        - {name: "{other-name}", address: "{other-address}", status: ONLINE}
      lacks:
        - [{role: PENDING}]
        - [{schema_internal_version: 0}]
        - [{last_heartbeat: "*0001-01-01*"}]
    - {ask: GET /core/1.0/absent, expect: 404}
    - {ask: PUT /core/1.0/cluster, expect: refusal}
    - {run: "grep 'hook on-start' {log}", on: each}
    - {run: "grep 'hook on-heartbeat' {log}", on: leader, within: 25s}
    - {run: "find {state} -name '*.key' -perm /077", on: each, lacks: ["*.key*"]}
    - {run: "find {state}/control.socket -perm /007", on: each, lacks: ["*socket*"]}
    - {run: "microd --state-dir={state} waitready"}
    - {run: "microd --state-dir={state} list", shows: "*{other-name} {other-address}*"}
    - {run: "cd {state}/.. && microd --state-dir=$(basename {state}) list", shows: "*{name}*"}

tour-tokens:
  summary: issues, lists and revokes join tokens, and lets them expire
  steps:
    - {ask: "DELETE {tokens}/tourist", expect: any}
    - {ask: POST /core/control/tokens, body: {name: tourist, expire_after: 3600000000000}}
    - {ask: POST /core/control/tokens, body: {name: tourist}, on: other, expect: refusal}
    - ask: GET /core/control/tokens
      on: each
      shows: [{name: tourist}]
      lacks:
        - [{name: tourist, token: ""}]
        - [{name: tourist, expires_at: "*0001-01-01*"}]
    - {ask: "DELETE {tokens}/tourist", on: other}
    - {ask: "DELETE {tokens}/tourist", expect: 404}
    - {ask: GET /core/control/tokens, lacks: [[{name: tourist}]]}
    - {ask: POST /core/control/tokens, body: {name: ""}, expect: refusal}
    # A token with a lifetime of a nanosecond is not listed, does not block its name, and is deleted in the end.
    - {ask: POST /core/control/tokens, body: {name: tourist, expire_after: 1}}
    - {ask: GET /core/control/tokens, lacks: [[{name: tourist}]]}
    - {ask: POST /core/control/tokens, body: {name: tourist, expire_after: 1}}
    - {ask: POST /core/control/tokens, body: {name: tourist, expire_after: 1}}
    - ask: POST {sql}
      body: {query: "SELECT count(*) FROM core_token_records WHERE name = 'tourist'"}
      within: 25s
      shows: {Results: [{rows: [[0]]}]}
    - {run: "microd --state-dir={state} token tourist | base64 -d", shows: "*{other-address}*"}
    - {run: "microd --state-dir={state} revoke tourist"}

tour-database:
  summary: sends statements and mistakes through the daemon, and dumps the database
  steps:
    - ask: POST {sql}
      body: {query: "DROP TABLE IF EXISTS tour; CREATE TABLE tour (id INTEGER PRIMARY KEY, name TEXT UNIQUE, data BLOB)"}
    - ask: POST {sql}
      body: {query: "INSERT INTO tour VALUES (1, 'it''s', x'6162'), (2, NULL, NULL); select * from tour WHERE id = 1"}
      shows: {Results: [{rows_affected: 2}, {columns: [id, name, data], rows: [[1, "it's", ab]]}]}
    - {ask: "POST {sql}", body: {query: "INSERT INTO tour VALUES (3, 'c', NULL), (4, 'it''s', NULL)"}, expect: refusal}
    - {ask: "POST {sql}", body: {query: SELEKT}, expect: refusal}
    - {ask: "POST {sql}", body: {query: SELECT * FROM absent}, expect: refusal}
    - {ask: "POST {sql}", body: {query: ""}, expect: refusal}
    - {ask: "POST {sql}", body: {query: SELECT count(*) FROM tour}, on: each, shows: {Results: [{rows: [[2]]}]}}
    - {run: "microd --state-dir={state} sql .dump | grep 'INTO tour'", shows: "*'it''s'*"}
    - {run: "microd --state-dir={state} sql .schema | grep tour", shows: "*CREATE TABLE*", lacks: ["*INSERT*"]}
    - {run: "microd --state-dir={state} sql 'SELECT name FROM tour'", shows: "*it's*"}
    - {ask: "POST {sql}", body: {query: DROP TABLE tour}}

tour-trust:
  summary: sends requests over the network, as a member and as a stranger
  steps:
    - {ask: GET /core/1.0, as: stranger, shows: {name: "{name}"}}
    - {ask: GET /core/1.0/ready, as: stranger, expect: 403}
    - {ask: GET /core/1.0/cluster, as: stranger, expect: 403}
    - {ask: GET /core/1.0/daemon/servers, as: stranger, expect: 403}
    - {ask: "DELETE /core/1.0/cluster/{other-name}?force=1", as: stranger, expect: 403}
    - {ask: "PUT /core/internal/cluster/{name}", as: stranger, expect: 403}
    - {ask: PUT /core/1.0/cluster/certificates/shared, body: {}, as: stranger, expect: 403}
    - {ask: POST /core/internal/database, as: stranger, expect: 403}
    - {ask: PATCH /core/internal/database, as: stranger, expect: 403}
    - {ask: POST /core/internal/hooks/post-remove, body: {}, as: stranger, expect: 403}
    - {ask: "DELETE /core/internal/truststore/{other-name}", as: stranger, expect: 403}
    - {ask: "POST {sql}", body: {query: SELECT 1}, as: stranger, expect: refusal}
    - {ask: POST /1.0/echo/a, body: 1, as: stranger, expect: 403}
    - {ask: POST /1.0/open/a, body: 1, as: stranger, shows: {member: "{name}"}}
    - {ask: POST /1.0/guarded/a, body: 1, as: stranger, expect: 403}
    - {ask: "POST /1.0/guarded/a?key=k", body: 1, as: stranger, shows: {key: k}}
    - {ask: POST /1.0/guarded/a, body: 1, as: member, expect: 403}
    - {ask: POST /1.0/echo/a, body: 1, as: member, shows: {member: "{name}"}}
    # These are for the control socket alone.
    - {ask: POST /core/control/tokens, body: {name: tourist}, as: member, expect: refusal}
    - {ask: POST /core/1.0/tokens, body: {name: tourist}, as: member, expect: refusal}
    - {ask: POST /core/control/shutdown, as: member, expect: refusal}
    # These lack the header of an upgrade, the name of a hook, the new member, and all members.
    - {ask: POST /core/internal/database, as: member, expect: refusal}
    - {ask: POST /core/internal/hooks/absent, body: {}, as: member, expect: refusal}
    - {ask: POST /core/internal/hooks/on-new-member, body: {}, as: member, expect: refusal}
    - {ask: POST /core/internal/heartbeat, body: {}, as: member, expect: refusal}
    - {ask: GET /core/1.0/cluster, as: member, shows: [{name: "{other-name}", status: ONLINE}]}

tour-forwarding:
  summary: lets the members pass a product's own requests on to each other
  steps:
    - ask: POST /1.0/echo/a%2Fb?key=k&target={other-name}
      on: each
      body: {some: [thing]}
      shows: {member: "{other-name}", word: a%2Fb, key: k, body: {some: [thing]}, notification: false}
    - {ask: "POST /1.0/echo/a?target={name}", body: 1, shows: {member: "{name}"}}
    - {ask: "POST /1.0/echo/a?target=stranger", body: 1, expect: refusal}
    # The other member cannot read an empty body, and its error must come back.
    - {ask: "POST /1.0/echo/a?target={other-name}", expect: refusal}
    - ask: POST /1.0/others/a%2Fb?key=k
      on: each
      shows: [{member: "{other-name}", word: a%2Fb, key: k, body: "{name}", notification: true}]
      lacks: [[{member: "{name}"}]]
    - ask: POST /1.0/leader/a?key=k&for={other-name}
      on: each
      shows: {member: "{other-name}", key: k, body: "{name}", notification: false}

tour-listeners:
  summary: starts, moves and stops a product's further listeners, and replaces their certificates
  steps:
    - {ask: PUT /core/1.0/daemon/servers, body: {}}
    - {run: "rm -f {state}/certificates/shared.*"}
    - {ask: PUT /core/1.0/daemon/servers, body: {absent: {address: "{ip}:7451"}}, expect: refusal}
    - {ask: PUT /core/1.0/daemon/servers, body: {shared: {address: "{address}"}}, expect: refusal}
    - ask: PUT /core/1.0/daemon/servers
      body: {shared: {address: "{ip}:7451"}, dedicated: {address: "{ip}:7451"}}
      expect: refusal
    - {ask: PUT /core/1.0/daemon/servers, body: {shared: {address: "{ip}:7451"}, dedicated: {address: "{ip}:7452"}}}
    - {ask: GET /core/1.0/daemon/servers, shows: {shared: {address: "{ip}:7451"}}}
    - {run: "cat {state}/daemon.yaml", shows: "*{ip}:7452*"}
    - {run: "grep 'hook on-daemon-config-update name {other-name}' {log}", on: other}
    - {ask: POST /1.0/open/a, body: 1, as: stranger, port: 7451}
    - {ask: POST /1.0/open/a, body: 1, as: stranger, port: 7452, presents: certificates/dedicated.crt}
    - {run: "grep -v CERTIFICATE {state}/certificates/dedicated.crt | base64 -d | tr -cd a-z", shows: "*dedicated*"}
    - {ask: POST /1.0/echo/a, body: 1, as: stranger, port: 7451, expect: 403}
    - {ask: GET /core/1.0, as: stranger, port: 7451, expect: 404}
    - {ask: PUT /core/1.0/cluster/certificates/shared, body: {cert: "{certificate}", key: "{key}"}}
    - {run: "cat {state}/certificates/shared.crt", on: each, shows: "{certificate}"}
    - {run: "find {state} -name '*.key' -perm /077", on: each, lacks: ["*.key*"]}
    - {ask: POST /1.0/open/a, body: 1, as: stranger, port: 7451, presents: certificates/shared.crt}
    - {ask: PUT /core/1.0/cluster/certificates/absent, body: {cert: "{certificate}", key: "{key}"}, expect: refusal}
    - {ask: PUT /core/1.0/cluster/certificates/..%2Fshared, body: {cert: "{certificate}", key: "{key}"}, expect: refusal}
    - {ask: PUT /core/1.0/cluster/certificates/server, body: {cert: "{certificate}", key: "{key}"}, expect: refusal}
    - {ask: PUT /core/1.0/cluster/certificates/shared, body: {cert: text, key: "{key}"}, expect: refusal}
    - {ask: PUT /core/1.0/cluster/certificates/shared, body: {cert: "{certificate}", key: text}, expect: refusal}
    - {ask: PUT /core/1.0/daemon/servers, body: {shared: {address: "{ip}:7453"}}}
    - {ask: POST /1.0/open/a, body: 1, as: stranger, port: 7453, presents: certificates/shared.crt}
    - {ask: POST /1.0/open/a, body: 1, as: stranger, port: 7451, expect: no-listener}
    - {ask: POST /1.0/open/a, body: 1, as: stranger, port: 7452, expect: no-listener}
    - {ask: PUT /core/1.0/daemon/servers, body: {}}
    - {ask: POST /1.0/open/a, body: 1, as: stranger, port: 7453, expect: no-listener}
    - {ask: PATCH /core/1.0/daemon/config, only: v3, body: {failure-domain: 7}}
    - {ask: GET /core/1.0/daemon/config, only: v3, shows: {name: "{name}", failure-domain: 7}}
    - {ask: PUT /core/1.0/daemon/config, only: v3, body: {name: stranger}, expect: refusal}
    - {ask: PATCH /core/1.0/daemon/config, only: v3, body: {failure-domain: 0}}
    - {ask: GET /core/1.0, as: member, shows: {name: "{name}", ready: true}}

tour-recovery:
  summary: edits the members wrongly, and looks at the files and backups of a recovery
  steps:
    - {edit: "s/role: .*/role: spare/", expect: refusal}
    - {edit: "0,/role: .*/s//role: absent/", expect: refusal}
    - {edit: "s/address: .*/address: 192.0.2.1:7443/", expect: refusal}
    - {edit: "0,/address: .*/s//address: nowhere/", expect: refusal}
    - {edit: "0,/name: .*/s//name: stranger/", expect: refusal}
    - {edit: "0,/id: .*/s//id: 7/", expect: refusal}
    - {edit: "1,4d", expect: refusal}
    - aside: recovery_keeps_backups

tour-settings:
  summary: starts daemons without hooks, on IPv6, with a listener before their bootstrap, and with wrong settings
  steps:
    - aside: other_surroundings
    - aside: listener_before_init
    - aside: wrong_settings
    - aside: joiner_gets_certificates

tour-resets:
  summary: bootstraps and joins daemons again that have reset themselves, without a wipe
  steps:
    - aside: second_attempts
    - aside: removed_member_returns
    - aside: token_of_other_cluster

tour-schemas:
  summary: forms a cluster with a product's schema, and then downgrades, upgrades and patches it
  steps:
    - aside: schema_from_the_start
    - aside: only_member_upgrades
    - aside: joiner_of_other_release

tour-servers:
  summary: starts daemons with a product's further servers, rightly and wrongly, and sends many requests at once
  steps:
    - aside: servers_before_init
    - aside: wrong_servers
    - aside: requests_at_once

tour-repairs:
  summary: edits the truststore by hand, forces members out, and restarts the database
  steps:
    - aside: hook_refuses_removal
    - aside: truststore_is_watched
    - {aside: removal_by_address, only: v3}
    - {aside: database_restarts, only: v3}

# The tours below are no procedures.

outsider:
  summary: asks a node that is in no cluster
  steps:
    - {ask: GET /core/1.0/ready}
    - {ask: GET /core/1.0, shows: {ready: false}}
    - {ask: GET /core/1.0/cluster, expect: refusal}
    - {ask: "DELETE /core/1.0/cluster/{other-name}?force=1", expect: refusal}
    - {ask: POST /core/control/tokens, body: {name: tourist}, expect: refusal}
    - {ask: "POST {sql}", body: {query: SELECT 1}, expect: refusal}
    - {ask: POST /core/internal/cluster, body: {name: tourist}, expect: refusal}
    - {ask: POST /core/internal/heartbeat, body: {}, expect: refusal}
    - {ask: POST /1.0/echo/a, body: 1, expect: refusal}
    - ask: POST /core/control
      body: {name: "{name}", address: "{address}", bootstrap: true, join_token: text}
      expect: refusal
    - {ask: PUT /core/1.0/cluster/certificates/server, body: {cert: "{certificate}", key: "{key}"}}

waiting:
  summary: asks a member that waits for the upgrade of the others
  steps:
    - {ask: "POST {sql}", body: {query: SELECT 1}, within: 20s, expect: 503, shows: "*upgrade*"}
    - {ask: GET /core/1.0, shows: {ready: false}}
    - {ask: POST /core/control/tokens, body: {name: tourist}, expect: 503}
    # v3.1.0 refuses this request as well.
    - ask: GET /core/1.0/cluster
      only: v2
      shows: [{name: "{name}", status: UPGRADING}, {name: "{other-name}", status: NEEDS UPGRADE}]
    - {ask: "POST {sql}", body: {query: SELECT 1}, on: other, within: 20s}
