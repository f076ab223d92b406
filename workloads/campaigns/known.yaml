# Failures that do not fail a campaign under --fail-on new. results/findings describes them.
# A link leads to an upstream description of the same state; its cause there may be another.
# A signature that many defects share is listed only with the log line of its defect.
known:
  - id: 5ae53999
    title: A joiner that dies in cluster.Join stays pending
    link: https://github.com/canonical/lxd/issues/6313
  # The same state, from a fault that was timed or aimed at another function.
  - words: member left pending in database+truststore
    system: lxd
    version: lxd 5.0
    title: &pending An interrupted join leaves the member pending
    link: https://github.com/canonical/lxd/issues/6313
  - { id: d7d0cad6, version: [incus 6.0, incus 7.0], title: *pending }
  - { id: bff3694c, title: *pending, link: "https://github.com/lxc/incus/issues/2063" }
  - { id: 0c69be9b, title: *pending }
  - { words: "member left pending in database+truststore, at ", version: [incus 6.0, incus 7.0], title: *pending }
  - { id: 9818c9e1, log: &unregistered No node registered with address, title: &stuck A joiner that dies in cluster.Join no longer starts }
  - { id: a94bff74, log: *unregistered, title: *stuck }
  - { id: 9818c9e1, log: failed to find any PEM data, title: After a power cut a new Incus member does not start }
  - { id: 9818c9e1, log: "Failed to fix JSON columns: database is locked", title: An Incus member exits at the end of a rolling upgrade }
  - { id: 30e7a55e, log: 'Config\)\.MaxVoters', title: A leader that waits for an upgrade panics in a handover }
  - { id: 7b79bcb6, scenario: incus-renamed-stays-trusted, title: A member that was renamed is still trusted after its removal }
  - id: ee659cbf
    scenario: incus-edit-diverges
    title: &edited After cluster edit the members' logs differ
    link: https://github.com/canonical/lxd/issues/13524
  - { id: e930ed8f, version: incus 7.0, title: *edited }
  - { id: e6397576, version: [incus 6.0, incus 7.0], title: &locked A member that dies while it replaces the cluster's certificate is locked out }
  - { id: e8560e39, log: &refused "tls: bad certificate", title: *locked }
  - { id: a710223c, log: &untrusted Invalid client certificate, title: &forced A running member that is forced out keeps its connection to the database }
  - { id: 6fd8b3d9, log: *untrusted, title: *forced }

  - id: b8c3824f
    scenario: mallory-segment-truncate
    title: &truncation A follower's truncation of its log is lost during a snapshot
    link: https://github.com/canonical/raft/issues/372
  - { id: 9a610f07, scenario: mallory-segment-truncate, title: *truncation }
  - { words: is past last snapshot, scenario: mallory-segment-truncate, title: *truncation }
  - id: c994673c
    log: &repeated "join cluster: server ID already in use"
    title: &unready A joiner that misses that it was added never becomes ready
  - { id: 2e45d660, log: *repeated, title: *unready }
  - { id: a8717223, log: *repeated, title: *unready }
  - { id: 372e3ca2, log: *repeated, title: *unready }
  - { words: member left in raft after a join, system: dqlite, log: *repeated, title: *unready }
  - { id: 59f31112, log: inconsistent info.yaml and cluster.yaml, title: &first A node that dies in its first start never starts again }
  - id: 874419b3
    title: Reads are not linearizable, by design
    link: https://canonical.com/dqlite/docs/explanation/consistency-model

  - id: 2b5d4163
    version: lxd 5.0
    title: &trusted A failed join leaves its server certificate trusted
    link: https://github.com/canonical/lxd/issues/18617
  - { id: 75172de6, version: [incus 6.0, incus 7.0], title: *trusted }
  - { words: "member left in truststore after a join, at", system: incus, version: [incus 6.0, incus 7.0], title: *trusted }

  - { id: 139c1a50, version: lxd 5.0, title: A member keeps trusting one that joined and left between two heartbeats }

  - id: d3f41e7b
    log: &unaccounted "Unaccounted raft node\\(s\\) not found in 'nodes' table"
    title: &again A leader that is removed is added to raft again
  - { id: d8d8bc78, log: *unaccounted, title: *again }
  - { id: 17f1b9fe, log: *unaccounted, title: *again }
  - { id: 4f1387d8, log: *unaccounted, title: *again }
  - { id: 7083cb9d, log: *unaccounted, title: *again }
  - { id: 92a00b64, log: *unaccounted, title: *again }
  - { id: c4485cd7, log: *unaccounted, title: *again }
  - { id: 6bb4e503, log: *unaccounted, title: *again }

  - id: c1a9ea58
    log: &minutes 'Heartbeat round duration greater than heartbeat interval" duration=\d+m\d'
    title: &hangs A removed leader that joins again at once stops all heartbeats
  - { id: 214dde9f, log: *minutes, title: *hangs }
  - { id: 44f6bb74, log: *minutes, title: *hangs }
  - { id: 81de84f3, log: *minutes, title: *hangs }
  - { id: ae37947e, log: *minutes, title: *hangs }
  - { id: b6863ca4, log: *minutes, title: *hangs }
  - { id: bc26007d, log: *minutes, title: *hangs }

  - id: 214dde9f
    version: lxd 5.0
    log: Excluding offline member from operations
    title: A member that has joined ignores cluster.offline_threshold until it restarts

  - id: ff02a9c8
    title: A joiner that dies in the revert of its failed join stays pending
    link: https://github.com/canonical/microcluster/pull/515

  - id: f5323f5d
    log: No dqlite record exists for
    title: Every join is refused while a member is stuck pending
  - id: 47eed0a5
    scenario: microcluster-774-ghost
    title: A removal that is cut short leaves a ghost in raft
    link: https://github.com/canonical/microcluster/pull/774
  - { id: "87942187", log: No dqlite record exists for, title: A joiner whose join failed before raft added it needs a wipe }
  - { id: edb6416a, log: Cannot leave a cluster with 1 members, title: A cluster of one cannot grow after a failed join }
  - { words: member left pending in database+truststore, version: [microcluster v2.2, microcluster v3.1], title: *pending }
  - { id: 3aaa3270, log: &pem failed to find any PEM data, title: &empty After a power cut a new member does not start }
  - { id: b3db920f, log: *pem, title: *empty }
  - { id: 3aaa3270, log: &moved in info.yaml does not match, title: &unpacked A member that dies while it takes its new address never starts again }
  - { id: b3db920f, log: *moved, title: *unpacked }
  - { id: 3aaa3270, log: inconsistent info.yaml and cluster.yaml, title: *first }
  - { id: 3aaa3270, log: "joining cluster: Updated 0 rows instead of 1", title: A member that dies while it is removed does not start }
  - { id: 3aaa3270, log: &leaderless "re-establish cluster connection: .*no available dqlite leader", title: &exits A daemon that loses the leader while it starts exits }
  - { id: 64e939c2, log: *leaderless, title: *exits }
  - { id: 1077d393, log: *refused, title: &split A change of the certificate that fails on one member splits the cluster }
  - { id: 59af89c6, log: *refused, title: *split }
  - { id: 64e939c2, log: *refused, title: *split }
  - { id: 3aaa3270, log: *refused, title: *split }

  - id: d9c50589
    version: [microcluster v2.2, microcluster v3.1]
    title: &row A removal that fails in raft has deleted the member's row
  - { id: 0a939001, version: [microcluster v2.2, microcluster v3.1], title: *row }

  - { id: 590be045, title: &hangup A daemon panics when a client of dqlite hangs up }
  - { id: 3500dbbb, title: *hangup }
  - { id: "65720693", log: &header "panic: failed to write connection header", title: *hangup }
  # If it was needed for a majority, the others cannot write.
  - { id: 64e939c2, log: *header, title: *hangup }
  - { id: eb878fe7, log: *header, title: *hangup }
  - id: 2e2ed17a
    title: One connection to dqlite that fails ends the whole daemon
    link: https://github.com/canonical/microcluster/issues/544

  - { id: 39b66341, log: server does not belong to cluster, title: An OVSDB joiner that dies after its snapshot never starts again }
  - id: ea0c91ec
    title: An etcd member panics if it is asked for its status just after its removal
    link: https://github.com/etcd-io/etcd/issues/21966
