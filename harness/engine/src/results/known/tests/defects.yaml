# Runs with a known defect, and what is planted beside each. All failures of a row's own run must be known.
#
#   run        a small run, in the form below
#   recorded   in its place, a real run from recorded.tar.gz, without the logs, views and results that no entry reads
#   also       further versions of a small run on which the same holds
#   new        plants that keep the symptom and take away the cause
#   graver     plants that keep the circumstances, and lose other data or crash in another place
#   scenarios  the built-in scenarios whose defect the run shows, and `title` the entry that names it
#   entry      an entry in place of the built-in ones
#
# A plant is a pair, which replaces a text in the run, or the name of another recorded run. Each must end as new.
#
# A small run begins with its versions, first the system's. Times are in seconds, and node n4 has the address 10.0.0.4.
# Each checker has the run's `figures`. Crashes and `stacks` are those of n4. Operation N has the index 2 * N.
#   witness: checker, kind, start, end, facts, operations, culprits    operation: f, value, start, end, error, result
#   fault: kind, start, end, function                                  log: node, time, text
without-entry:
  lxd-323-quorum-loss: No packaged release has it. On any that the harness can name, it would be a regression.
  lxd-324-remove-crash: No packaged release has it. On any that the harness can name, it would be a regression.
  lxd-remove-undone: Only its steps see it. No checker fails, so it has no signature.
  microcluster-force-removal: Its steps delete files of the product, and what fails is their own assertion.
  microcluster-membership: Its steps delete a row of the product, and what fails is their own assertion.
  rabbitmq-stale-boot-lock: No run records the lock, so an entry would excuse every boot that hangs.
defects:
- run: |
    version: microcluster v3.1.0
    witnesses:
      - [three-source-agreement, half-a-member, 9, 105, {member: n4, listed_in: [raft], change: remove}, [0]]
      - [membership-progress, way-out-refused, 110, 111, {member: n2}, []]
    operations: [[remove, {member: n4}, 7, 8, a configuration change is already in progress]]
  new:
    - [a configuration change is already in progress, null]
    - [a configuration change is already in progress, no such member]
    - [v3.1.0, v2.1.0]
    - ["110, 111", "2, 3"]
    - ["membership-progress, way-out-refused", "no-hang, hung"]
    - ["membership-progress, way-out-refused, 110, 111, {", "three-source-agreement, half-a-member, 20, 105, {listed_in: [raft], change: remove, "]
- run: |
    version: microcluster v2.2.4
    witnesses: [[three-source-agreement, half-a-member, 9, 60, {member: n4, listed_in: [truststore, raft], change: remove}, [0]]]
    operations: [[remove, {member: n4}, 7, 8, EOF]]
    faults: [[kill, 7, 10, null]]
  new: [[EOF, null], ["7, 10", "30, 33"]]
- run: |
    version: microcluster v3.1.0
    witnesses: [[three-source-agreement, half-a-member, 9, 60, {member: n4, listed_in: [raft], change: join}, [0]]]
    operations: [[join, {member: n4}, 7, 8, hook]]
    faults: [[kill, 8, 10, client.(*Client).Remove]]
  new: [[.Remove, .Add]]
  also: [microcluster v2.2.1, microcluster v2.2.4]
  scenarios: [microcluster-774-ghost]
  title: A removal that is cut short leaves a ghost in raft
- also: [lxd 5.0.2, microcluster v2.2.1, microcluster v2.2.4, microcluster v3.1.0]
  run: |
    version: incus 7.0.2
    witnesses:
      - [three-source-agreement, half-a-member, 2, 40, {member: n4, listed_in: [database, truststore]}, [0]]
      - [no-pending, pending, 2, 40, {member: n4}, [0]]
    operations: [[join, {member: n4}, 1, 3, EOF]]
    faults: [[kill, 2, 5, null]]
  new: [[EOF, null], ["[kill, 2, 5, null]", ""], ["2, 5", "20, 25"], [truststore, "truststore, raft"]]
  scenarios: [incus-join-ghost, lxd-join-ghost, microcluster-515-revert]
  title: An interrupted join leaves the member pending
- run: |
    version: dqlite 1.18.7
    options: {reads: leader}
    witnesses: [[linearizable, stale-read, 3, 4, {}, []]]
    operations: [[write, 1, 0, 1, timeout], [write, 2, 1, 2, timeout], [write, 3, 2, 3, null]]
    faults: [[partition, 0, 40, null]]
  new: [[leader, log], ["3, 4", "30, 31"], [partition, kill], [timeout, null]]
- run: |
    version: incus 7.0.2
    witnesses:
      - [procedures, unfinished, 122, 167, {subject: rotate-certificate}, []]
      - [availability, not-recovered, 227, 232, {}, []]
    operations: [[rotate-certificate, {member: n4}, 1, 2, EOF]]
    faults: [[kill, 1, 2, null]]
  new: [["[kill, 1, 2, null]", ""], [EOF, invalid key]]
- run: |
    version: incus 7.0.2
    witnesses:
      - [procedures, old-identity, 9, 40, {subject: address, listed_in: [raft]}, []]
      - [identity-agreement, mixed-identity, 39, 40, {}, []]
    operations: [[readdress, {member: n1}, 1, 9, null]]
  new: [[raft, database], [raft, "database, raft"], ["39, 40", "2, 3"]]
- also: [lxd 5.0.2]
  run: |
    version: incus 7.0.2
    witnesses: [[three-source-agreement, half-a-member, 2, 29, {member: n4, listed_in: [truststore], change: join}, [0]]]
    operations: [[join, {member: n4}, 2, 3, Failed to initialize member]]
  new: [[Failed to initialize member, null], [initialize member, start raft]]
  scenarios: [incus-failed-join-trusted]
  title: A failed join leaves its server certificate trusted
- run: |
    version: lxd 5.0.2
    witnesses: [[three-source-agreement, half-a-member, 55, 90, {member: n4, listed_in: [truststore], missing_from: [truststore, raft], change: remove}, []]]
    operations: [[join, {member: n4}, 50, 52, null]]
  new: [["50, 52", "1, 3"], ["truststore, raft", raft], ["n4}", "n2}"]]
