# yaml-language-server: $schema=../../harness/schemas/system.json
name: valkey
description: Valkey with Sentinel; one primary with asynchronous replicas
packages: [valkey-server, valkey-sentinel, python3-redis]
suites: [trixie, forky]
files: [client.py]
# Sentinel's own timers are 30 s and 3 minutes. A failover needs a majority of the Sentinels, whatever the quorum is.
options: {down-after-ms: 2000, failover-ms: 4000, quorum: 2, appendfsync: always, min-replicas: 0}
user: valkey
processes:
  - name: server
    program: valkey-server
    start: valkey-server {data}/valkey.conf
    ports: [6379]
    config-once:
      valkey.conf: |
        protected-mode no
        log-timestamp-format iso8601
        dir {data}
        appendonly yes
        appendfsync {appendfsync}
        min-replicas-to-write {min-replicas}
        repl-diskless-sync-delay 0
        {role}
  - name: sentinel
    program: valkey-sentinel
    start: valkey-sentinel {data}/sentinel.conf
    ports: [26379]
    config-once:
      sentinel.conf: |
        protected-mode no
        log-timestamp-format iso8601
        sentinel monitor harness {primary} 6379 {quorum}
        sentinel down-after-milliseconds harness {down-after-ms}
        sentinel failover-timeout harness {failover-ms}

# Through the primary that this node's Sentinel names, and back to this node's server.
write: |
  primary=$(valkey-cli -e -p 26379 sentinel get-master-addr-by-name harness | head -n 1) token=$(date +%s%N)
  valkey-cli -e -h "$primary" set probe-{node} "$token" || exit 1
  for _ in 1 2 3 4 5; do [ "$(valkey-cli get probe-{node})" != "$token" ] || exit 0; sleep 0.1; done
  echo "the write has not reached this node from $primary"; exit 1

form:
  - set: {primary: "{via-address}"}
  - {run: "[ {node} = {via} ] || echo replicaof {primary} 6379", capture: {role: '^(.*)$'}}
  - {start: true, process: server}
  # A Sentinel asks the primary for its replicas only every 10 s.
  - {run: valkey-cli info replication, until: "role:master|master_link_status:up"}
  - {start: true, process: sentinel}
rejoin:
  # An empty primary would empty its replicas, so wait for the failover.
  - at: via
    run: valkey-cli -e -p 26379 sentinel get-master-addr-by-name harness
    retry: ^{address}$
    capture: {primary: '^(\S+)$'}
  - set: {role: "replicaof {primary} 6379"}
  - start: true

sources:
  - label: sentinels
    process: sentinel
    run: valkey-cli -e -p 26379 sentinel sentinels harness && printf 'ip\n%s\n' {address}
    pattern: '^ip\n(?<address>.+)$'
  - label: servers
    run: valkey-cli -e -p 26379 sentinel master harness && valkey-cli -e -p 26379 sentinel replicas harness
    pattern: '^ip\n(?<address>.+)$'
leader: valkey-cli -e -p 26379 sentinel get-master-addr-by-name harness | head -n 1
# An old primary becomes a replica up to 20 s after the Sentinels reach it again.
settle: 25s
# A primary that is cut off serves for as long as that lasts.
service-bounds: {cut-off-leader: 24h}

# A child that writes a snapshot can crash while the server runs on.
crashes: {assertion: '==> .* is not true|Guru Meditation', crash-report: 'crashed by signal: [0-9]+'}
crash-points: '^(sentinel(Failover|StartFailover|AbortFailover|Vote|FlushConfig|Reset|SendReplicaOf)|replication(Set|Unset|Cache|Resurrect|Create|Attach)|syncWithPrimary|readSyncBulkPayload|rewriteConfigOverwriteFile|(start|stop)AppendOnly|loadAppendOnlyFiles|persistAofManifest|aof(Open|Del)|background\w+DoneHandler|finishShutdown)'
client:
  at: node
  run: python3 {files}/client.py
  workloads: [set, counter]
