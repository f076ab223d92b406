# Every field.
lxd: /snap/lxd/current/bin/lxd
lxc: /snap/lxd/current/bin/lxc
arguments: [--group, lxd]
environment: { LD_LIBRARY_PATH: /snap/lxd/current/lib }
state_folder: /srv/harness/lxd/state
socket: /run/harness/lxd.socket
port: 9443
offline_threshold_s: 15
max_voters: 7
max_standby: 3
bootstrap: "storage_pools: [{ name: default, driver: dir }]"
join: "cluster: { member_config: [{ entity: storage-pool, name: default, key: source, value: '' }] }"
