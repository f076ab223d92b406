# What the descriptions of LXD and Incus cannot say. An entry for a route that one of them lacks does nothing there.
#
# `local` and `varies` name fields. Where they have `*` alone, a comment says why no field of that answer can be compared.
description: doc/rest-api.yaml
# The list of networks has the node's own interfaces, which are not the run's.
links: [/1.0, /1.0/cluster, /1.0/cluster/groups, /1.0/cluster/members, /1.0/images, /1.0/instances, /1.0/profiles, /1.0/projects, /1.0/storage-pools]
# They give instances an image, a pool and a profile.
options: {holdings: true}
content: metadata
errors: [error, metadata/err]
operation: {link: operation, wait: /wait, unless: {metadata/class: [token, websocket]}}
member-parameter: target
parameters: {type: custom}
fields: {name: $name, description: $text, config: {user.harness: $text}}
scope: {project: $projects}
settings: {list: /1.0/metadata/configuration, default: defaultdesc, field: config}
crash-points: '^main\.\w+(Post|Put|Patch|Delete)\w*$|/revert\.\(\*Reverter\)\.(Fail|Success)$|/cluster\.NewNotifier$|/(db|db/cluster|storage|drivers|network|acl|zone)\.(\(\*\w+\)\.)?(Create|Delete|Remove|Rename|Update)\w*$'