- also: [lxd 5.0.2]
  run: |
    version: incus 7.0.2
    leader: 4
    witnesses:
      - [three-source-agreement, half-a-member, 18, 30, {member: n4, listed_in: [raft], change: remove}, [0]]
      - [no-resurrection, resurrected, 10, 18, {member: n4}, [0]]
      - [identity-agreement, mixed-identity, 40, 50, {member: n4}, []]
    operations: [[remove, {member: n4}, 8, 16, null]]
    logs: [[n1, 15, "Unaccounted raft node(s): Address:10.0.0.4:8443 Role:spare"]]
  new:
    - ["leader: 4", "leader: 1"]
    - ["- [no-resurrection", "# "]
    - [10.0.0.4, 10.0.0.41]
    - ["n1, 15", "n1, 59"]
    - ["n1, 15", "n2, 15"]
    - ["50, {member: n4", "50, {member: n2"]
    - ["identity-agreement, mixed-identity", "availability, not-recovered"]
  scenarios: [incus-removed-leader-returns]
  title: A leader that is removed is added to raft again
- also: [lxd 5.0.2]
  run: |
    version: incus 7.0.2
    witnesses: [[removed-is-out, still-inside, 16, 16, {member: n4}, [0]]]
    operations: [[remove, {member: n4, force: true}, 0, 1, null]]
    logs: [[n1, 1, 'msg="Deleting member from cluster" force=1 name=n4']]
  new: [["true", "false"], [name=n4, name=n2]]
- run: |
    version: lxd 6.9
    witnesses: [[removed-is-out, still-inside, 16, 16, {member: n4}, [0]]]
    operations: [[remove, {member: n4, force: true}, 0, 1, null]]
    logs: [[n1, 1, 'msg="Deleting member from cluster" force=true name=n4']]
  new: [[force=true, force=false], [name=n4, name=n2]]
- run: |
    version: incus 7.0.2
    witnesses: [[three-source-agreement, half-a-member, 3, 60, {member: n4, listed_in: [truststore], missing_from: [truststore, raft], change: join}, [0]]]
    operations: [[join, {member: n4}, 1, 2, Failed to save cluster certificate]]
    logs: [[n1, 2, 'msg="Deleting member from cluster" force=1 name=n4']]
  new: [["truststore, raft", raft], [name=n4, name=n2], [Failed to save cluster certificate, null]]
- run: |
    version: microcluster v3.1.0
    witnesses: [[progress-after-heal, no-progress, 56, 57, {member: n4}, []]]
    operations: [[rotate-certificate, {member: n1}, 1, 2, EOF]]
    faults: [[kill, 1, 2, null]]
    logs: [[n4, 55, "tls: bad certificate"]]
  new: [[rotate-certificate, join], ["n4, 55", "n4, 5"], ["[kill, 1, 2, null]", ""]]
- run: |
    version: dqlite 1.18.7
    witnesses: [[crashes, exit, 45, 45, {exit_code: 1}, []]]
    faults: [[kill, 38, 41, null]]
    logs: [[n4, 5, "started\nError: database is locked"], [n4, 50, started]]
  new: [["n4, 50", "n4, 6"]]
  graver: [[locked, corrupt]]
- entry: "{words: lost, needs: {step: cluster edit}}"
  run: |
    version: mine 1
    witnesses: [[set-full, lost, 10, 20, {}, []]]
    steps: [{line: 1, step: shell cluster edit, start_ns: 5, end_ns: 6, outcome: ok, answer: ""}]
  new: [[edit, list], ["start_ns: 5", "start_ns: 50000000000"], [ok, null]]
- run: |
    version: dqlite 1.18.7, libdqlite0 1.18.7-1
    witnesses:
      - [raft-rules, logs-differ, 30, 33, {member: n4, detail: "logs-differ, an older entry stays during a snapshot"}, []]
      - [raft-rules, logs-differ, 30, 45, {member: n1, detail: "logs-differ, an older entry stays"}, []]
      - [set-full, lost, 26, 50, {}, []]
      - [lost-writes, lost-write, 27, 28, {}, []]
      - [replica-divergence, diverged-table, 0, 0, {}, []]
      - [sql-errors, sql-corrupt, 40, 41, {}, []]
      - [sql-errors, sql-missing-table, 40, 41, {}, []]
      - [logs, restart-failure, 0, 0, {line: closed segment 1-2 is past last snapshot}, []]
    figures: {lost_count: 1}
    faults: [[partition, 20, 25, null]]
  new: [["figures:", "#"], [libdqlite0, libcowsql0], ["lost, 26", "lost, 2"]]
  graver:
    - ["lost_count: 1", "lost_count: 68"]
    # A write from before the fault is lost.
    - ["lost, 26", "lost, 16"]
    - [" during a snapshot", ""]
    - [sql-corrupt, sql-wrong-result]
    - [closed segment 1-2 is past last snapshot, data checksum mismatch]
  also: ["dqlite 1.11.1, libdqlite0 1.11.1-1, libraft2 0.15.0-1", "dqlite 1.18.1, libdqlite0 1.18.1-1"]
  scenarios: [mallory-segment-truncate]
  title: A follower's truncation of its log is lost during a snapshot
# The scenario is known also if no reading of the files has caught the stale entry.
- run: |
    version: dqlite 1.18.7
    scenario: mallory-segment-truncate:lost-write
    witnesses:
      - [set-full, lost, 26, 50, {}, []]
      - [logs, restart-failure, 0, 0, {line: closed segment 1-2 is past last snapshot}, []]
    figures: {lost_count: 1}
    faults: [[partition, 20, 25, null]]
  new: [[mallory-segment-truncate, mine]]
  graver:
    - ["lost_count: 1", "lost_count: 68"]
    - ["lost, 26", "lost, 1"]
    - [closed segment 1-2 is past last snapshot, data checksum mismatch]
- run: |
    version: dqlite 1.18.7
    scenario: mallory-segment-truncate:killed
    witnesses: [[replica-divergence, diverged-table, 0, 0, {}, []]]
    figures: {diverged_table_count: 1}
  graver: [["table_count: 1", "table_count: 3"]]
- run: |
    version: dqlite 1.18.7
    options: {roles-interval: 10m}
    witnesses: [[availability, not-recovered, 5, 59, {member: n1}, []]]
    logs: [[n1, 50, "attempt 70: server 10.0.0.1:9001: no known leader"], [n4, 50, "attempt 70: server 10.0.0.4:9001: no known leader"]]
  new: [["member: n1", "member: n4"], [10m, 1s], [no known leader, refused]]
