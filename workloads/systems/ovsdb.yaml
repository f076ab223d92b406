# yaml-language-server: $schema=../../harness/schemas/system.json
name: ovsdb
description: Open vSwitch's clustered database, as OVN uses it
packages: [openvswitch-common, python3]
suites: [forky, trixie]
program: ovsdb-server
ports: [6643, 6641]
files: [client.py, servers.awk, set.ovsschema]

start: ovsdb-server --unixctl={run}/control --remote=ptcp:6641:{address} -vconsole:info -vsyslog:off {data}/set.db
write: >-
  ovsdb-client --no-leader-only transact tcp:{address}:6641 '["Set", {"op": "insert", "table": "Probe", "row": {}}]'
  | grep -v error | grep uuid

bootstrap:
  - run: ovsdb-tool create-cluster {data}/set.db {files}/set.ovsschema tcp:{address}:6643
  - start: true
join:
  - {run: "ovsdb-tool join-cluster {data}/set.db Set tcp:{address}:6643 tcp:{via-address}:6643", harmless: true}
  - start: true
remove:
  - run: ovs-appctl -t {run}/control cluster/leave Set
    refused: cannot connect|can't leave while join in progress
force-remove:
  - at: via
    run: ovs-appctl -t {run}/control cluster/kick Set tcp:{address}:6643
    refused: cannot connect|unknown server
recover:
  - stop: true
  - run: |
      set -e; cd {data}; rm -f alone.db new.db
      ovsdb-tool cluster-to-standalone alone.db set.db
      ovsdb-tool create-cluster new.db alone.db tcp:{address}:6643
      mv new.db set.db
      sync .
  - start: true
local-data: rows=$(ovsdb-client --no-leader-only -f csv --no-headings dump tcp:{address}:6641 Set Element value) && echo "$rows" | sed -n '/^[0-9]*$/p'

sources:
  - label: memory
    run: ovs-appctl -t {run}/control cluster/status Set
    pattern: '^ +\w+ \(\w+ at (?<address>\S+)\)'
    roles: {"": voter}
  - label: disk
    run: ovsdb-tool show-log {data}/set.db | awk -f {files}/servers.awk
    pattern: '(?<address>tcp:[\d.:]+)'
    costly: true
leader: >-
  ovs-appctl -t {run}/control cluster/status Set |
  awk '/^Leader:/ { leader = $2 } $1 == leader || (leader == "self" && /\(self\)/) { sub(/\)/, "", $4); print $4 }'
settle: 10s

crashes: {emergency: '\|EMER\|'}
client:
  run: python3 -IS {files}/client.py
  workloads: [set]
  fresh-reads: true
