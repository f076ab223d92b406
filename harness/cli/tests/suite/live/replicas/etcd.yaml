title: A member's database lacks keys that it has applied
options: {system: etcd, workload: set, nodes: 3, rate: 10}
steps:
  - {shell: "until etcdctl --endpoints $HARNESS_ADDRESS:2379 get --prefix set/1 | grep set/; do sleep 0.1; done", via: n3}
  - {fault: "stop:n3", as: down}
  - {shell: "LC_ALL=C sed -i 's|set/1|old/1|g' $HARNESS_DATA/etcd/member/snap/db", via: n3}
  - heal: down
  - wait: 2s
reproduced:
  - {checker: set-full, matches: n3}