- run: |
    version: dqlite 1.18.7, go-dqlite 3.0.4
    witnesses: [[no-ghost, ghost, 30, 59, {member: n1, detail: member left in cache after a remove}, []]]
    operations: [[join, {member: n4}, 5, 20, timeout]]
    faults: [[partition, 6, 9, null]]
    logs: [[n4, 50, "join cluster: server ID already in use"]]
  new: [[timeout, null], [already in use, unknown]]
  scenarios: [dqlite-join-repeated]
  title: A joiner that misses that it was added never becomes ready
- run: |
    version: valkey 8.1.1
    witnesses: [[set-full, lost, 21, 59, {}, [0, 2, 4]]]
    operations: [[add, 1, 21, 21, null], [add, 2, 33, 33, null], [read, null, 34, 34, null]]
    faults: [[partition, 21, 31, null]]
    logs: [[n2, 23, "+sdown master harness"], [n2, 24, "+promoted-slave slave 10.0.0.3:6379"], [n1, 33, "+switch-master harness"]]
  new:
    - [+promoted-slave, +sdown]
    - ["faults:", "#"]
    # The loss began long before the failover.
    - ["1, 21, 21", "1, 3, 3"]
  graver:
    - ["2, 33, 33", "2, 55, 55"]
    # The data outlived the failover, and vanished later.
    - ["read, null, 34, 34", "read, null, 55, 55"]
- run: |
    version: valkey 8.1.1
    witnesses: [[counter, lost, 20, 59, {}, [0, 2]]]
    operations: [[read, null, 25, 25, null], [read, null, 33, 33, null]]
    faults: [[partition, 21, 31, null]]
    logs: [[n2, 23, "+sdown master harness"], [n2, 24, "+promoted-slave slave 10.0.0.3:6379"], [n1, 33, "+switch-master harness"]]
  # The failover has also destroyed the sum from before the fault.
  graver: [["lost, 20", "lost, 1"]]
- also: [microcluster v2.2.1, microcluster v2.2.4]
  run: |
    version: microcluster v3.1.0
    witnesses:
      - [three-source-agreement, half-a-member, 24, 59, {member: n4, listed_in: [raft], change: join}, [0]]
      - [membership-progress, change-refused, 70, 75, {}, []]
    operations: [[join, {member: n4}, 0, 3, EOF], [remove, {member: n4}, 8, 9, a configuration change is already in progress]]
  new: [[a configuration change is already in progress, timeout], ["remove, {member: n4", "remove, {member: n2"]]
- also: [microcluster v2.2.1, microcluster v2.2.4]
  run: |
    version: microcluster v3.1.0
    witnesses: [[three-source-agreement, half-a-member, 9, 59, {member: n4, listed_in: [raft], change: join}, [0]]]
    operations: [[join, {member: n4}, 0, 8, hook]]
    logs: [[n4, 8, "Failed to clean up cluster state after join failure: a configuration change is already in progress"]]
  new: [[already in progress, not allowed]]
- also: [lxd 5.0.2]
  run: |
    version: incus 7.0.2
    witnesses:
      - [three-source-agreement, half-a-member, 9, 20, {member: n4, listed_in: [truststore], change: remove}, [2]]
      - [identity-agreement, mixed-identity, 30, 59, {member: n4}, []]
    operations: [[rename, {member: n4}, 1, 2, null], [remove, {member: n4}, 7, 8, null]]
  new: [[rename, list]]
  scenarios: [incus-renamed-stays-trusted]
  title: A member that was renamed is still trusted after its removal
- also: [incus 6.0.4]
  run: |
    version: lxd 6.9
    witnesses:
      - [three-source-agreement, half-a-member, 2, 40, {member: n4, listed_in: [database, truststore]}, [0]]
      - [no-pending, pending, 2, 40, {member: n4}, [0]]
    operations: [[join, {member: n4}, 1, 3, "Failed to join cluster: no such network"]]
  new: [[Failed to join cluster, timeout], [truststore, "truststore, raft"]]
- run: |
    version: dqlite 1.11.1, libraft2 0.15.0-1
    witnesses: [[logs, heap, 8, 8, {line: "free(): invalid pointer"}, []], [logs, heap, 8, 8, {line: double free or corruption (out)}, []]]
    faults: [[io-error, 6, 12, null]]
  new: [[io-error, partition], [0.15.0-1, 0.22.1], ["6, 12", "40, 50"]]
  graver: [["free(): invalid pointer", "stack smashing detected"]]
- run: |
    version: dqlite 1.18.7, libdqlite0 1.18.7-1
    witnesses:
      - [raft-rules, malformed-log, 9, 15, {member: n4, detail: "malformed-log, after an I/O error"}, []]
      - [availability, not-recovered, 10, 35, {member: n4}, []]
    faults: [[io-error, 3, 5, null]]
    logs: [[n4, 11, "Error: raft_start(): io: unexpected closed segment"]]
  new: [[", after an I/O error", ", a gap"], [unexpected closed segment, no known leader], ["35, {member: n4", "35, {member: n1"]]
- run: |
    version: dqlite 1.18.7, libdqlite0 1.18.7-1
    witnesses:
      - [raft-rules, logs-differ, 19, 25, {member: n4, detail: "logs-differ, after an I/O error"}, []]
      - [set-full, lost, 13, 61, {}, [0, 2]]
      - [lost-writes, lost-write, 13, 18, {}, [0], [0]]
      - [replica-divergence, diverged-table, 0, 0, {}, []]
      - [sql-errors, sql-corrupt, 40, 41, {}, []]
      - [sql-errors, sql-missing-table, 40, 41, {}, []]
      - [crashes, exit, 20, 20, {exit_code: 1}, []]
    operations: [[add, 1, 13, 13, null], [add, 2, 18, 18, null]]
    faults: [[partition, 4, 6, null], [io-error, 13, 15, null], [kill, 19, 22, null]]
    logs: [[n4, 19, "starting\nError: raft_start(): io: unexpected closed segment"]]
  graver:
    # The loss reaches back before the error, or goes on long after the last fault.
    - ["lost, 13", "lost, 5"]
    - ["2, 18, 18", "2, 58, 58"]
    - ["lost-write, 13, 18", "lost-write, 13, 58"]
    - [", after an I/O error", ""]
    # The process ends with another error after the known one.
    - &other-error ['"]]', '\nError: database disk image is malformed"]]']