routes:
  "*public*": {leave-out: it is the same route for a client that is not trusted}
  "*/events": {leave-out: it is a stream}
  "*/websocket": {leave-out: it is a stream}
  "*/sftp": {leave-out: it is a stream}
  "*/nbd": {leave-out: it is a stream}
  "*/network-integrations*": {leave-out: it needs OVN}

  # The server
  GET /1.0:
    # The certificate is the cluster's. The manual says that it is the same on all members.
    local:
      - environment/addresses
      - environment/server_name
      - environment/server_pid
      - environment/server_event_mode
      # Members of one cluster may run different bug-fix releases, on different machines.
      - environment/server_version
      - environment/architectures
      - environment/driver*
      - environment/firewall
      - environment/instance_types
      - environment/kernel*
      - environment/lxc_features/*
      - environment/os_*
      - environment/storage*
      # The settings that each member stores by itself.
      - config/cluster.https_address
      - config/core.*_address
      - config/core.bgp_routerid
      - config/core.syslog_socket
      - config/maas.machine
      - config/network.ovs.connection
      - config/storage.*_volume
      - config/storage.linstor.satellite.name
    # It is true if another member has passed the request on.
    varies: [client_certificate]
  # It is the manual of the settings, which is compiled in and which any branch may reword.
  GET /1.0/metadata/configuration: {varies: ["*"]}
  # It is one text of counters.
  GET /1.0/metrics: {varies: ["*"]}
  # It is the hardware of the member that answers.
  GET /1.0/resources: {local: ["*"], varies: [cpu/*frequency*, memory/*used, load/*]}
  # The server's own tasks add items to these lists and remove them at any time.
  GET /1.0/operations: {varies: ["*"]}
  GET /1.0/operations?recursion=1: {varies: ["*"]}
  GET /1.0/warnings: {varies: ["*"]}
  GET /1.0/warnings?recursion=1: {varies: ["*"]}
  # The operation that is read is the run's own join token, so only its progress changes.
  GET /1.0/operations/{id}: {varies: [status*, updated_at, err*, may_cancel, metadata/*]}
  # Which warning is read is a matter of chance, so a base would have read another. The server also resolves and repeats them.
  GET /1.0/warnings/{uuid}: {varies: [count, last_*, status, severity, location, project, entity_url]}
  GET /1.0/operations/{id}/wait: {leave-out: it follows each request that starts an operation}
  DELETE /1.0/operations/{id}: {as: "POST /1.0/operations/{id}/cancel"}
  "* /1.0/warnings/{uuid}": {existing: true}
  "P* /1.0/warnings/{uuid}": {tries: [{body: {status: acknowledged}}]}
  PATCH /1.0:
    settings: configs/server
    # These would reach out of the lab, or evacuate a member in the middle of another request.
    keep: [acme.*, cluster.healing_threshold, cluster.rebalance.*, cluster.offline_threshold, cluster.max_voters, core.syslog_socket]
    presets: {cluster.max_standby: ["0", "2"]}
    watch: ["GET /1.0/cluster/members?recursion=1"]

  # The members
  # Its member_config has the settings that each member has for itself.
  GET /1.0/cluster: {local: [server_name, member_config/*]}
  PUT /1.0/cluster: {leave-out: the workload membership joins and removes}
  DELETE /1.0/cluster/members/{name}: {leave-out: the workload membership joins and removes}
  POST /1.0/cluster/members/{name}: {leave-out: it is the procedure rename}
  PUT /1.0/cluster/certificate: {leave-out: it is the procedure rotate-certificate}
  # A token is an operation that lasts until its member stops.
  POST /1.0/cluster/members: {as: POST /1.0/operations, id: id, fleeting: true, tries: [{body: {server_name: $name}}]}
  "* /1.0/cluster/members/*": {existing: true}
  GET /1.0/cluster/members/{name}/state:
    varies: [sysinfo/uptime, sysinfo/load_averages, sysinfo/processes, sysinfo/free_*, sysinfo/shared_ram, sysinfo/buffered_ram, storage_pools/*/used]
  POST /1.0/cluster/members/{name}/state:
    # Its effect shows in the member, and not in the read of this path.
    as: POST /1.0/cluster/members/{name}/evacuation
    tries: [{as: evacuate, body: {action: evacuate}}, {as: restore, body: {action: restore}, undoes: true}]
    keep: [force]
    watch: ["GET /1.0/instances?recursion=1"]
  PATCH /1.0/cluster/members/{name}: {tries: [{body: {groups: [default], failure_domain: default}}]}
  PUT /1.0/cluster/groups/{name}: {tries: [{as: add, body: {members: [$member]}}, {as: remove, body: {members: []}, undoes: true}]}
  POST /1.0/cluster/links: {tries: [{body: {type: bidirectional}}]}
  POST /1.0/placement-groups: {tries: [{body: {name: $name, config: {policy: spread, rigor: permissive}}}]}
  POST /1.0/placement-groups/{name}: {tries: [{body: {name: $name}}]}
  POST /1.0/replicators: {tries: [{body: {config: {cluster: $links}}}]}

  # Identities
  POST /1.0/certificates: {id: $fingerprint, keep: [token], tries: [{body: {type: client, certificate: $certificate_base64}}]}
  POST /1.0/auth/identities/tls: {keep: [token], tries: [{body: {certificate: $certificate, groups: [$auth-groups]}}]}
  POST /1.0/auth/identities/bearer: {tries: [{body: {type: DevLXD token bearer}}]}
  POST /1.0/auth/identities/bearer/{name}/token: {tries: [{body: {}}]}

  # Projects and images
  POST /1.0/projects: {tries: [{body: {config: {features.images: "false", features.profiles: "false"}}}]}
  PATCH /1.0/projects/{name}: {settings: configs/project}
  POST /1.0/images:
    id: metadata/fingerprint
    keep: ["*"]
    tries: [{body: {source: {type: instance, name: $instances}, compression_algorithm: none, properties: {description: $text}}}]
  POST /1.0/images/{fingerprint}/export: {leave-out: it sends the image to another server}
  POST /1.0/images/aliases: {tries: [{body: {target: $images}}]}

  # Instances
  POST /1.0/instances:
    keep: [ephemeral, stateful, start, "*type", source/live, source/allow_inconsistent, source/container_only, source/override_*]
    tries:
      - body: {profiles: [harness-instance], source: {type: image, properties: {description: base}}}
      - {as: copy, body: {profiles: [harness-instance], source: {type: copy, source: $instances}}}
  PUT /1.0/instances: {keep: ["*"], tries: [{body: {state: {action: unfreeze}}}]}
  "P* /1.0/instances/*": {keep: [ephemeral, stateful, migration, live, container_only, allow_inconsistent, override_*]}
  PATCH /1.0/instances/{name}: {settings: configs/instance, keep: [volatile.*, nvidia.*, security.syscalls.*, security.delegate_bpf.*, security.sev*]}
  POST /1.0/instances/{name}:
    tries: [{}, {as: move, body: {name: $self, migration: true}, parameters: {target: $other_member}}]
  PUT /1.0/instances/{name}/state:
    keep: [force]
    tries: [{as: start, body: {action: start}}, {as: stop, body: {action: stop, force: true}, undoes: true}]
  GET /1.0/instances/{name}/state:
    varies: [pid, processes, cpu/*, memory/*usage*, disk/*/usage, network/*/counters/*, network/*/addresses/*, network/*/host_name]
  GET /1.0/instances*recursion=*:
    varies: [state/pid, state/processes, state/cpu/*, state/memory/*usage*, state/disk/*/usage, state/network/*/counters/*, state/network/*/addresses/*, state/network/*/host_name]
  # The name is drawn at each start.
  GET /1.0/instances*: {varies: ["*config/volatile.*.host_name"]}
  POST /1.0/instances/{name}/rebuild: {keep: ["*"], tries: [{body: {source: {type: image, properties: {description: base}}}}]}
  POST /1.0/instances/{name}/console: {leave-out: it waits for a stream}
  POST /1.0/instances/{name}/exec: {leave-out: the image has no program to run}
  GET /1.0/instances/{name}/files: {tries: [{parameters: {path: /}}]}
  HEAD /1.0/instances/{name}/files: {tries: [{parameters: {path: /}}]}
  POST /1.0/instances/{name}/files: {tries: [{body: contents, parameters: {path: /file}}]}
  DELETE /1.0/instances/{name}/files: {tries: [{parameters: {path: /file}}]}
  POST /1.0/instances/{name}/metadata/templates: {tries: [{body: contents, parameters: {path: template}}]}
  DELETE /1.0/instances/{name}/metadata/templates: {tries: [{parameters: {path: template}}]}
  # An evacuated member cannot be restored if one of its instances has a backup.
  POST /1.0/instances/{name}/backups: {fleeting: true}
  POST */backups: {keep: [container_only], tries: [{body: {compression_algorithm: none}}]}

  # Networks
  POST /1.0/networks:
    first-on-each: {name: $name, type: bridge}
    tries: [{body: {type: bridge, config: {ipv4.address: none, ipv6.address: none}}}]
  POST /1.0/networks/{network}/forwards: {leave-out: it needs an address outside the lab}
  PATCH /1.0/networks/{name}:
    settings: configs/network-bridge
    keep: [bridge.mtu, target]
    # A request for one member takes no setting of the whole cluster.
    tries: &also-on-member [{}, {as: target, body: {config: null}, parameters: {target: $member}}]
  # All members must have the same networks, but these lists also have the interfaces of the member that answers. The plain
  # list does not tell them apart. In the other, only a network has a status, locations, a description and settings.
  GET /1.0/networks: {local: [(content)]}
  GET /1.0/networks?recursion=1: {local: [name, type, managed, project, used_by]}
  # It is the state of the member's own interface.
  GET /1.0/networks/{name}/state:
    local: [addresses/*, hwaddr, mtu, bond/*, bridge/id, bridge/upper_devices, vlan/lower_device]
    varies: [counters/*]

  # Storage
  POST /1.0/storage-pools: {first-on-each: {name: $name, driver: dir}, keep: [project], tries: [{body: {driver: dir}}]}
  PATCH /1.0/storage-pools/{pool}: {settings: configs/storage-dir/pool-conf, keep: [target], tries: *also-on-member}
  GET /1.0/storage-pools/{pool}/resources: {local: ["*/total"], varies: ["*/used"]}
  POST /1.0/storage-pools/{pool}/buckets: {tries: [{parameters: {target: $member}}]}
  POST /1.0/storage-pools/{pool}/volumes:
    as: POST /1.0/storage-pools/{poolName}/volumes/custom
    # Without a member, a volume is made on the one that is asked, and each member may have one of that name.
    keep: [target]
    tries: [{body: {type: custom}}]
  POST /1.0/storage-pools/{pool}/volumes/{type}:
    keep: [target, source/type]
    tries: [{}, {as: copy, body: {source: {type: copy, name: $custom, pool: $storage-pools, location: $member}}}]
  POST /1.0/storage-pools/{pool}/volumes/{type}/*: {keep: [migration]}
  PATCH /1.0/storage-pools/{pool}/volumes/{type}/{volume}: {settings: configs/storage-dir/volume-conf}

# What the manual of LXD says about clusters, without the answers. The last member has no instances of its own.
sequences:
  evacuation:
    - &instance-on-last {send: POST /1.0/instances, parameters: {target: $last_member}}
    - &snapshot {send: "POST /1.0/instances/{name}/snapshots"}
    - &start {send: "PUT /1.0/instances/{name}/state"}
    - {send: POST /1.0/instances, body: {config: {cluster.evacuate: stop}}, parameters: {target: $last_member}}
    - *start
    - &evacuate {send: "POST /1.0/cluster/members/{name}/state", to: $last_member}
    - *evacuate
    - *start
    - &read-members {send: "GET /1.0/cluster/members?recursion=1"}
    - &restore {send: "POST /1.0/cluster/members/{name}/state", as: restore, to: $last_member}
    - *restore
  evacuated-member:
    - *evacuate
    - *instance-on-last
    - &instance-anywhere {send: POST /1.0/instances, parameters: {target: null}}
    - &move-to-last {send: "POST /1.0/instances/{name}", as: move, parameters: {target: $last_member}}
    - *restore
  modes-of-evacuation:
    - {send: POST /1.0/projects}
    - {send: POST /1.0/instances, parameters: {target: $last_member, project: $projects}}
    - *start
    - {send: "POST /1.0/cluster/members/{name}/state", to: $last_member, body: {mode: stop}}
    - &read-instance {send: "GET /1.0/instances/{name}"}
    - *restore
    - {send: "POST /1.0/cluster/members/{name}/state", to: $last_member, body: {mode: migrate}}
    - &restore-empty {send: "POST /1.0/cluster/members/{name}/state", as: restore, to: $last_member, body: {mode: skip}}
    - *read-instance
  groups:
    - &group {send: POST /1.0/cluster/groups, body: {members: [$last_member]}}
    - &instance-in-group {send: POST /1.0/instances, parameters: {target: "@$cluster-groups"}}
    - *evacuate
    - *restore
    - {send: "POST /1.0/instances/{name}", as: move}
    - {send: "POST /1.0/instances/{name}", as: move, parameters: {target: "@$cluster-groups"}}
    - {send: "PATCH /1.0/cluster/groups/{name}", body: {members: [$member, $last_member]}}
    - {send: "PUT /1.0/cluster/members/{name}", body: {groups: [$cluster-groups]}}
    - {send: "PUT /1.0/cluster/groups/{name}", as: remove}
    - {send: "POST /1.0/cluster/groups/{name}"}
    - &delete-group {send: "DELETE /1.0/cluster/groups/{name}"}
    - &read-groups {send: "GET /1.0/cluster/groups?recursion=1"}
    - *read-members
  scheduler:
    - *group
    - {send: "PUT /1.0/cluster/members/{name}", to: $last_member, body: {config: {scheduler.instance: group}}}
    - *instance-anywhere
    - *instance-anywhere
    - *instance-in-group
    - {send: "PUT /1.0/cluster/members/{name}", to: $last_member, body: {config: {scheduler.instance: manual}}}
    - *instance-in-group
    - {send: POST /1.0/instances, parameters: {target: nobody}}
    - {send: POST /1.0/instances, parameters: {target: "@nobody"}}
  restricted-project:
    - *group
    - send: POST /1.0/projects
      body: {config: {restricted: "true", restricted.cluster.groups: $cluster-groups, restricted.containers.privilege: allow, features.profiles: "true", limits.instances: "2"}}
    - send: POST /1.0/profiles
      body: {config: {security.privileged: "true"}, devices: {root: {type: disk, path: /, pool: harness}}}
      parameters: {project: $projects}
    - &anywhere-in-project {send: POST /1.0/instances, body: &own-profile {profiles: [$profiles]}, parameters: {target: null, project: $projects}}
    - {send: POST /1.0/instances, body: *own-profile, parameters: {project: $projects}}
    - {send: POST /1.0/instances, body: *own-profile, parameters: {target: "@default", project: $projects}}
    - *anywhere-in-project
    - *anywhere-in-project
    - {send: "POST /1.0/instances/{name}", as: move}
    - *evacuate
    - *read-instance
    - *restore
    - *read-groups
    - {send: "PUT /1.0/cluster/groups/{name}", as: remove}
    - {send: "POST /1.0/cluster/groups/{name}"}
    - *delete-group
  placement:
    - {send: POST /1.0/placement-groups, body: {config: {policy: compact, rigor: strict}}}
    - {send: POST /1.0/instances, body: &placed {config: {placement.group: $placement-groups}}, parameters: {target: $last_member}}
    - &placed-instance {send: POST /1.0/instances, body: *placed, parameters: {target: null}}
    - {send: "PUT /1.0/placement-groups/{name}", body: {config: {policy: spread}}}
    - *placed-instance
    - *evacuate
    - *restore-empty
    - {send: "GET /1.0/placement-groups?recursion=1"}
    - {send: "POST /1.0/placement-groups/{name}"}
    - {send: "DELETE /1.0/placement-groups/{name}"}
  moves-of-instances:
    - {send: POST /1.0/profiles}
    - {send: POST /1.0/instances, body: {profiles: [harness-instance, $profiles]}}
    - *snapshot
    - {send: "PATCH /1.0/profiles/{name}"}
    - *move-to-last
    - *move-to-last
    - {send: "POST /1.0/instances/{name}", as: move, body: {name: $name}}
    - {send: "POST /1.0/instances/{name}", as: move, body: {pool: $storage-pools}, parameters: {target: $member}}
    - {send: POST /1.0/instances, as: copy, parameters: {target: $last_member}}
    - {send: "GET /1.0/instances/{name}/snapshots?recursion=1"}
    - *start
    - {send: "POST /1.0/instances/{name}", as: move}
    - {send: "DELETE /1.0/profiles/{name}"}
  moves-of-volumes:
    - {send: POST /1.0/storage-pools}
    - {send: "POST /1.0/storage-pools/{pool}/volumes/{type}"}
    - {send: "POST /1.0/storage-pools/{pool}/volumes/{type}/{volume}/snapshots"}
    - {send: "POST /1.0/storage-pools/{pool}/volumes/{type}", as: copy, parameters: {target: $last_member}}
    - send: POST /1.0/storage-pools/{pool}/volumes/{type}/{volume}
      body: {name: $self, migration: true, source: {location: $last_member}}
      parameters: {target: $member}
    - {send: POST /1.0/instances, body: {devices: {data: {type: disk, pool: $storage-pools, source: $custom, path: /data}}}, parameters: {target: $last_member}}
    - {send: "POST /1.0/storage-pools/{pool}/volumes/{type}/{volume}"}
    - {send: "POST /1.0/instances/{name}", as: move}
    - {send: "GET /1.0/storage-pools/{pool}/volumes?recursion=1"}
    - {send: "DELETE /1.0/storage-pools/{pool}/volumes/{type}/{volume}"}
  image-on-one-member:
    - {send: PATCH /1.0, body: {config: {cluster.images_minimal_replica: "1"}}}
    - {send: POST /1.0/instances}
    - {send: POST /1.0/images}
    - {send: POST /1.0/images/aliases}
    - {send: "GET /1.0/images/{fingerprint}/export"}
    - {send: POST /1.0/instances, body: {source: {alias: $aliases, properties: null}}, parameters: {target: $last_member}}
  network-in-use:
    - {send: POST /1.0/networks}
    - {send: POST /1.0/instances, body: {devices: {eth0: {type: nic, network: $networks}}}}
    - *start
    - {send: "PATCH /1.0/networks/{name}"}
    - {send: "DELETE /1.0/networks/{name}"}
  # The heartbeats pause while the voters change, so the members count as offline for a moment.
  voters:
    - {send: "PUT /1.0/cluster/members/{name}", to: $last_member, body: {roles: [database-leader]}}
    - {send: "PUT /1.0/cluster/members/{name}", body: {groups: []}}
    - {send: "PUT /1.0/cluster/members/{name}", body: {failure_domain: $name}}
    - {send: "PUT /1.0/cluster/members/{name}", to: $other_member, body: {roles: [control-plane, database-leader]}}
    - {send: "PUT /1.0/cluster/members/{name}", body: {roles: [control-plane, database-voter]}}
    - {send: "PUT /1.0/cluster/members/{name}", to: $last_member, body: {roles: [control-plane]}}
    - {send: GET /1.0/cluster/members, later: true}
    - {send: "GET /1.0/cluster/members?recursion=1", later: true}
    - {send: POST /1.0/instances}
