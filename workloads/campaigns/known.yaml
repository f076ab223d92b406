# Failures that do not fail a campaign under --fail-on new. results/findings describes the gravest.
# harness/manual/reference/known-file.md has the fields.
# An entry names the cause that its defect needs, so the same symptom without that cause is new.
# An entry for lost data states which data its defect can lose, and an entry for a crash names its stack or its message.
# Each of those has a row with a graver defect in harness/engine/src/results/known/tests/defects.yaml.
# A link leads to an upstream description of the same state; its cause there may be another.

# A match on a later release gets a warning: upstream may have fixed that defect, and brought it back.
last-seen:
  - incus 7.0.2
  - lxd 5.0.2
  - microcluster v3.1.0
  - libdqlite0 1.18.7
  - go-dqlite 3.0.4
  - etcd-server 3.5.30
  - nats-server 2.15.1
  - ovsdb 4.0.0
  - rabbitmq-server 4.3.6
  - valkey-tools 8.1.1
known:
  # LXD and Incus
  - title: A joiner that dies in cluster.Join stays pending
    link: &6313 https://github.com/canonical/lxd/issues/6313
    ids: { 5ae53999: "lxd three-source-agreement: member left pending in database+truststore, at cluster.Join" }
    last-seen: &swept lxd 6.9
    needs: &interrupted { operations: [{ f: join, outcome: info }], fault: any, only-in: [database, truststore] }
  - title: &pending An interrupted join leaves the member pending
    link: *6313
    words: &half "three-source-agreement: member left pending in database+truststore"
    version: lxd 5.0 and later
    last-seen: *swept
    needs: *interrupted
  - { title: *pending, link: "https://github.com/lxc/incus/issues/2063", words: *half, version: incus 6.0 and later, needs: *interrupted }
  # cluster.Join adds the joiner to raft before the transaction that ends its pending state.
  - title: *pending
    link: *6313
    ids: { c1a9ea58: "lxd no-pending: member left pending in database" }
    needs:
      operations: [{ f: join, outcome: info }]
      fault: any
      log: Joining dqlite raft cluster.*local="{address}
      any-node: true
  # Later releases of Incus revert the pending row.
  - title: A join that fails after its acceptance leaves the member pending
    link: https://github.com/lxc/incus/issues/2063
    words: *half
    version: [lxd 5.0 and later, incus 6.0.4]
    last-seen: *swept
    needs: { operations: [{ f: join, error: "^Failed (to join|joining) cluster" }], only-in: [database, truststore] }
  - title: &dialing A leader that dies while it connects raft to the joiner leaves it pending
    words: "three-source-agreement: member left pending in database+truststore+raft"
    version: &family [lxd 5.0 and later, incus 6.0 and later]
    last-seen: *swept
    needs: { operations: [{ f: join, outcome: info }], at: raftDial }
  - title: *dialing
    ids: { 7083cb9d: "incus no-pending: member left pending in database" }
    needs: { operations: [{ f: join, error: "database initialization failed.*no available cowsql leader" }], fault: any }
  - title: A joiner that dies in cluster.Join no longer starts
    ids:
      9818c9e1: "incus crashes: process exited with code 1"
      a94bff74: "lxd crashes: process exited with code 1"
    last-seen: *swept
    needs: { crash: No node registered with address, operations: [&unsure { f: join, of: member, outcome: info }], fault: any }
  - title: &half-removed A member that dies while it is removed does not start
    ids:
      9818c9e1: "incus crashes: process exited with code 1"
      a94bff74: "lxd crashes: process exited with code 1"
    last-seen: *swept
    needs: { crash: "[Uu]pdated 0 rows instead of 1", operations: [{ f: remove, of: member }], fault: any }
  # The new local database is committed before its patches are marked as applied, so the next start applies them.
  - title: A daemon that dies during its first start does not start again
    ids: { 9818c9e1: "incus crashes: process exited with code 1" }
    needs: { crash: 'Failed applying patch \\?"snapshots_rename.*no such file', operations: [{ f: join, of: member }], fault: kill }
  - title: After a power cut a new member of Incus or LXD does not start
    ids:
      9818c9e1: "incus crashes: process exited with code 1"
      a94bff74: "lxd crashes: process exited with code 1"
    needs: &pem { crash: failed to find any PEM data, fault: [power-cut, lose-writes], within: 10m }
  - title: An Incus member exits at the end of a rolling upgrade
    ids: { 9818c9e1: "incus crashes: process exited with code 1" }
    needs: { crash: "Failed to fix JSON columns: database is locked", operations: [&upgrade { f: upgrade, of: run }] }
  # The wait for a quorum at the start comes before any transaction, so a daemon that gives up there is new.
  - title: A daemon that loses the quorum while it starts exits
    ids: { 9818c9e1: "incus crashes: process exited with code 1" }
    needs: { crash: "Failed to begin transaction: .*(no available cowsql leader|context deadline exceeded)" }
  # newRolesChanges reads a configuration that is not loaded yet.
  - title: &handover A leader that waits for an upgrade panics in a handover
    ids: { 30e7a55e: "incus logs: panic: runtime error: invalid memory address or nil pointer dereference" }
    needs: { crash: 'Config\)\.MaxVoters', operations: [*upgrade] }
  - { title: *handover, words: "requests: upgrade fails", system: incus, needs: { log: 'Config\)\.MaxVoters', any-node: true } }
  - title: &late-joiner A member panics at a change of a project that was made before it joined
    words: Attempt to access unknown key
    version: lxd 6.6 and later
    last-seen: *swept
    needs:
      crash: &project-key 'unknown key .{1,3}storage\.project\.[^ ]+\.(images|backups)_volume'
      operations: [&has-joined { f: [join, canary-join, retry-join], of: run, outcome: ok }]
  - title: *late-joiner
    words: "api: request-cut: PATCH /1.0/projects/"
    system: lxd
    last-seen: *swept
    needs: &unknown-key { log: *project-key, operations: [*has-joined] }
  - { title: *late-joiner, words: "api: request-cut: PUT /1.0/projects/", system: lxd, last-seen: *swept, needs: *unknown-key }
  - title: A member panics at a change of a project whose deletion has failed
    words: Attempt to access unknown key
    version: lxd 6.9 and later
    last-seen: *swept
    needs:
      crash: 'unknown key .{1,3}storage\.project\.[^ ]+\.images_volume'
      log: 'description="Deleting project" err="Failed (notifying other cluster members|getting a cluster notifier)'
      any-node: true
      within: 1m
  - title: The rename of a project succeeds, and answers with an error
    ids: { 5f963a12: "lxd api: refusal-changes: POST /1.0/projects/{name}" }
    last-seen: *swept
    needs: { operations: [{ f: api-write, error: "^Failed notifying cluster member .*: Not Found$" }] }
  # The result of a read has a list for each query, with each different answer and the members that gave it.
  # Here one member answers in full, and all others alike.
  - title: &local-read A member does not pass on a read about another member's volume
    ids:
      7b0e35c9: "lxd api: answers-differ: the snapshots of a volume"
      1f440cf6: "lxd api: answers-differ: the snapshots of a volume, with recursion"
    last-seen: *swept
    needs:
      operations:
        - { f: api-read, result: '\[\["[^"]+"\],\{"success":\[[^\]]' }
        - { f: api-read, result: '\{"success":(\[\]|null)\}' }
  - title: *local-read
    ids:
      f1774053: "lxd api: answers-differ: the state of a volume"
      88bfbf3c: "incus api: answers-differ: the state of a volume"
      9030fc3c: "incus api: answers-differ: the state of a volume, with target"
    last-seen: *swept
    needs:
      operations:
        - { f: api-read, result: '\[\["[^"]+"\],\{"success":' }
        - { f: api-read, result: '"status":404' }
  # Both requests succeed. All members then have the object under its old name, which is read first, and none under the new one.
  - title: A change that overlaps a rename brings the old name back
    ids:
      f9c910a2: "lxd api: neither-order: PATCH beside the rename of a group of identities"
      ee33cf4c: "lxd api: neither-order: PATCH beside the rename of a cluster link"
    last-seen: *swept
    needs:
      operations:
        - &both-succeed { f: api-overlap, result: '^\[\{"success":.*\},\{"success":' }
        - { f: api-read, result: '^\[\[\[\[("[^"]+",){2,}"[^"]+"\],\{"success":' }
        - { f: api-read, result: '\[\[\[[^\]]+\],\{"refusal":\{[^{}]*"status":404[^{}]*\}\}\]\]\]$' }
  # Both requests succeed. The members then agree on the member and on the instances, and the instances of three are all there.
  - title: A member is restored while its evacuation still runs
    link: https://github.com/canonical/lxd/issues/15877
    ids: { 9a5b8937: "incus api: neither-order: an evacuation beside a restore" }
    needs:
      operations:
        - *both-succeed
        - { f: api-read, result: '^\[\[\[\[("[^"]+",){2,}"[^"]+"\],\{"success":\{.*\[\[\[("[^"]+",){2,}"[^"]+"\],\{"success":\[' }
        - { f: api-read, result: '("name":"kept-.*){3}("name":"runs-.*){3}' }
  - title: Two renames of one instance at once crash its member
    ids: { e6ee2310: "incus logs: fatal panic: runtime error: invalid memory address or nil pointer dereference" }
    needs: { crash: 'storage\.\(\*backend\)\.RenameInstance\(', operations: [{ f: api-overlap, of: run }] }
  - title: A member panics if it is stopped while it waits for the database
    words: "fatal panic: runtime error: invalid memory address"
    version: lxd 6.9 and later
    last-seen: *swept
    log: Failed initializing global database
    needs: { crash: '^main\.getClusterMemberRolesAndEvacuatedMembers\(' }
  - title: &renamed A member that was renamed is still trusted after its removal
    ids:
      7b79bcb6: "incus three-source-agreement: member left in truststore after a remove"
      139c1a50: "lxd three-source-agreement: member left in truststore after a remove"
    needs: { operations: [&rename { f: rename, of: member, outcome: ok }] }
  # Once it has joined again, two certificates have its name.
  - title: *renamed
    ids:
      b6863ca4: "lxd identity-agreement: mixed-identity"
      6bb4e503: "incus identity-agreement: mixed-identity"
    needs: { operations: [*rename, { f: [remove, retry-remove], of: member }] }
  - title: *renamed
    words: "requests: join fails"
    version: *family
    needs: { operations: [{ error: "cluster trust|trusted certificate" }, *rename, { f: [remove, retry-remove], of: member }] }

  - title: &edited After cluster edit the members' logs differ
    link: https://github.com/canonical/lxd/issues/13524
    ids: { ee659cbf: "incus set-full: lost" }
    scenario: incus-edit-diverges
    # The member is down for one write, and another may be under way.
    needs: { at-most: { lost_count: 2 }, loses: { since: kill, until: kill } }
  # A patch that is not applied would leave the address in the database.
  - title: *edited
    ids: { e930ed8f: "incus procedures: a member still has its old address" }
    version: incus 7.0 and later
    needs: { only-in: [raft, cache] }
  - title: *edited
    ids: { 6bb4e503: "incus identity-agreement: mixed-identity" }
    needs: { consequence: true, any-node: true, within: 2s, operations: [{ f: readdress, of: run, outcome: ok }] }

  - title: &locked A member that dies while it replaces the cluster's certificate is locked out
    ids: { e6397576: "incus procedures: the rotate-certificate of a member cannot be finished" }
    version: incus 6.0 and later
    needs:
      operations: [{ f: rotate-certificate, of: run, error: "EOF|connection (reset|refused|closed)|broken pipe" }]
      fault: &deaths [kill, stop, restart, reboot, power-cut, lose-writes]
  - title: *locked
    ids:
      e8560e39: "incus availability: not-recovered"
      bbb48e06: "incus progress-after-heal: no-progress"
    needs: &afterwards { consequence: true, any-node: true }
  - title: &mute A voter that starts as a spare sends no heartbeats when it leads
    ids: { 862ab133: "incus role-agreement: roles-differ" }
    needs:
      operations: [{ f: join, of: run, error: There are no online cluster members }]
      log: Starting database node.*local="{address}.*role=spare
      within: 5m
  - title: *mute
    ids:
      e95233cc: "incus no-lost: member missing from cache after a join"
      455cd4d4: "incus voter-target: voter-count"
      e4e7ce4b: "incus membership-progress: change-refused"
      a9ceb677: "incus members-online: shown-offline"
    needs: { consequence: true, any-node: true, within: 2m }
  - title: After the cluster's certificate has expired, Incus shows running members as offline
    link: https://github.com/lxc/incus/issues/2498
    ids: { a9ceb677: "incus members-online: shown-offline" }
    scenario: incus-2498-expired-certificate
    needs: { operations: [{ f: rotate-certificate, of: run, outcome: ok, value: { valid_s: 15 } }], log: "tls: bad certificate" }
  # A certificate that stays in a truststore has a signature of its own.
  - title: A running member that is forced out keeps its connection to the database
    ids:
      a710223c: "incus removed-is-out: still-inside"
      6fd8b3d9: "lxd removed-is-out: still-inside"
    last-seen: *swept
    needs:
      operations: [{ f: [remove, retry-remove], value: { force: true } }]
      log: Deleting member from cluster.* force=(1|true) name={member}
      any-node: true
      within: 60s

  # These errors precede the acceptance, so there is no revert that could have failed.
  - title: &trusted A failed join leaves its server certificate trusted
    link: &18617 https://github.com/canonical/lxd/issues/18617
    ids:
      2b5d4163: "lxd three-source-agreement: member left in truststore after a join"
      75172de6: "incus three-source-agreement: member left in truststore after a join"
    version: *family
    needs:
      operations:
        - error: "cluster trust|initializ(e|ing) member|request(ing)? to add member|^Failed (to join|joining) cluster: context deadline exceeded"
  - title: *trusted
    link: *18617
    words: "three-source-agreement: member left in truststore after a join"
    version: *family
    needs: *interrupted
  # The joiner is trusted under the name that it asked for.
  - title: *trusted
    link: *18617
    ids: { b6863ca4: "lxd identity-agreement: mixed-identity" }
    version: lxd 5.0
    needs: { options: { fail-by: name-clash } }
  # hasMemberStateChanged sees the same list of members at both heartbeats.
  - title: A member keeps trusting one that joined and left between two heartbeats
    ids: { 139c1a50: "lxd three-source-agreement: member left in truststore after a remove" }
    version: lxd 5.0
    needs: { operations: [{ f: [join, canary-join, retry-join], of: member, outcome: ok, within: 20s }], missing-from: truststore }
  # The leader has forgotten the joiner. It would not if the revert left the certificate in the database.
  - title: The followers keep trusting a joiner whose join was reverted
    ids: { 75172de6: "incus three-source-agreement: member left in truststore after a join" }
    version: incus 7.0 and later
    needs:
      operations: [{ f: join, outcome: info }]
      log: Deleting member from cluster.* force=(1|true) name={member}
      any-node: true
      missing-from: truststore

  # A member stores the list in any heartbeat, also in one that a partition has held up. The next one corrects it.
  - title: A late heartbeat brings an old list of members back
    ids: { 4f1387d8: "incus no-resurrection: resurrected" }
    needs:
      fault: partition
      log: Cluster heartbeat took too long
      any-node: true
      listed: { database: nowhere, socket: nowhere }
      within: 5s

  # A removal that never calls raft logs the same line, but its member does not leave and return.
  - title: &again A leader that is removed is added to raft again
    ids:
      d8d8bc78: "lxd no-resurrection: resurrected"
      4f1387d8: "incus no-resurrection: resurrected"
    last-seen: *swept
    needs:
      operations: [{ f: remove, leader: true }]
      log: &unaccounted Unaccounted raft node.*Address:{address}
      any-node: true
  - title: *again
    ids:
      d3f41e7b: "lxd three-source-agreement: member left in raft after a remove"
      17f1b9fe: "incus three-source-agreement: member left in raft after a remove"
      92a00b64: "incus three-source-agreement: member left in raft after a remove, at cluster.Purge"
    last-seen: *swept
    needs: { consequence: true, operations: [{ f: remove, leader: true }], log: *unaccounted }
  # If it joins again at once, no reading shows that it had left. Which sources then list it depends on the join's revert.
  - title: *again
    words: "member left "
    version: *family
    needs:
      operations:
        - &leader-left { f: [remove, retry-remove], of: member, outcome: ok, leader: true }
        - { error: server address already in use }
      log: *unaccounted
      any-node: true
      # The spare stays in raft, so a later join fails on it too.
      within: 10m
  - title: *again
    words: "requests: join fails"
    version: *family
    needs: { operations: [{ error: server address already in use }, *leader-left] }
  - title: *again
    words: "member left pending"
    version: *family
    needs: { operations: [*leader-left, { f: [join, retry-join], outcome: info }], log: *unaccounted }
  - title: *again
    ids:
      f42958d5: "lxd no-hang: hung"
      d3d56916: "incus no-hang: hung"
    needs: { operations: [{ f: retry-unwiped }, *leader-left, { of: member, error: server address already in use }] }
  - title: *again
    ids: &blocked
      b6863ca4: "lxd identity-agreement: mixed-identity"
      6bb4e503: "incus identity-agreement: mixed-identity"
      214dde9f: "lxd membership-progress: change-refused"
      e4e7ce4b: "incus membership-progress: change-refused"
      e0c3c680: "lxd membership-progress: way-out-refused"
      d8851888: "incus membership-progress: way-out-refused"
    needs: &same-member { consequence: true }
  - { title: *pending, ids: *blocked, needs: *same-member }
  # As a voter, it costs the quorum.
  - title: *again
    ids:
      f663bc59: "lxd availability: not-recovered"
      e8560e39: "incus availability: not-recovered"
    needs: { consequence: true, any-node: true, log: Unaccounted raft node.*Role:voter, within: 60s }

  # changeMemberRole waits for that node while it holds the lock of membership. It is a removed leader that joins again at once.
  - title: &hangs A leader that waits to promote a joiner stops all heartbeats
    ids:
      c1a9ea58: "lxd no-pending: member left pending in database"
      7083cb9d: "incus no-pending: member left pending in database"
      81de84f3: "lxd three-source-agreement: member left in database+truststore+raft after a join"
    needs:
      operations: [{ f: join, outcome: info }, { f: remove, of: member, outcome: ok, leader: true, within: 30s }]
      log: &minutes 'heartbeat (interval|took too long)" duration=\d+m\d'
      within: 5m
  # Or its join was cut short after it had entered raft.
  - title: *hangs
    ids: { c1a9ea58: "lxd no-pending: member left pending in database" }
    needs:
      operations: [{ f: join, outcome: info }]
      fault: any
      log: Promoting member during rebalance.*candidateAddress="{address}
      any-node: true
  - title: *hangs
    words: "requests: join "
    version: *family
    needs: { operations: [{ f: remove, of: member, outcome: ok, leader: true, within: 30s }], log: *minutes, any-node: true, within: 5m }
  - { title: *hangs, ids: *blocked, needs: *same-member }
  # The line is logged when the round ends.
  - title: *hangs
    ids:
      214dde9f: "lxd membership-progress: change-refused"
      e4e7ce4b: "incus membership-progress: change-refused"
      44f6bb74: "lxd members-online: shown-offline"
      a9ceb677: "incus members-online: shown-offline"
      ae37947e: "lxd role-agreement: roles-differ"
      bc26007d: "lxd voter-target: voter-count"
      81de84f3: "lxd three-source-agreement: member left in database+truststore+raft after a join"
      b6863ca4: "lxd identity-agreement: mixed-identity"
    needs: { consequence: true, any-node: true, log: *minutes, within: 10m }

  # A follower reads the certificates again only after a heartbeat. The joiner's state may be noticed later than this.
  - title: *hangs
    ids: { 139c1a50: "lxd three-source-agreement: member left in truststore after a remove" }
    needs: { consequence: true, any-node: true, missing-from: truststore, within: 2m }
  # The removal holds that lock too while it tells the member to leave. That member fails to start without its row, and never answers.
  - title: A leader that removes a member which is starting stops all heartbeats
    ids:
      214dde9f: "lxd membership-progress: change-refused"
      44f6bb74: "lxd members-online: shown-offline"
    needs:
      operations: [{ f: remove, of: run, value: { force: false }, error: did not finish }]
      fault: kill
      log: *minutes
      any-node: true
      within: 10m

  # clusterPutJoin does not pass that setting to the gateway.
  - title: &threshold A member that has joined ignores cluster.offline_threshold until it restarts
    ids: { 214dde9f: "lxd membership-progress: change-refused" }
    version: lxd 5.0
    needs: { log: Excluding offline member from operations, any-node: true, operations: [{ f: [canary-join, retry-join] }] }
  - title: *threshold
    words: "requests: join fails"
    version: lxd 5.0
    needs: { log: Excluding offline member from operations, any-node: true, operations: [{ error: No matching cluster join operation }] }
  # Nor does it reload the settings that GET /1.0 answers with.
  - title: *threshold
    ids: { 8a8e4e4d: "lxd api: answers-differ: GET /1.0, in config/cluster.offline_threshold" }
    version: lxd 5.0
  - title: *trusted
    link: *18617
    ids: { f731081f: "lxd wrong-requests: taken-name changed the members" }
    version: lxd 5.0
  # clusterPut refuses only an empty name, or one that begins like a group's.
  - title: LXD 5.0 takes any name for a member
    ids:
      e26ae7d7: "lxd wrong-requests: invalid-name was accepted"
      f167ef0a: "lxd wrong-requests: invalid-token was accepted"
    version: lxd 5.0
  # An evacuation and a restore are made of moves.
  - title: &unmovable A move that is cut short blocks later moves of the instance
    link: &17787 https://github.com/canonical/lxd/issues/17787
    words: is refused a valid request for good
    version: *family
    needs:
      operations:
        - { outcome: info }
        - &in-the-way
          error: "already exists on migration target storage|exists in database .*but not on storage|exists on storage but not in database|^move .*entry already exists"
      fault: any
  - title: *unmovable
    link: *17787
    words: &stuck a member is refused a valid request for good
    needs: { consequence: true, any-node: true, operations: [*in-the-way] }
  # The checker has these words only if the instance's files and snapshots are whole on a disk.
  - title: &stranded A rename that is cut short separates the instance from its storage
    words: "holdings: after an interrupted rename, an instance is listed without its storage"
    version: *family
    needs: { operations: [{ f: [rename-instance, rename-resident], outcome: info }], fault: any }
  - title: *stranded
    words: *stuck
    needs: { consequence: true, any-node: true, operations: [{ error: Instance storage pool not found }] }
  # A plain removal and a restore begin with an evacuation.
  - title: An evacuation ignores the instance's cluster group
    words: an instance is outside its cluster group
    version: lxd 5.21.5 and later
    last-seen: *swept
    needs: { operations: [{ f: [evacuate, restore, remove, retry-remove, evacuate-member, restore-member] }] }
  - title: &alone-in-group A member cannot be evacuated if an instance's cluster group has no other member
    link: https://github.com/lxc/incus/commit/7f07f5c97258be39923e921a18c12a74f8b10834
    words: *stuck
    version: incus 6.0 and later
    last-seen: incus 6.0.4
    needs: { clue: alone-in-group, operations: [{ error: Couldn't find a cluster member for }] }
  - title: *alone-in-group
    link: https://github.com/lxc/incus/commit/7f07f5c97258be39923e921a18c12a74f8b10834
    words: "requests: restore fails"
    version: incus 6.0
    last-seen: incus 6.0.4
    needs: { operations: [{ f: restore, error: Couldn't find a cluster member for }] }
  - title: A network whose creation is cut short blocks its name
    words: "holdings: after an interrupted create, a network is refused a valid request for good"
    version: *family
    needs:
      operations: [{ f: create-network, outcome: info }, { f: create-network, error: Network interface .* already exists }]
      fault: any

  # dqlite
  - title: &truncation A follower's truncation of its log is lost during a snapshot
    link: https://github.com/canonical/raft/issues/372
    ids: { 9a610f07: "dqlite replica-divergence: diverged-table" }
    scenario: mallory-segment-truncate
    needs: { at-most: { diverged_table_count: 1 } }
  # Each stale entry takes the place of one write, and a leader that is cut off appends only a few.
  - title: *truncation
    link: https://github.com/canonical/raft/issues/372
    ids: { b8c3824f: "dqlite set-full: lost" }
    scenario: mallory-segment-truncate
    needs: { at-most: &few { lost_count: 20 }, loses: &after-a-fault { since: any } }
  - { title: *truncation, words: is past last snapshot, scenario: mallory-segment-truncate }
  # Incus has another raft, and so has a product from a file.
  - title: *truncation
    words: "raft-rules: logs-differ, an older entry stays during a snapshot"
    version: &dqlite [libdqlite0 1.11 and later, libdqlite1.17-0 1 and later, libdqlite1.18-0 1 and later, lxd 5.0 and later]
  - { title: *truncation, words: "raft-rules: malformed-log, segments overlap during a snapshot", version: *dqlite }
  - { title: *truncation, words: is past last snapshot, needs: { consequence: true, within: 15s } }
  - { title: *truncation, words: "replica-divergence: ", needs: &around { consequence: true, any-node: true, within: 15s } }
  - { title: *truncation, words: "set-full: lost", needs: &displaced { consequence: true, any-node: true, within: 15s, at-most: *few, loses: *after-a-fault } }
  - { title: *truncation, words: "lost-writes: lost-write", needs: *displaced }
  # Once that follower leads, a node that lags copies its log.
  - { title: *truncation, words: "raft-rules: logs-differ, an older entry stays", needs: *around }
  # The checker says "after an I/O error" only if that left a segment open on the node.
  - title: &unclosed A segment that could not be closed moves to the end of the log
    words: "raft-rules: logs-differ, after an I/O error"
    version: *dqlite
  - { title: *unclosed, words: "raft-rules: malformed-log, after an I/O error", version: *dqlite }
  - { title: *unclosed, words: "replica-divergence: ", needs: *around }
  # The database goes back to the time of the error. That happens when a later fault makes the node the leader.
  - title: *unclosed
    words: "set-full: lost"
    needs: &rolled-back { consequence: true, any-node: true, within: 15s, loses: { since: io-error, until: any, grace: 10s } }
  - { title: *unclosed, words: "lost-writes: lost-write", needs: *rolled-back }
  - title: *unclosed
    words: "availability: not-recovered"
    needs: { consequence: true, log: unexpected closed segment }
  - { title: *unclosed, words: "crashes: process exited with code 1", needs: { consequence: true, crash: unexpected closed segment } }
  # A wrong log mixes old and new pages of the database.
  - { title: *truncation, words: "sql-errors: sql-corrupt", needs: *around }
  - { title: *truncation, words: "sql-errors: sql-missing-table", needs: *around }
  - { title: *unclosed, words: "sql-errors: sql-corrupt", needs: *around }
  - { title: *unclosed, words: "sql-errors: sql-missing-table", needs: *around }
  - title: A follower that cannot store a snapshot appends the entries after it
    words: "raft-rules: logs-differ"
    version: *dqlite
    needs: { clue: unstored-snapshot }
  # replicationInstallSnapshot sets last_stored to 0, and installSnapshotCb leaves it so after an error.
  - title: A follower that cannot store a snapshot aborts at its next election
    ids: { 0b5ae23a: "dqlite logs: assertion `index > 0' failed in logTermOf" }
    needs: { log: 'save snapshot \d+: ' }
  # Of the clients, only those that interrupt their queries hang up in the middle of a result.
  - title: &hung-up A query whose client hangs up never ends, and its node aborts in its next stop
    ids: &leaked { 7d0d9a98: "dqlite logs: assertion `db->leaders == 0' failed in db__close" }
    needs: { options: { sql: all } }
  - { title: *hung-up, ids: *leaked, needs: { options: { sql: interrupts } } }
  # Raft logs nothing, and the node goes on answering that it knows no leader. A restart repairs it, so the entry is for runs
  # without any other fault.
  - title: &unstored A node that cannot store its term leaves raft silently
    words: "availability: not-recovered"
    version: *dqlite
    needs:
      options: { nemesis: io-error }
      operations: &any-request [{ of: run }]
      fault: io-error
      log: &leaderless 'attempt ([5-9]|\d\d+): server {address}:\d+: no known leader'
      within: 1s
  - title: *unstored
    words: "availability: not-recovered"
    scenario: dqlite-unstored-term
    needs: { operations: *any-request, fault: io-error, log: *leaderless, within: 1s }
  # Debian's libraft 0.15.0-1 names no function, so its frames are known by their offsets on amd64.
  # Which way it dies depends on what the heap held.
  - title: &no-snapshot A leader that cannot write an entry sends a snapshot that it does not have
    words: "crashes: process died of SIGSEGV"
    version: libraft2 0.15
    needs: { fault: io-error, crash: 'libraft\S*\+0xd[45]..\]\n.*libraft\S*\+0x1dee0\]| in sendSnapshotGetCb ' }
  - { title: *no-snapshot, words: "logs: heap: free()", version: libraft2 0.15, needs: { fault: io-error } }
  - { title: *no-snapshot, words: "logs: heap: double free", version: libraft2 0.15, needs: { fault: io-error } }
  # uv__write_callbacks calls uvSendWriteCb. The place of the crash below it depends on what the freed memory held.
  - title: A leader crashes after it has tried to hand over to a member that is cut off
    link: https://github.com/canonical/raft/issues/396
    words: "crashes: process died of SIGSEGV"
    version: libraft2 0.15
    needs:
      operations: [{ f: remove, of: member, leader: true, within: 30s }]
      fault: partition
      crash: '789 in \?\? \(\) from \S*/libuv\.| in uv__write_callbacks '
  - title: A node that restarts never rolls back an uncommitted configuration
    link: https://github.com/canonical/raft/issues/250
    ids: &unlogged
      8e2dc40a: "dqlite raft-rules: unlogged-configuration"
      7283045b: "dqlite raft-rules: malformed-log, snapshot has another configuration"
    version: libraft2 0.15
    needs: { fault: [kill, stop, restart, lose-writes], within: 2m }
  - title: &rollback A node crashes when it rolls back a configuration after a snapshot
    link: https://github.com/canonical/raft/issues/250
    words: "crashes: process died of SIGSEGV"
    version: libraft2 0.15
    needs: { crash: 'libraft\S*\+0xa4d7\]| in membershipRollback ' }
  # Only a build with assertions has this message.
  - { title: *rollback, words: "`entry != NULL' failed in membershipRollback", version: libraft2 0.15 }
  # The node is started again with the configuration that it could not roll back.
  - { title: *rollback, ids: *unlogged, needs: { consequence: true } }
  - title: &figure8 An entry of an earlier term is committed, and then overwritten
    link: https://github.com/canonical/raft/issues/220
    ids: { "7ef0a642": "dqlite raft-rules: committed-entry-lost, committed in a later term" }
    version: libraft2 0.15
  - title: &outdated A candidate that has not stored the newest configuration is elected by a minority
    link: https://github.com/canonical/raft/issues/386
    ids: { "7cc6524e": "dqlite raft-rules: minority-election, with an outdated configuration" }
    version: libraft2 0.15
  # appendFollowerCb does so in a node that stands for election.
  - title: &unapplied A candidate stores entries without applying their configurations
    ids: *unlogged
    version: libraft2 0.15
    needs: { fault: stall-io }
  - title: *unapplied
    ids: &split { bddf46f6: "dqlite raft-rules: minority-election" }
    needs: *around
  - { title: *outdated, ids: *split, needs: *around }
  # Two leaders acknowledge writes only until they meet.
  - title: *unapplied
    ids: &lost { b8c3824f: "dqlite set-full: lost" }
    needs: &two-leaders
      consequence: true
      any-node: true
      within: 15s
      loses: { since: partition, until: partition, max-age: 2s, grace: 10s }
  - { title: *outdated, ids: *lost, needs: *two-leaders }
  - { title: *outdated, words: "one-leader-per-term: ", needs: *around }
  # Only a build with assertions has this message.
  - { title: *outdated, words: "r->state == RAFT_CANDIDATE' failed in recvAppendEntries", needs: *around }
  - { title: *figure8, words: "set-full: lost", needs: *displaced }
  # Raft shuts down on the nodes that had committed the entry.
  - { title: *figure8, words: "availability: not-recovered", needs: { consequence: true, any-node: true, within: 2m } }
  - title: &unready A joiner that misses that it was added never becomes ready
    words: member left in raft after a join
    system: dqlite
    needs: { log: &repeated "join cluster: server ID already in use", within: 60s, operations: [*unsure], fault: any }
  - title: *unready
    ids:
      a8717223: "dqlite no-ghost: member left in cache after a remove"
      372e3ca2: "dqlite no-lost: member missing from cache after a join"
    # The witness is about another member, which the joiner no longer learns of.
    needs: { log: *repeated, within: 60s, operations: [{ f: join, of: run, outcome: info }], fault: any }
  # Without a leader, the other nodes would have witnesses too. A short roles-interval refreshes cluster.yaml in time.
  - title: &lonely A restarted first member knows only itself
    ids: &unserved { 2cd9a6b4: "dqlite availability: not-recovered" }
    needs: { first-member: true, log: &asks-itself 'attempt \d\d+: server {address}:9001: no known leader', options: { system: dqlite } }
  # A member that was made a spare while it was cut off needs no restart. Each request then ends its attempts after 5 s.
  - title: *lonely
    ids: *unserved
    needs: { first-member: true, log: 'attempt ([6-9]|\d\d+): server {address}:9001: no known leader', options: { roles-interval: 10m } }
  - title: A node that dies in its first start never starts again
    ids:
      59f31112: "dqlite crashes: process exited with code 1"
      3aaa3270: "microcluster crashes: process exited with code 1"
    needs: { crash: inconsistent info.yaml and cluster.yaml, fault: *deaths, within: 10m }
  # That is by design: go-dqlite returns the error to its application.
  - title: A node exits if it cannot write while it starts
    ids: { 59f31112: "dqlite crashes: process exited with code 1" }
    needs: { crash: '^Error: (write info\.yaml|create node): .*(no space left|not enough space|input/output error)', fault: [io-error, disk-full] }
  - title: Of members of dqlite-demo that start at once, some exit
    ids: { 59f31112: "dqlite crashes: process exited with code 1" }
    needs: { crash: "^Error: database is locked", fault: *deaths }
  # go-dqlite's App.Open tries again only while there is no leader, and the demo exits on any other error.
  - title: A member of dqlite-demo exits if it loses the leader while it starts
    ids: { 59f31112: "dqlite crashes: process exited with code 1" }
    needs: { crash: "^Error: failed to open database: call open .*(connection reset by peer|EOF|broken pipe)", fault: *deaths }
  # The checker says so only if no leader could be elected without that vote.
  - title: A stand-by that misses its promotion refuses to vote
    words: "service: no write while a voter lacks its promotion"
    version: *dqlite
  # Each of the two dials takes 5 s, before the pre-vote and again before the vote.
  - title: Dials to peers that are cut off delay an election
    words: "service: no"
    scenario: dqlite-dials-block-election
    needs: { at-most: { no_write_ms: 22000 } }
  - title: A leader whose disk stalls keeps leading, and no write succeeds
    link: https://github.com/canonical/dqlite/issues/589
    ids: { ff674e64: "dqlite service: no write during stall-io of the leader" }
    version: dqlite 1.11
    needs: { fault: stall-io }
  # A leader that is cut off commits nothing, and steps down within two election timeouts.
  - title: &stale Reads are not linearizable, by design
    link: https://canonical.com/dqlite/docs/explanation/consistency-model
    ids: &read { 874419b3: "dqlite linearizable: stale-read" }
    needs: { options: { reads: leader }, fault: partition, stalled: { write: 2s }, within: 7s }
  - { title: *stale, ids: *read, needs: { options: { reads: leader }, fault: [pause, freeze], within: 2s } }
  # Every other run keeps the old members down, as the operator must.
  - title: &old-majority After a recovery the old majority can return, by design
    link: https://github.com/canonical/microk8s/issues/2898
    ids: { 604e9ed0: "dqlite procedures: there are two clusters" }
    scenario: dqlite-old-majority-returns
  - title: *old-majority
    ids: { 2623e7aa: "dqlite removed-is-out: still-inside", 24bb47d8: "dqlite membership-progress: change-refused" }
    needs: { consequence: true, any-node: true }
  # raft_remove makes an empty configuration, and configurationEncode asserts that there is a server.
  - title: &emptied The removal of the only member aborts it
    ids: { ccd15cf5: "dqlite wrong-requests: remove-last kept a member from serving" }
    needs: { log: &empty "configurationEncode: Assertion `c->n > 0' failed" }
  - title: *emptied
    ids: { 437c1c13: "dqlite logs: assertion `c->n > 0' failed in configurationEncode" }
    needs: { operations: [{ f: wrong-request, of: run, within: 15s, value: { request: remove-last } }] }
  - title: &unlocked dqlite 1.11 does not lock its data folder
    ids:
      299c87bb: "dqlite wrong-requests: recover-running was accepted"
      40e50e17: "dqlite wrong-requests: second-daemon-isolated was accepted"
    version: libdqlite0 1.11
  - title: *unlocked
    words: "raft-rules: malformed-log"
    version: libdqlite0 1.11
    needs: { step: "wrong-request:.*(recover-running|second-daemon-isolated)" }
  # A read of the write-ahead log counts only committed frames. Fixed in f9802d0e.
  - title: A large transaction cannot read its own pages after a checkpoint
    link: https://github.com/canonical/dqlite/commit/f9802d0e
    words: "requests: add fails"
    version: libdqlite0 1.11
    needs: { operations: [{ f: add, error: "^tour-large: SELECT .* code 522" }] }
  # The lookup compares only the first letters of the names. Fixed in 345a6552.
  - title: A database is mistaken for one whose name begins alike
    link: https://github.com/canonical/dqlite/commit/345a6552
    words: "sql-errors: sql-misuse"
    version: libdqlite0 1.11
    needs: { operations: [{ f: add, error: "^tour-[a-z]+: CREATE TABLE t .* table t already exists" }] }
  # The sockets to other members are made without SOCK_CLOEXEC. Fixed in 7d81bb6f.
  - title: A child of the daemon inherits its connections
    link: https://github.com/canonical/dqlite/commit/7d81bb6f
    ids: { 805e7d1a: "dqlite requests: start-child fails" }
    version: libdqlite0 1.11
  # It copies from no page. Fixed in 7bcb2be4.
  - title: A read past the end of the database file kills the leader
    link: https://github.com/canonical/dqlite/commit/7bcb2be4
    words: process died of SIGSEGV
    version: libdqlite0 1.11
    needs:
      operations: [{ f: add, of: run, within: 5s, error: "^tour-shrinking: CREATE TABLE wide" }]
      crash: 'libc\.so.*\n.*libdqlite.*\n(.*sqlite3.*\n)+.* in sqlite3BtreeCreateTable '
  - title: VACUUM of a large database kills the leader
    words: process died of SIGSEGV
    version: libdqlite0 1.11
    needs:
      operations: [{ of: run, within: 5s, error: "^while running VACUUM, .* its answer is lost" }]
      crash: 'libdqlite.*\n.*\n.* in sqlite3PagerCommitPhaseTwo (.*\n)+.* in sqlite3RunVacuum '
  - title: Writes that are sent as queries abort the leader
    words: "assertion `wal->n_tx == 0' failed in vfsFileShmLock"
    version: libdqlite0 1.11
    needs: { operations: [{ f: add, of: run, within: 5s, error: "^tour-returning: " }] }

  # microcluster
  - title: &revert A joiner that dies in the revert of its failed join stays pending
    link: https://github.com/canonical/microcluster/pull/515
    ids: { ff02a9c8: "microcluster three-source-agreement: member left pending in database+truststore, at resources.controlPost.func1" }
    needs: *interrupted
  - title: &alone A cluster of one cannot grow after a failed join
    ids: { edb6416a: "microcluster three-source-agreement: member left pending in database+truststore" }
    needs: { log: Cannot leave a cluster with 1 members }
  - { title: *pending, words: *half, version: &v2 microcluster v2.2 and later, needs: *interrupted }
  - title: &ghost A removal that is cut short leaves a ghost in raft
    link: https://github.com/canonical/microcluster/pull/774
    ids: &joined
      47eed0a5: "microcluster three-source-agreement: member left in raft after a join"
      057b9635: "microcluster three-source-agreement: member left in truststore+raft after a join"
    needs: { operations: [{ f: join, outcome: info }], at: 'Client\)\.Remove' }
  - title: &row A removal that fails in raft has deleted the member's row
    ids: &in-raft
      d9c50589: "microcluster three-source-agreement: member left in raft after a remove"
      0a939001: "microcluster three-source-agreement: member left in truststore+raft after a remove"
    version: *v2
    needs: { operations: [{ outcome: info, error: &busy a configuration change is already in progress }] }
  # After a join that was cut short, the witness names the join, and not the forced removal that followed.
  - title: *row
    ids: *joined
    version: *v2
    needs: &busy-removal { operations: [{ f: [remove, retry-remove], of: member, outcome: info, error: *busy }] }
  # Each crash point that cuts the join short gives another id.
  - { title: *row, system: microcluster, words: "member left in raft after a join, at ", version: *v2, needs: *busy-removal }
  # The revert of a failed join is a removal too.
  - title: *row
    ids: *joined
    version: *v2
    needs: { log: "Failed to clean up cluster state after join failure.*a configuration change is already in progress", within: 60s }
  - { title: *ghost, ids: *in-raft, version: *v2, needs: { operations: [{ f: remove, outcome: info }], fault: any } }
  # The witness names a later forced removal, which the ghost has kept from succeeding.
  - title: *ghost
    ids: *in-raft
    version: *v2
    needs: { operations: [{ f: remove, of: member, outcome: info, error: server has lost leadership }], fault: any }
  # While the sources disagree about one member, changes of all others are refused.
  - title: *row
    ids: &refused
      f5323f5d: "microcluster membership-progress: change-refused"
      "87942187": "microcluster membership-progress: way-out-refused"
    needs: *afterwards
  - { title: *ghost, ids: *refused, needs: *afterwards }
  # A leader that lacks a voter can spend about 50 s on the ghost before it promotes a member.
  - { title: *ghost, ids: { 444b8383: "microcluster voter-target: voter-count" }, needs: *afterwards }
  - { title: *revert, ids: *refused, needs: *afterwards }
  - { title: *alone, ids: *refused, needs: *afterwards }
  - { title: *pending, ids: *refused, needs: *afterwards }
  # The next heartbeat repairs it, so only a run with rare heartbeats sees it. The followers never had the entry.
  - title: A failed PreJoin hook leaves the joiner in the leader's truststore
    link: https://github.com/canonical/microcluster/issues/784
    words: "three-source-agreement: member left in truststore after a join"
    scenario: microcluster-784-hook
    needs: { missing-from: truststore }
  # No hook runs between the two deletions, so a slow hook must not be what makes the removal fail.
  - title: A removal that meets a heartbeat answers 500
    ids: { 62674c10: "microcluster requests: remove fails" }
    needs: { operations: [{ error: No truststore entry found for node }], options: { hooks: null } }
  # trustPost fails unless one other member takes the new entry.
  - title: A cluster of two refuses a joiner while its follower is down
    ids: { f5b725a4: "microcluster requests: join fails with a member down" }
    needs: { operations: [{ error: Failed adding truststore entry to any cluster node }] }
  - title: A joiner whose join failed before raft added it needs a wipe
    ids: { "87942187": "microcluster membership-progress: way-out-refused" }
    needs: { operations: [*unsure], log: "No dqlite record exists for.*{member}", any-node: true, within: 10m }

  - title: &no-key After a power cut a new member does not start
    ids: &exited { 3aaa3270: "microcluster crashes: process exited with code 1" }
    needs: *pem
  - title: *no-key
    ids: &not-moved { b3db920f: "microcluster procedures: the readdress of a member cannot be finished" }
    needs: { log: failed to find any PEM data, fault: [power-cut, lose-writes], within: 10m }
  - title: &half-moved A member that dies while it takes its new address never starts again
    ids: *exited
    needs: { crash: in info.yaml does not match, operations: [{ f: readdress, of: run }], fault: *deaths }
  - title: *half-moved
    ids: *not-moved
    needs: { log: in info.yaml does not match, any-node: true, within: 60s, operations: [{ f: readdress, of: run }], fault: *deaths }
  - title: *half-removed
    ids: *exited
    last-seen: microcluster v2.2.4
    needs: { crash: "joining cluster: Updated 0 rows instead of 1", operations: [{ f: remove, of: member }] }
  # DqliteDB.Open gives up if its first transaction fails.
  - title: &gives-up A daemon that loses the leader while it starts exits
    ids: *exited
    needs: { crash: &no-leader "re-establish cluster connection: (.*no available dqlite leader|Failed to begin transaction: context deadline)" }
  - { title: *gives-up, ids: { 64e939c2: "microcluster availability: not-recovered" }, needs: { log: *no-leader } }
  - title: &two-certificates A change of the certificate that fails on one member splits the cluster
    ids:
      1077d393: "microcluster procedures: the rotate-certificate of a member cannot be finished"
      59af89c6: "microcluster progress-after-heal: no-progress"
      64e939c2: "microcluster availability: not-recovered"
    needs:
      operations: [&half-rotated { f: rotate-certificate, of: run, error: "on peers|EOF|connection closed" }]
      fault: any
      log: "tls: bad certificate"
  - title: *two-certificates
    ids: *exited
    needs: { operations: [*half-rotated], fault: any, log: "tls: bad certificate", crash: "re-establish cluster connection|tls: |x509: " }
  - title: &hangup A daemon panics when a client of dqlite hangs up
    ids:
      590be045: "microcluster logs: fatal panic: failed to write connection header: write tcp … write: broken pipe"
      3500dbbb: "microcluster logs: fatal panic: failed to write connection header: write tcp … write: connection reset by peer"
  # If it was needed for a majority, the others cannot write.
  - title: *hangup
    ids:
      "65720693": "microcluster three-source-agreement: member left in truststore after a remove"
      64e939c2: "microcluster availability: not-recovered"
    needs: { consequence: true, any-node: true, log: "panic: failed to write connection header", within: 60s }
  - title: &dial One connection to dqlite that fails ends the whole daemon
    link: &544 https://github.com/canonical/microcluster/issues/544
    ids:
      2e2ed17a: "microcluster logs: fatal panic: failed to connect to bind address … dial unix … connect: connection refused"
      4effaa65: "microcluster logs: fatal panic: failed to connect to bind address … dial unix … connect: resource temporarily unavailable"
  - title: *dial
    link: *544
    words: "fatal panic: failed to connect to bind address … dial unix … socket: too many open files"
    system: microcluster
    needs: { fault: fds }
  - title: *dial
    ids: { 64e939c2: "microcluster availability: not-recovered" }
    needs: { consequence: true, any-node: true, log: "panic: failed to connect to bind address", within: 60s }

  # Systems from files
  # Each loss must begin as the primary goes, and end as it learns of its successor.
  - title: &failover A failover of Valkey loses what the old primary acknowledged, by design
    link: &sentinel https://valkey.io/topics/sentinel/
    ids: { 18ca146c: "valkey set-full: lost" }
    log: &promoted '\+promoted-slave'
    needs:
      operations: [{ f: add, within: 8s }]
      log: &edges '\+(sdown master|switch-master|convert-to-slave)'
      any-node: true
      fault: any
      loses: &until-demoted { since: any, until: any, grace: 20s }
  # A sum does not show which adds it lacks, but the reads show when it came to lack them, and how old a sum it fell back to.
  - title: *failover
    link: *sentinel
    ids: { 031ab78d: "valkey counter: lost" }
    log: *promoted
    needs: { operations: [{ f: read, within: 8s }], log: *edges, any-node: true, fault: any, loses: *until-demoted }
  - title: A RabbitMQ node does not start after a crash and a power cut
    ids: { 59eabf18: "rabbitmq crashes: process exited with code 1" }
    needs: { log: 'not_a_dets_file.*/meta\.dets', fault: [power-cut, lose-writes], within: 10m }
  # The file of its feature flags is not synced, and the next start does not accept an empty one.
  - title: After a power cut a new RabbitMQ node does not start
    ids: { 59eabf18: "rabbitmq crashes: process exited with code 1" }
    needs: { log: "rabbit_feature_flags:try_to_read_enabled_feature_flags_list", fault: lose-writes, within: 10m }
  - title: An OVSDB joiner that dies after its snapshot never starts again
    ids: { 39b66341: "ovsdb crashes: process exited with code 1" }
    needs: { crash: server does not belong to cluster, operations: [{ f: join, of: member }], fault: *deaths }
  # Only the scenario asks two members of three to leave at once.
  - title: Two members of OVSDB leave while the third is behind, and no leader is ever elected
    link: https://github.com/openvswitch/ovs/commit/9d15da43b
    words: "availability: not-recovered"
    scenario: ovsdb-two-leave
    version: ovsdb 3.5.0
    needs: { operations: [{ f: remove, of: run }] }
  - title: A lock of etcd passes on when its holder's lease ends, as etcd documents
    link: https://etcd.io/docs/v3.5/learning/why/#notes-on-the-usage-of-lock-and-lease
    ids: { f5ecb0ca: "etcd lock: lease-expired" }
    needs: { fault: any }
  - title: An etcd member panics if it is asked for its status just after its removal
    link: https://github.com/etcd-io/etcd/issues/21966
    ids: { ea0c91ec: "etcd logs: fatal panic: failed to find local ID in cluster members" }
  - title: A promoted learner of etcd stays a learner in bbolt
    link: https://github.com/etcd-io/etcd/issues/19557
    ids: { 79eb1583: "etcd role-agreement: roles-differ" }
    version: etcd-server 3.5.16
    needs: { listed: { memory: voter, bbolt: stand-by } }
  - title: An etcd member that removes itself can stop before it answers
    ids: { 3765ee1c: "etcd requests: remove fails" }
    needs: { operations: [{ f: remove, error: "etcdserver: server stopped" }], log: has been permanently removed }
  - title: Galera loses its quorum if one member comes and goes during a change of view
    ids: { c4675215: "galera service: no-write" }
    needs: { fault: partition, log: no install message received }
  - title: A joiner of Galera aborts if its state transfer fails, by design
    ids: { dd3a5b7c: "galera crashes: process died of SIGABRT" }
    needs: { fault: any, log: 'Will never receive state\. Need to abort', within: 30s }
  - title: InnoDB aborts if it cannot write its log, by design
    ids: { dd3a5b7c: "galera crashes: process died of SIGABRT" }
    needs: { fault: io-error, log: '\[FATAL\] InnoDB: pwrite\("ib_logfile0"\) returned -1', within: 5s }
  - title: Galera shows a commit to readers before any member has it on disk
    ids: { 4223a307: "galera set-full: lost" }
    needs: { operations: [{ f: add, outcome: info }], fault: stall-io, at-most: { lost_count: 6 }, loses: { since: stall-io, until: stall-io, max-age: 2s } }
  - title: &leaderless-stream With its default sync interval, power cuts leave a stream of NATS without a leader
    ids: { 58367f06: "nats service: no-write" }
    needs:
      options: { set: sync-interval=2m }
      fault: [lose-writes, power-cut]
      log: catchup aborted, no leader for stream
      within: 1m
  # These are noticed only when the final writes and reads have each failed for a minute.
  - title: *leaderless-stream
    ids: { 6d090857: "nats availability: data-unavailable", 6c4d5635: "nats availability: not-recovered" }
    needs:
      options: { set: sync-interval=2m }
      fault: [lose-writes, power-cut]
      log: catchup aborted, no leader for stream
      within: 3m
  # A cut takes what was not synced, which is at most the last two minutes. Data that is read after the cut has outlived it.
  - title: With its default sync interval, NATS loses acknowledged messages in a power cut
    link: https://github.com/nats-io/nats-server/issues/7564
    ids: { c47b0916: "nats set-full: lost", ba929449: "nats stream: lost", 255e46bf: "nats availability: data-gone" }
    needs: &unsynced
      options: { set: sync-interval=2m }
      loses: { until: [lose-writes, power-cut], max-age: 130s }
  - title: &split-stream With its default sync interval, a power cut of one server splits a stream of NATS
    link: &7567 https://github.com/nats-io/nats-server/issues/7567
    ids: { 83b2c70b: "nats stream: diverged", c635a17c: "nats stream: duplicated" }
    needs: *unsynced
  # A server that has kept the lost messages lacks those that take their sequence numbers.
  - title: *split-stream
    link: *7567
    ids: { c47b0916: "nats set-full: lost" }
    needs:
      options: { set: sync-interval=2m }
      loses: { since: [lose-writes, power-cut], until: [lose-writes, power-cut], grace: 130s, kept-elsewhere: true }
  # Only the leader that proposed the removal fails to write it down, and it has dropped the peer from its memory.
  - title: &stale-peer A leader of NATS keeps a removed peer on its disk
    link: &peer-fix https://github.com/nats-io/nats-server/commit/69aebe8de
    ids: &ghost-peer { 9fdcbf2f: "nats no-ghost: member left in raft after a remove" }
    version: nats-server 2.10.27
    needs: { operations: [{ outcome: ok }], listed: { leader: nowhere, disk: once } }
  # That server reads the peer again when it starts.
  - title: *stale-peer
    link: *peer-fix
    ids: { 1bf4ee05: "nats no-resurrection: resurrected" }
    version: nats-server 2.10.27
    needs: { log: Starting nats-server, any-node: true, within: 1s }
  - { title: *stale-peer, link: *peer-fix, ids: *ghost-peer, needs: *same-member }
  - title: A NATS server with a damaged block serves a stream with a gap
    link: https://github.com/nats-io/nats-server/issues/7549
    ids: { a2fd2fb1: "nats stream: skipped an entry that still exists" }
    needs: { loses: { until: [bitflip, truncate] } }
