# Garage 2.2, tested through its API for administrators. Debian has no package of it, so give the program with
# --with-file, and the output of `garage admin-api-schema` with --api-file.
name: garage
description: Garage; an object store without a leader
program: garage
ports: [3901, 3903]
options: {token: only-for-the-lab}
config:
  garage.toml: |
    metadata_dir = "{data}/meta"
    data_dir = "{data}/blocks"
    db_engine = "sqlite"
    replication_factor = 3
    rpc_bind_addr = "{address}:3901"
    rpc_public_addr = "{address}:3901"
    rpc_secret = "0000000000000000000000000000000000000000000000000000000000000001"
    s3_api.s3_region = "garage"
    admin.api_bind_addr = "{address}:3903"
    admin.admin_token = "{token}"
start: garage -c {run}/garage.toml server
write: garage -c {run}/garage.toml key create probe-{node} && garage -c {run}/garage.toml key delete --yes probe-{node}
form:
  - start: true
  - {run: "garage -c {run}/garage.toml status", until: HEALTHY}
  - {run: "garage -c {run}/garage.toml node id -q", capture: {peer: '^(\w+)@'}}
  - {at: via, run: "[ {node} = {via} ] || garage -c {run}/garage.toml node connect {peer}@{address}:3901"}
  - {at: via, run: "garage -c {run}/garage.toml layout assign -z {node} -c 1G {peer}"}
  - {run: "[ {node} != {via} ] || garage -c {run}/garage.toml layout apply --version 1"}
fewest-members: 3
settle: 15s
crashes: {panic: "panicked at"}

api:
  port: 3903
  headers: {Authorization: "Bearer {token}"}
  lag: 5s
  parameters: {node: "*"}
  fields: {name: $text}
  routes:
    POST /v2/CreateBucket: {as: POST /buckets, id: id, tries: [{body: {globalAlias: $name}}]}
    GET /v2/GetBucketInfo: {as: "GET /buckets/{id}"}
    POST /v2/UpdateBucket: {as: "PATCH /buckets/{id}", tries: [{body: {quotas: {maxObjects: 7}}}]}
    POST /v2/DeleteBucket: {as: "DELETE /buckets/{id}"}
    POST /v2/CreateKey: {as: POST /keys, id: accessKeyId}
    GET /v2/GetKeyInfo: {as: "GET /keys/{id}"}
    POST /v2/UpdateKey: {as: "PATCH /keys/{id}"}
    POST /v2/DeleteKey: {as: "DELETE /keys/{id}"}
    POST /v2/CreateAdminToken: {as: POST /tokens, id: id}
    GET /v2/GetAdminTokenInfo: {as: "GET /tokens/{id}"}
    POST /v2/UpdateAdminToken: {as: "PATCH /tokens/{id}"}
    POST /v2/DeleteAdminToken: {as: "DELETE /tokens/{id}"}
    POST /v2/AddBucketAlias: {tries: [{body: {bucketId: $buckets}}], watch: [GET /v2/ListBuckets]}
    POST /v2/*BucketKey: {tries: [{body: {bucketId: $buckets, accessKeyId: $keys, permissions: {read: true}}}]}
    POST /v2/CleanupIncompleteUploads: {tries: [{body: {bucketId: $buckets}}]}
    POST /v2/*Layout*: {leave-out: it changes the members}
    GET /metrics: {varies: ["*"]}
    GET /v2/*Statistics: {varies: ["*"]}
    GET /v2/GetClusterStatus: {varies: [nodes/lastSeenSecsAgo, "*/available"]}
