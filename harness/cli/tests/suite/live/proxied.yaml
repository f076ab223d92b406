# Three fixed members of etcd, and the same program as a proxy on the last two nodes.
name: proxied
packages: [etcd-server, etcd-client, curl, python3]
suites: [trixie]
files: [tools]
options: {plant: ":", plant-in-write: ":"}
lists:
  peers: {of: members, process: server, each: "{node}=http://{address}:2380"}
processes:
  - name: server
    nodes: 1-3
    program: etcd
    ports: [2380]
    start: >-
      etcd --name {node} --data-dir {data}/etcd --initial-cluster {peers}
      --listen-peer-urls http://{address}:2380 --initial-advertise-peer-urls http://{address}:2380
      --listen-client-urls http://{address}:2379 --advertise-client-urls http://{address}:2379
  - name: proxy
    nodes: 3-
    user: nobody
    program: etcd
    config-once: {starts: "{node}\n"}
    start: |
      id -un >>{data}/starts && eval {plant}
      exec etcd grpc-proxy start --endpoints {via-address}:2379 --listen-addr 127.0.0.1:23790
write: |
  eval {plant-in-write}
  curl -fsS http://{address}:2379/v3/kv/put -d '{"key":"cHJvYmU=","value":"MQ=="}'
client: {run: "python3 -IS {files}/tools/client.py", workloads: [set]}