- run: |
    version: dqlite 1.18.7, libdqlite0 1.18.7-1
    witnesses: [[raft-rules, logs-differ, 9, 15, {member: n4, clue: unstored-snapshot}, []]]
  graver: [[", clue: unstored-snapshot", ""]]
  scenarios: [dqlite-unstored-snapshot]
  title: A follower that cannot store a snapshot appends the entries after it
- run: |
    version: rabbitmq 4.3.6
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    faults: [[lose-writes, 6, 12, null]]
    logs: [[n4, 19, "{not_a_dets_file,/data/quorum/rabbit@n4/meta.dets}"]]
  graver: [[meta.dets, names.dets]]
  scenarios: [rabbitmq-repair-not-synced]
  title: A RabbitMQ node does not start after a crash and a power cut
- run: |
    version: rabbitmq 4.3.6
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    faults: [[lose-writes, 6, 12, null]]
    logs: [[n4, 19, "rabbit_feature_flags:try_to_read_enabled_feature_flags_list/0, line 1218"]]
  graver: [[try_to_read_enabled_feature_flags_list, check_node_compatibility]]
- also: [lxd 6.9]
  run: |
    version: incus 7.0.2
    witnesses:
      - [holdings, blocked, 1, 30, {detail: "after an interrupted move, an instance is refused a valid request for good"}, [0, 4]]
      - [holdings, blocked, 20, 21, {detail: "a member is refused a valid request for good"}, [2]]
    operations:
      - [move-resident, {member: n4}, 1, 2, EOF]
      - [restore-member, {}, 20, 21, 'Volume "i1" exists in database on member "n4" but not on storage']
      - [move-instance, {}, 29, 30, "already exists on migration target storage"]
    faults: [[kill, 1, 3, null]]
  new:
    - [but not on storage, and is not a directory]
    - [already exists on migration target storage, not a directory]
    - ["an instance is refused a valid request for good", "an instance lacks its contents"]
  scenarios: [incus-move-leaves-volume]
  title: A move that is cut short blocks later moves of the instance
- run: |
    version: incus 7.0.2
    witnesses:
      - [holdings, no-storage, 1, 10, {detail: "after an interrupted rename, an instance is listed without its storage"}, [0]]
      - [holdings, blocked, 20, 21, {detail: "a member is refused a valid request for good"}, [2]]
    operations: [[rename-resident, {member: n4}, 1, 2, EOF], [evacuate-member, {}, 20, 21, Instance storage pool not found]]
    faults: [[kill, 1, 3, null]]
  new: [[Instance storage pool not found, not a directory]]
  graver: [[is listed without its storage, lacks its contents]]
- also: [lxd 5.21.7]
  run: |
    version: lxd 6.9
    witnesses:
      - [holdings, misplaced, 1, 5, {detail: an instance is outside its cluster group}, [0]]
    # [requests, failed, 10, 11, {}, []]
    operations: [[evacuate, {member: n4}, 1, 5, null]]
  new: [["[evacuate", "[create-instance"], ["# [requests", "  - [requests"]]
