# yaml-language-server: $schema=../../harness/schemas/system.json
name: nats
description: NATS with JetStream; the members are those of its meta group
packages: [nats-server, curl, python3]
suites: [forky, trixie]
program: nats-server
ports: [6222, 4222, 8222]
files: [client.py, peers.py]
# The product's default is 2m, with which a power cut loses acknowledged messages.
options: {sync-interval: always}
settings:
  - set: {sync-interval: 2m}
# A replicated stream is meant to outlive the damaged store of one server.
survives:
  bitflip/file=streams/*/msgs/*.blk/rejoin=no: true
  truncate/file=streams/*/msgs/*.blk/rejoin=no: true
  # The block that was written last is mostly one of raft's log.
  truncate/file=*.blk/rejoin=no: true
# The streams have three replicas.
fewest-members: 3
lists:
  routes: {of: members, each: '"nats://{address}:6222"'}
  names: {of: nodes, each: "{node}"}
config:
  nats.conf: |
    server_name: "{node}-{life}"
    listen: "{address}:4222"
    http: "{address}:8222"
    jetstream { store_dir: "{data}", sync_interval: "{sync-interval}" }
    cluster { name: harness, listen: "{address}:6222", routes: [{routes}] }
    accounts {
      SYS { users: [{ user: sys, password: sys }] }
      APP { users: [{ user: app, password: app }], jetstream: enabled }
    }
    system_account: SYS

start: nats-server -c {run}/nats.conf
# Creating a stream that exists is a write to the meta group too.
write: python3 -IS {files}/client.py write {address}

form:
  - set: {life: 0}
  - start: true
join:
  # The cluster ignores a name that was removed, so each join takes a new one.
  - {run: "echo >>{run}/joins; wc -l <{run}/joins", harmless: true, capture: {life: '(\d+)'}}
  - start: true
remove:
  # A removed server that runs on answers requests to the cluster with errors.
  - stop: true
  - at: via
    run: python3 -IS {files}/client.py request {via-address} sys '$JS.API.SERVER.REMOVE' '{"peer_id":"{id}"}'
    retry: change is in progress|timed out|temporarily unavailable
    done: not a member of the cluster

sources:
  # Only the leader knows all peers.
  - label: leader
    at: leader
    run: python3 -IS {files}/peers.py {names} leader {address}
    roles: {"": voter}
  - label: disk
    run: python3 -IS {files}/peers.py {names} file {data}/jetstream/SYS/_js_/_meta_/peers.idx
    costly: true
leader: |
  curl -fsS http://{address}:8222/jsz | sed -n 's/.*"leader": *"\([^"]*\)-[0-9]*".*/\1/p'
settle: 10s
# Each stream has a majority of its own. Two of five servers may hold it, also on the side of a meta leader that is cut off.
service-bounds: {replicas: 3, cut-off-leader: 24h}

crashes: {fatal: '\[FTL\]'}
crash-points: 'server\.\(\*(raft|fileStore|msgBlock)\)\.|server\.\(\*Server\)\.\w*(Raft|JetStream)|server\.\(\*jetStream\)\.|server\.\w*(PeerState|TermVote)'
client:
  run: python3 -IS {files}/client.py
  workloads: [set, stream]
checker-options:
  # A consumer goes on with the first message that a purge has left.
  stream: {skips_trimmed: true}
