# Every field, under the names that both LXD and Incus have.
daemon: /opt/incus/bin/incusd
client: /opt/incus/bin/incus
arguments: [--group, incus-admin]
environment: { LD_LIBRARY_PATH: /opt/incus/lib }
state_folder: /srv/harness/incus/state
socket: /run/harness/incus.socket
port: 9443
offline_threshold_s: 15
max_voters: 5
max_standby: 1
bootstrap: "storage_pools: [{ name: default, driver: dir }]"
join: "cluster: { member_config: [{ entity: storage-pool, name: default, key: source, value: '' }] }"