- also: [incus 7.0.1]
  run: |
    version: incus 6.0.4
    witnesses: [[holdings, blocked, 1, 9, {detail: a member is refused a valid request for good, clue: alone-in-group}, [0]]]
    operations: [[evacuate-member, {}, 1, 9, "Couldn't find a cluster member for the instance"]]
  new: [[", clue: alone-in-group", ""], [Couldn't find a cluster member, No space]]
- run: |
    version: incus 6.0.4
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    logs: [[n4, 19, "starting\nError: Failed loading local instances: Failed to begin transaction: no available cowsql leader server found"]]
  new: [[Failed to begin transaction, Failed to initialize global database], [no available cowsql leader, malformed]]
  graver: [*other-error]
- run: |
    version: lxd 6.9
    witnesses:
      - [three-source-agreement, half-a-member, 2, 40, {member: n4, listed_in: [database, truststore]}, [0]]
      - [no-pending, pending, 2, 40, {member: n4}, [0]]
    operations: [[join, {member: n4}, 1, 3, "Failed joining cluster: Failed saving cluster certificate"]]
  new: [[Failed joining cluster, timeout]]
- run: |
    version: nats 2.15.1
    witnesses:
      - [stream, skipped, 3, 40, {detail: skipped an entry that still exists}, []]
      - [stream, skipped, 5, 90, {detail: skipped an entry that still exists}, []]
    faults: [[truncate, 8, 15, null]]
  new: [[truncate, kill], [an entry that still exists, at a trim]]
  # The second gap is of an entry that was sent after the damage.
  graver: [["5, 90", "50, 90"]]
- run: |
    version: galera 11.8.9
    figures: {lost_count: 2}
    witnesses: [[set-full, lost, 5, 40, {}, [0, 2]]]
    operations: [[add, 7, 5, 7, connection lost], [add, 8, 7, 7, connection lost]]
    faults: [[stall-io, 4, 8, null]]
  new: [[connection lost, null], [stall-io, partition]]
  graver: [["lost_count: 2", "lost_count: 50"], ["add, 8, 7, 7", "add, 8, 30, 30"]]

# Exits with an error
- recorded: incus-joiner-exits
  graver: [["Error: Failed to initialize global database: No node registered", "Error: The database is malformed"]]
  scenarios: [incus-joiner-does-not-start]
  title: A joiner that dies in cluster.Join no longer starts
- recorded: incus-start-loses-quorum
  graver: [["Error: Failed loading local instances: Failed to begin transaction", "Error: The database is malformed"]]
- run: |
    version: incus 7.0.2
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    operations: [[join, {member: n4}, 7, 9, EOF]]
    faults: [[kill, 8, 18, null]]
    logs: [[n4, 19, "starting\nError: Failed to initialize global database: No node registered with address 10.0.0.4:8443"]]
  graver: [*other-error]
  also: [lxd 5.0.2, lxd 6.9]
  scenarios: [incus-joiner-does-not-start]
  title: A joiner that dies in cluster.Join no longer starts
- run: |
    version: incus 7.0.2
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    operations: [[remove, {member: n4}, 7, 9, EOF]]
    faults: [[kill, 8, 18, null]]
    logs: [[n4, 19, "starting\nError: Failed to update cluster member version info: Updated 0 rows instead of 1"]]
  graver: [*other-error]
  also: [lxd 6.9]
- run: |
    version: microcluster v2.2.4
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    operations: [[remove, {member: n4}, 7, 9, EOF]]
    logs: [[n4, 19, "starting\nError: joining cluster: Updated 0 rows instead of 1"]]
  graver: [*other-error]
- run: |
    version: incus 7.0.2
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    faults: [[lose-writes, 8, 18, null]]
    logs: [[n4, 19, "starting\nError: failed to load TLS certificate: tls: failed to find any PEM data in certificate input"]]
  graver: [*other-error]
  also: [lxd 5.0.2]
- run: |
    version: microcluster v3.1.0
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    faults: [[lose-writes, 8, 18, null]]
    logs: [[n4, 19, "starting\nError: Daemon failed to start: Failed to load TLS certificate: tls: failed to find any PEM data in certificate input"]]
  graver: [*other-error]
  also: [microcluster v2.2.4]
  scenarios: [microcluster-power-cut]
  title: After a power cut a new member does not start
- run: |
    version: incus 7.0.2
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    operations: [[join, {member: n4}, 7, 9, EOF]]
    faults: [[kill, 8, 18, null]]
    logs: [[n4, 19, "starting\nError: Failed applying patch \"snapshots_rename\": rename snapshots containers-snapshots: no such file or directory"]]
  graver: [*other-error]
- run: |
    version: incus 7.0.2
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    operations: [[upgrade, {member: n4}, 7, 9, null]]
    logs: [[n4, 19, "starting\nError: Failed applying patch db_json_columns: Failed to fix JSON columns: database is locked"]]
  graver: [*other-error]
- run: |
    version: dqlite 1.18.7
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    faults: [[kill, 8, 18, null]]
    logs: [[n4, 19, "starting\nError: inconsistent info.yaml and cluster.yaml"]]
  graver: [*other-error]
  also: [microcluster v3.1.0]
- run: |
    version: dqlite 1.18.7
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    faults: [[disk-full, 8, 28, null]]
    logs: [[n4, 19, "starting\nError: write info.yaml: no space left on device"]]
  graver: [*other-error]
- run: |
    version: dqlite 1.18.7
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    faults: [[kill, 8, 18, null]]
    logs: [[n4, 19, "starting\nError: failed to open database: call open (budget 0s): receive: header: EOF"]]
  graver: [*other-error]
- run: |
    version: microcluster v3.1.0
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    operations: [[readdress, {member: n4}, 7, 9, EOF]]
    faults: [[kill, 8, 18, null]]
    logs: [[n4, 19, "starting\nError: Failed to join dqlite cluster address 10.0.0.104:7443 in info.yaml does not match 10.0.0.4:7443"]]
  graver: [*other-error]
  also: [microcluster v2.2.4]
  scenarios: [microcluster-readdress-cut]
  title: A member that dies while it takes its new address never starts again
- run: |
    version: microcluster v3.1.0
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    logs: [[n4, 19, "starting\nError: Failed to re-establish cluster connection: no available dqlite leader server found"]]
  graver: [*other-error]
- run: |
    version: microcluster v3.1.0
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    operations: [[rotate-certificate, {member: n1}, 7, 9, EOF]]
    faults: [[kill, 8, 18, null]]
    logs: [[n4, 19, "tls: bad certificate\nError: Failed to re-establish cluster connection: context deadline exceeded"]]
  graver: [*other-error]
- run: |
    version: ovsdb 4.0.0
    witnesses: [[crashes, exit, 20, 20, {exit_code: 1}, []]]
    operations: [[join, {member: n4}, 7, 9, EOF]]
    faults: [[kill, 8, 18, null]]
    logs: [[n4, 19, "starting\nfailed to open database 'set.db': ovsdb error: server does not belong to cluster"]]
  graver: [*other-error]
# Each witness counts: the second exit has another error than the first.
- run: |
    version: dqlite 1.18.7
    witnesses: [[crashes, exit, 10, 10, {exit_code: 1}, []], [crashes, exit, 20, 20, {exit_code: 1}, []]]
    faults: [[kill, 5, 8, null]]
    logs: [[n4, 9, "starting\nError: database is locked"], [n4, 12, stopped], [n4, 19, "starting\nError: database is locked"]]
  graver: [*other-error]
# The last of eleven exits has no witness.
- run: |
    version: dqlite 1.18.7
    witnesses: [&exit [crashes, exit, 10, 10, {exit_code: 1}, []], *exit, *exit, *exit, *exit, *exit, *exit, *exit, *exit, *exit,
      [crashes, exit, 20, 20, {exit_code: 1}, []]]
    figures: {crash_count: 11}
    faults: [[kill, 5, 8, null]]
    logs: [[n4, 9, "starting\nError: database is locked"], [n4, 12, stopped], [n4, 19, "starting\nError: database is locked"]]
  graver: [*other-error]
- run: |
    version: galera 11.8.9
    witnesses: [[crashes, crash, 20, 20, {signal: SIGABRT}, []]]
    faults: [[partition, 12, 14, null]]
    logs: [[n4, 19, Will never receive state. Need to abort.]]
  graver: [[Will never receive state. Need to abort., InnoDB has a corrupt page]]
- run: |
    version: galera 11.8.9
    witnesses: [[crashes, crash, 20, 20, {signal: SIGABRT}, []]]
    faults: [[io-error, 18, 22, null]]
    logs: [[n4, 19, '[ERROR] [FATAL] InnoDB: pwrite("ib_logfile0") returned -1, operating system error 5']]
  graver: [['pwrite("ib_logfile0") returned -1', a page is corrupt]]

# Panics and assertions. A second panic has the message of the first, and comes from another place.
- run: |
    version: incus 7.0.2
    witnesses: [[logs, panic, 0, 0, {line: &line "panic: runtime error: invalid memory address or nil pointer dereference"}, []]]
    operations: [[api-overlap, null, 1, 2, null]]
    logs: [[n4, 2, *line], [n4, 2, "storage.(*backend).RenameInstance(0x1)"]]
  graver: [&second-panic ['"]]', '"], [n2, 30, *line], [n2, 30, "db.(*Cluster).Transaction(0x0)"]]']]
- run: |
    version: incus 7.0.2
    witnesses: [[logs, panic, 0, 0, {line: &line "http: panic serving @: runtime error: invalid memory address or nil pointer dereference"}, []]]
    operations: [[upgrade, {member: n4}, 1, 2, null]]
    logs: [[n4, 2, *line], [n4, 2, "config.(*Config).MaxVoters(0x0)"]]
  graver: [*second-panic]
- run: |
    version: lxd 6.9
    witnesses: [[logs, panic, 0, 0, {line: &line "panic: runtime error: invalid memory address or nil pointer dereference"}, []]]
    logs: [[n4, 1, Failed initializing global database], [n4, 2, *line], [n4, 2, "\nmain.getClusterMemberRolesAndEvacuatedMembers(0x0)"]]
  graver: [*second-panic]
  scenarios: [lxd-stop-panics]
  title: A member panics if it is stopped while it waits for the database
- run: |
    version: lxd 6.9
    witnesses: [[logs, panic, 0, 0, {line: &line 'http: panic serving @: Attempt to access unknown key "storage.project.p1.images_volume"'}, []]]
    operations: [[join, {member: n4}, 1, 2, null]]
    logs: [[n4, 5, *line]]
  graver: [&other-key ["*line]]", "*line], [n2, 9, 'http: panic serving @: Attempt to access unknown key \"core.bgp_v4\"']]"]]
  scenarios: [lxd-late-joiner-panics]
  title: A member panics at a change of a project that was made before it joined
- run: |
    version: lxd 6.9
    witnesses: [[logs, panic, 0, 0, {line: &line 'http: panic serving @: Attempt to access unknown key "storage.project.p1.images_volume"'}, []]]
    logs: [[n1, 4, 'description="Deleting project" err="Failed getting a cluster notifier"'], [n4, 5, *line]]
  graver: [*other-key]
  scenarios: [lxd-project-delete-panics]
  title: A member panics at a change of a project whose deletion has failed
- run: |
    version: microcluster v3.1.0
    witnesses:
      - [logs, panic, 0, 0, {line: 'panic: failed to connect to bind address "@7032c": dial unix @7032c: connect: connection refused'}, []]
      - [logs, panic, 0, 0, {line: 'panic: failed to connect to bind address "@7032c": dial unix @7032c: socket: too many open files'}, []]
      - [logs, panic, 0, 0, {line: "panic: failed to write connection header: write tcp 10.0.0.4:7443: write: broken pipe"}, []]
    faults: [[fds, 1, 5, null]]
  graver: [[failed to connect to bind address, failed to apply], [failed to write connection header, failed to write the database]]
  scenarios: [microcluster-accept-panic]
  title: One connection to dqlite that fails ends the whole daemon
- run: |
    version: etcd 3.5.30
    witnesses: [[logs, panic, 0, 0, {line: "panic: failed to find local ID in cluster members"}, []]]
  graver: [[find local ID in cluster members, recover the backend from its snapshot]]
- run: |
    version: dqlite 1.18.7
    witnesses: [[logs, assertion, 0, 0, {line: "demo: src/log.c:1: logTermOf: Assertion `index > 0' failed."}, []]]
    logs: [[n4, 5, "save snapshot 192: no space left"]]
  new: [[save snapshot, load snapshot]]
  graver: [[logTermOf, logTruncate]]
- run: |
    version: dqlite 1.18.7
    options: {sql: all}
    witnesses: [[logs, assertion, 0, 0, {line: "demo: src/db.c:1: db__close: Assertion `db->leaders == 0' failed."}, []]]
  graver: [[db__close, db__open]]
- run: |
    version: dqlite 1.18.7
    options: {sql: interrupts}
    witnesses: [[logs, assertion, 0, 0, {line: "demo: src/db.c:1: db__close: Assertion `db->leaders == 0' failed."}, []]]
  new: [[interrupts, prepared]]
  graver: [[db__close, db__open]]
- run: |
    version: dqlite 1.18.7
    witnesses: [[logs, assertion, 0, 0, {line: "demo: src/configuration.c:1: configurationEncode: Assertion `c->n > 0' failed."}, []]]
    operations: [[wrong-request, {request: remove-last}, 1, 2, EOF]]
  graver: [[remove-last, remove-unknown]]
- run: |
    version: dqlite 1.11.1, libdqlite0 1.11.1-1
    witnesses: [[logs, assertion, 0, 0, {line: "demo: src/vfs.c:1: vfsFileShmLock: Assertion `wal->n_tx == 0' failed."}, []]]
    operations: [[add, 1, 1, 2, "tour-returning: the answer is lost"]]
  graver: [[tour-returning, an insert]]

# Raft of Debian 12
- run: |
    version: dqlite 1.11.1, libraft2 0.15.0-1
    witnesses:
      - [raft-rules, minority-election, 22, 24, {detail: "minority-election, with an outdated configuration"}, []]
      - [one-leader-per-term, two-leaders, 22, 24, {}, []]
      - [logs, assertion, 0, 0, {line: "demo: src/recv.c:1: recvAppendEntries: Assertion `r->state == RAFT_FOLLOWER || r->state == RAFT_CANDIDATE' failed."}, []]
      - [set-full, lost, 23, 90, {}, [0, 2]]
    operations: [[add, 1, 23, 23, null], [add, 2, 31, 31, null]]
    faults: [[stall-io, 5, 40, null], [partition, 20, 32, null]]
  graver:
    - &before-the-partition ["lost, 23", "lost, 10"]
    - &after-the-partition ["2, 31, 31", "2, 80, 80"]
    - [recvAppendEntries, replicationApply]
  scenarios: [dqlite-two-leaders-one-term]
  title: A candidate that has not stored the newest configuration is elected by a minority
# The first two have the same signature, and the first three the same version. Only their stacks differ.
- recorded: dqlite-missing-snapshot
  new: [[io-error, partition], [0.15.0-1, 0.22.1-1]]
  # The first plant changes the stack of the second crash only. With the last, the crashes have left no stack.
  graver: [["+0xd4d5]", "+0x9c40]"], ["+0xd56c]", "+0x9c40]"], [Program terminated, No backtrace]]
- recorded: dqlite-rollback
  graver: [["+0xa4d7]", "+0x9c40]"]]
  scenarios: [dqlite-uncommitted-config-snapshot]
  title: A node crashes when it rolls back a configuration after a snapshot
- recorded: dqlite-handover
  graver: [["789 in ??", "3a5 in ??"]]
  scenarios: [dqlite-handover-after-free]
  title: A leader crashes after it has tried to hand over to a member that is cut off
- recorded: dqlite-shrinking
  graver: [[" in sqlite3BtreeCreateTable ()", " in sqlite3BtreeInsert ()"]]
- recorded: dqlite-vacuum
  graver: [[" in sqlite3PagerCommitPhaseTwo ()", " in sqlite3PagerRollback ()"]]
- recorded: dqlite-figure8
  scenarios: [dqlite-figure8]
  title: An entry of an earlier term is committed, and then overwritten
# One node dies twice, and each death needs its own stack.
- run: |
    version: dqlite 1.11.1, libraft2 0.15.0-1
    witnesses: [[crashes, crash, 9, 9, {signal: SIGSEGV}, []], [crashes, crash, 19, 19, {signal: SIGSEGV}, []]]
    stacks: ["#1 in membershipRollback ()", "#1 in membershipRollback (second)"]
  graver: [["membershipRollback (second)", "logAppend ()"], [', "#1 in membershipRollback (second)"', ""]]
- run: |
    version: dqlite 1.11.1, libraft2 0.15.0-1
    witnesses: [[logs, assertion, 0, 0, {line: "demo: src/membership.c:1: membershipRollback: Assertion `entry != NULL' failed."}, []]]
  graver: [[membershipRollback, replicationApply]]
- run: |
    version: dqlite 1.11.1, libraft2 0.15.0-1
    witnesses:
      - [raft-rules, unlogged-configuration, 15, 24, {}, []]
      - [set-full, lost, 23, 90, {}, [0, 2]]
    operations: [[add, 1, 23, 23, null], [add, 2, 31, 31, null]]
    faults: [[stall-io, 5, 40, null], [partition, 20, 32, null]]
  graver: [*before-the-partition, *after-the-partition]
- run: |
    version: dqlite 1.11.1, libraft2 0.15.0-1
    witnesses:
      - [raft-rules, committed-entry-lost, 22, 24, {detail: "committed-entry-lost, committed in a later term"}, []]
      - [set-full, lost, 13, 90, {}, []]
    figures: {lost_count: 1}
    faults: [[partition, 12, 32, null]]
  graver: [["lost_count: 1", "lost_count: 300"], ["lost, 13", "lost, 2"], [", committed in a later term", ""]]

# NATS
# In the plant, the stream is purged 15 s after a power cut of one server.
- recorded: nats-majority-is-cut
  new: [[sync-interval=2m, sync-interval=always], [lose-writes, kill]]
  graver: [nats-purged-after-a-cut]
- recorded: nats-set-is-split
  # Without a phase of final reads, no member is known to have kept the messages from after the cut.
  graver: [nats-purged-after-a-cut, ['"name": "final-reads"', '"name": "other"']]
- recorded: nats-stream-is-gone
- recorded: nats-stream-is-empty
- recorded: nats-stream-is-split
  scenarios: [nats-7567-split-stream]
  title: With its default sync interval, a power cut of one server splits a stream of NATS
- recorded: nats-damaged-block
  scenarios: [nats-7549-damaged-block]
  title: A NATS server with a damaged block serves a stream with a gap
- run: |
    version: nats 2.15.1
    options: {set: sync-interval=2m}
    witnesses: [[set-full, lost, 100, 300, {}, [0, 2, 4, 6], [6]]]
    operations: [[add, 1, 100, 100, null], [add, 2, 199, 199, null], [read, null, 200, 200, null], [read, null, 300, 300, null]]
    faults: [[lose-writes, 200, 205, null]]
  # The lost data had been synced, was written after the cut, or was read after it.
  graver: [["lost, 100", "lost, 20"], ["199, 199", "219, 219"], ["200, 200", "219, 219"]]
- run: |
    version: nats 2.15.1
    options: {set: sync-interval=2m}
    witnesses: [[availability, data-gone, 199, 300, {}, [2]]]
    operations: [[add, 1, 100, 100, null], [add, 2, 199, 199, null]]
    faults: [[lose-writes, 200, 205, null]]
  graver: [["100, 100", "20, 20"], ["199", "219"]]
- run: |
    version: nats 2.15.1
    options: {set: sync-interval=2m}
    witnesses: [[stream, lost, 100, 300, {}, [0]]]
    operations: [[send, 1, 100, 100, null], [send, 2, 199, 199, null]]
    faults: [[lose-writes, 200, 205, null]]
  graver: [["100", "20"], ["199, 199", "219, 219"]]
- run: |
    version: nats 2.15.1
    options: {set: sync-interval=2m}
    witnesses: [[stream, diverged, 100, 210, {}, []], [stream, diverged, 190, 290, {}, []]]
    faults: [[lose-writes, 200, 205, null]]
  # The second witness is about an entry that had been synced, or that was sent after the cut.
  graver: [["190, 290", "20, 290"], ["190, 290", "280, 290"]]
- run: |
    version: nats 2.15.1
    options: {set: sync-interval=2m}
    witnesses: [[availability, data-unavailable, 30, 150, {}, []]]
    faults: [[lose-writes, 20, 25, null]]
    logs: [[n4, 140, "catchup aborted, no leader for stream"]]
  graver: [["catchup aborted, no leader for stream", the stream's store is corrupt]]

# Other defects of scenarios
- recorded: dqlite-segment-left-open
  scenarios: [dqlite-segment-left-open]
  title: A segment that could not be closed moves to the end of the log
- recorded: dqlite-unstored-snapshot
  scenarios: [dqlite-unstored-snapshot]
  title: A follower that cannot store a snapshot appends the entries after it
- recorded: dqlite-unstored-term
  # The nodes have a leader, or do not answer.
  new: [[no known leader, connected]]
  scenarios: [dqlite-unstored-term]
  title: A node that cannot store its term leaves raft silently
- recorded: dqlite-term-under-load
  new: [[no known leader, connected], [io-error, kill]]
- recorded: etcd-learner
  new:
    - [3.5.16-4, 3.5.30-1]
    # The promotion is missing from the memory too.
    - ['"role":"voter"', '"role":"stand-by"']
  scenarios: [etcd-19557-learner]
  title: A promoted learner of etcd stays a learner in bbolt
- recorded: nats-removed-peer
  new:
    - [2.10.27-1, 2.15.1-1]
    # The peer stays on every disk.
    - ['"members":[', '"members":[{"name":"n5"},']
  scenarios: [nats-removed-peer-returns]
  title: A leader of NATS keeps a removed peer on its disk
- run: |
    version: nats 2.10.27, nats-server 2.10.27-1
    witnesses:
      - [no-resurrection, resurrected, 5, 15, {member: n4}, []]
      - [no-ghost, ghost, 15, 40, {member: n4, listed_in: [raft], change: remove}, []]
    logs: [[n1, 12, Starting nats-server]]
  new: [["n1, 12", "n1, 1"], ["40, {member: n4", "40, {member: n2"]]
  scenarios: [nats-removed-peer-returns]
  title: A leader of NATS keeps a removed peer on its disk
- recorded: incus-expired-certificate
  new: [["tls: bad certificate", EOF]]
  scenarios: [incus-2498-expired-certificate]
  title: After the cluster's certificate has expired, Incus shows running members as offline
- run: |
    version: microcluster v3.1.0
    scenario: microcluster-784-hook
    witnesses: [[three-source-agreement, half-a-member, 3, 9, {member: n4, listed_in: [truststore], missing_from: [truststore, raft], change: join}, []]]
  also: [microcluster v2.2.1, microcluster v2.2.4]
  new: [["truststore, raft", raft]]
  scenarios: [microcluster-784-hook]
  title: A failed PreJoin hook leaves the joiner in the leader's truststore
- run: |
    version: ovsdb 3.5.0
    scenario: ovsdb-two-leave
    witnesses: [[availability, not-recovered, 35, 45, {member: n4}, []]]
    operations: [[remove, {member: n1}, 2, 17, timeout]]
  new: [[3.5.0, 4.0.0], ["[remove", "[join"]]
  scenarios: [ovsdb-two-leave]
  title: Two members of OVSDB leave while the third is behind, and no leader is ever elected
- recorded: dqlite-old-majority
  new: [[dqlite-old-majority-returns, mine]]
  scenarios: [dqlite-old-majority-returns]
  title: After a recovery the old majority can return, by design
- run: |
    version: incus 7.0.2
    scenario: incus-edit-diverges
    witnesses: [[set-full, lost, 6, 40, {}, [0]]]
    figures: {lost_count: 1}
    operations: [[add, 1, 6, 6, null]]
    faults: [[kill, 5, 20, null]]
  graver: [["lost_count: 1", "lost_count: 5"], ["lost, 6", "lost, 1"], ["6, 6", "30, 30"]]
  scenarios: [incus-edit-diverges]
  title: After cluster edit the members' logs differ
- run: |
    version: dqlite 1.11.1, go-dqlite 1.11.5-1
    scenario: dqlite-dials-block-election
    witnesses: [[service, no-write, 3, 16, {}, []]]
    figures: {no_write_ms: 13000}
  new: [["13000", "24000"]]
  scenarios: [dqlite-dials-block-election]
  title: Dials to peers that are cut off delay an election
- run: |
    version: dqlite 1.18.7, libdqlite0 1.18.7-1
    witnesses: [[service, no-write, 3, 30, {detail: no write while a voter lacks its promotion}, []]]
  new: [[" while a voter lacks its promotion", ""]]
  scenarios: [dqlite-promoted-does-not-vote]
  title: A stand-by that misses its promotion refuses to vote
- run: |
    version: microcluster v3.1.0
    witnesses:
      - [three-source-agreement, half-a-member, 2, 40, {member: n4, listed_in: [database, truststore]}, [0]]
      - [no-pending, pending, 2, 40, {member: n4}, [0]]
    operations: [[join, {member: n4}, 1, 3, the hook failed]]
    logs: [[n4, 3, Cannot leave a cluster with 1 members]]
  new: [[with 1 members, that is busy]]
  also: [microcluster v2.2.1, microcluster v2.2.4]
  scenarios: [microcluster-cannot-grow]
  title: A cluster of one cannot grow after a failed join

# The API of LXD
- recorded: incus-restore-beside-evacuation
  # An instance is gone, or one member answers otherwise.
  graver: [['"name":"kept-n2"', '"name":null'], ['[["n1","n2","n3"],{"success":[', '[["n1"],{"success":[]}],[["n2","n3"],{"success":[']]
- run: |
    version: lxd 6.9
    witnesses:
      - [api, neither-order, 1, 3, {detail: "neither-order: PATCH /1.0/auth/groups/{groupName} beside POST /1.0/auth/groups/{groupName}"}, [0, 2]]
    operations:
      - [api-overlap, null, 1, 2, null, [{success: {}}, {success: null}]]
      - - api-read
        - null
        - 2
        - 3
        - null
        - - [[[n1, n2, n3], {success: {name: old}}]]
          - [[[n1, n2, n3], {refusal: {status: 404, message: Not Found}}]]
  new: [["{success: null}", "{cut: EOF}"]]
  graver:
    # The group is gone, exists twice, or differs between the members.
    - ["{success: {name: old}}", "{refusal: {status: 404, message: Not Found}}"]
    - ["{refusal: {status: 404, message: Not Found}}", "{success: {name: new}}"]
    - ["[[[n1, n2, n3], {success: {name: old}}]]", "[[[n1], {success: {name: old}}], [[n2, n3], {success: {name: other}}]]"]
- run: |
    version: lxd 6.9
    witnesses:
      - [api, answers-differ, 1, 3, {detail: "answers-differ: GET /1.0/storage-pools/{poolName}/volumes/{type}/{volumeName}/state"}, [0]]
      - [api, answers-differ, 1, 3, {detail: "answers-differ: GET /1.0/storage-pools/{poolName}/volumes/{type}/{volumeName}/snapshots, in (content)"}, [2]]
    operations:
      - [api-read, null, 1, 2, null, [[[[n1], {success: {usage: 1}}], [[n2, n3], {refusal: {status: 404, message: Not Found}}]]]]
      - [api-read, null, 2, 3, null, [[[[n1], {success: [snap0]}], [[n2, n3], {success: []}]]]]
  new: [["404", "500"], ["success: []", "success: [snap1]"]]
