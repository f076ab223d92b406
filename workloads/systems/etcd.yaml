# yaml-language-server: $schema=../../harness/schemas/system.json
name: etcd
description: etcd 3.5 and later; members join as learners, and are promoted
packages: [etcd-server, etcd-client, curl, python3]
suites: [forky, trixie]
program: etcd
ports: [2380, 2379]
files: [client.py, bbolt.py]
options: {election-ms: 1000, snapshot-count: 100000, compaction-batch: 1000}
settings:
  # A short run then makes snapshots, and its compactions take several batches.
  - set: {snapshot-count: 50, compaction-batch: 10}
lists:
  founders: {of: members, each: "{node}=http://{address}:2380"}

# Before 3.6, the last two flags had a prefix. The program's file is searched, since a crash point would also hit `etcd --help`.
start: >-
  grep -qF -e --compaction-batch-limit "$(command -v etcd)" && prefix= || prefix=experimental-;
  exec etcd --name {node} --data-dir {data}/etcd --initial-cluster {cluster} --initial-cluster-state {state}
  --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{address}:2380
  --listen-client-urls http://{address}:2379 --advertise-client-urls http://{address}:2379
  --election-timeout {election-ms} --snapshot-count {snapshot-count} --${prefix}watch-progress-notify-interval 200ms
  --${prefix}compaction-batch-limit {compaction-batch}
write: curl -fsS http://{address}:2379/v3/kv/put -d '{"key":"cHJvYmU=","value":"MQ=="}'
# A joiner also gives up if it reaches no member, or if the members have changed since it was added.
# "discovery failed" alone is the message for every error at start.
expected-exit: has been permanently removed from the cluster|"msg":"discovery failed","error":"(cannot fetch cluster info|error validating peerURLs)

form:
  - set: {state: new, cluster: "{founders}"}
  - start: true
join:
  # There can be one learner. One that is still there after 10 s is left from a failed join: promote or remove it.
  - at: via
    harmless: true
    run: |
      export ETCDCTL_ENDPOINTS={via-address}:2379
      learner() { etcdctl member list | sed -n 's/,.*, true$//p'; }
      id=$(learner)
      for _ in 1 2 3 4 5 6 7 8 9 10; do [ -n "$id" ] && [ "$(learner)" = "$id" ] || exit 0; sleep 1; done
      etcdctl member promote "$id" || etcdctl member remove "$id"
  - at: via
    run: etcdctl --endpoints {via-address}:2379 member add {node} --learner --peer-urls http://{address}:2380
    # An id is a hash of the address and the current second. That of a member which was just removed is "not found".
    retry: unhealthy cluster|member not found
    refused: unhealthy cluster|too many learner|Peer URLs already exists|not enough started members
    timeout: 15s
    capture: {id: 'Member +(\w+) added', cluster: 'ETCD_INITIAL_CLUSTER="(.*)"'}
  - set: {state: existing}
  - start: true
  - at: via
    run: etcdctl --endpoints {via-address}:2379 member promote {id}
    retry: in sync with leader
    done: can only promote a learner member$
remove:
  - at: via
    run: etcdctl --endpoints {via-address}:2379 member remove {id}
    retry: unhealthy cluster
    refused: unhealthy cluster|member not found|not enough started members
    timeout: 15s
transfer:
  - {at: via, run: "etcdctl --endpoints {via-address}:2379 move-leader {id}"}

rebuild: true
recover:
  - stop: true
  - start: true
    run: >-
      etcd --name {node} --data-dir {data}/etcd --force-new-cluster
      --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{address}:2380
      --listen-client-urls http://{address}:2379 --advertise-client-urls http://{address}:2379
local-data: keys=$(etcdctl --endpoints {address}:2379 get --consistency s --prefix --keys-only set/) && echo "$keys" | cut -d/ -f2
readdress:
  - {at: via, run: "etcdctl --endpoints {via-address}:2379 member update {id} --peer-urls http://{new-address}:2380", done: already exists}
  - stop: true
  - start: true
rename: [stop: true, start: true]
procedures:
  compact:
    description: discards all but the newest revision
    not-with: [stream]
    steps:
      - run: etcdctl --endpoints {address}:2379 endpoint status --write-out fields
        capture: {revision: '^"Revision" : (\d+)'}
        harmless: true
      - run: etcdctl --endpoints {address}:2379 compact --physical {revision}
        done: required revision has been compacted
    evidence:
      run: '! etcdctl --endpoints {address}:2379 get --rev $(({revision} - 1)) probe'
      shows: required revision has been compacted
  defragment:
    description: rewrites a member's database into a new file
    steps:
      - {run: "stat -c %i {data}/etcd/member/snap/db", capture: {inode: '^(\d+)'}, harmless: true}
      - run: etcdctl --endpoints {address}:2379 --command-timeout 20s defrag
    evidence:
      run: find {data}/etcd/member/snap/db ! -inum {inode} -printf 'the database is a new file of %s bytes'
      shows: .*a new file.*

sources:
  # The client port answers only once the log has been replayed.
  - label: memory
    run: curl -fsS -m 2 --fail-early -o /dev/null http://{address}:2379/version http://{address}:2380/members
    json: {id: id, name: name, address: peerURLs.0, role: isLearner}
    roles: {"": voter, "true": stand-by}
  - source: database
    label: bbolt
    run: python3 -IS {files}/bbolt.py {data}/etcd/member/snap/db
    json: {id: id, address: peerURLs.0, role: isLearner}
    roles: {"": voter, "true": stand-by}
list:
  run: etcdctl --endpoints {address}:2379 member list
  pattern: '^(?<id>\w+), \w+, [^,]*, (?<address>[^,]+), .*, (?<role>true|false)$'
  hex-ids: true
  roles: {"false": voter, "true": pending}
leader: curl -fsS http://{address}:2379/v3/maintenance/status -d '{}' | sed -n 's/.*"leader":"\([0-9]*\)".*/\1/p'
settle: 6s
digests:
  # The revision, that of the last compaction, and the hash of all keys between the two.
  hashkv: |
    etcdctl --endpoints {address}:2379 endpoint hashkv --write-out json | grep -oE '"(revision|compact_revision|hash)":-?[0-9]+' | xargs
revisions: true

# The server, its storage and its watches, without the comparisons and accessors that run for each key.
crash-points: 'etcd/server/(v3/)?(etcdserver(/api/(membership|snap))?\.|(storage/)?(wal|(mvcc/)?backend)\.|(storage/)?mvcc\.\(\*(store|watch)|.*v3rpc\.\(\*serverWatch)'
client:
  run: python3 -IS {files}/client.py
  workloads: [register, set, append, lock, unique-ids, stream]
  fresh-reads: true
checker-options:
  lock:
    lease_ms: 2000 # as in client.py
    explanation: >-
      etcd documents this: its lock is a lease, and does not by itself exclude a holder that has not noticed the lease's
      end. See https://etcd.io/docs/v3.5/learning/why/#notes-on-the-usage-of-lock-and-lease
