# yaml-language-server: $schema=../../harness/schemas/system.json
name: rabbitmq
description: RabbitMQ with a quorum queue that has a replica on each member
packages: [rabbitmq-server, python3-pika]
suites: [forky]
program: /usr/lib/rabbitmq/bin/rabbitmq-server
user: rabbitmq
ports: [25672, 5672, 4369]
files: [client.py, node.sh]
options:
  # With false, an enqueue counts as acknowledged once it is sent.
  confirms: true
  # Lets a peer run code on a node. Choose your own for machines that others can reach.
  cookie: lab-cookie
secrets: [cookie]
lists:
  founders: {of: members, each: "cluster_formation.classic_config.nodes.{number} = rabbit@{address}", separator: "\n"}
config:
  cookie: "{cookie}"
  rabbitmq.conf: |
    {discovery}
    log.console = true
    log.console.use_colors = off
    log.file = false
    disk_free_limit.absolute = 1MB
    raft.wal_max_size_bytes = 4000000

start: "{files}/node.sh {address} server {data}"
write: python3 -I {files}/client.py write

form:
  - set: {discovery: "{founders}"}
  - start: true
  - &booted {run: "{files}/node.sh {address} eval 'rabbit:is_running()'", until: 'true', harmless: true, timeout: 2m}
  - run: python3 -I {files}/client.py declare
join:
  - set: {discovery: ""}
  - start: true
  - *booted
  # The cluster and the queue change one after the other. Like an operator, each step tries until it has succeeded.
  - {run: "{files}/node.sh {address} try rabbitmqctl join_cluster rabbit@{via-address}", until: ^succeeded}
  - {run: "{files}/node.sh {address} try rabbitmq-queues add_member harness rabbit@{address}", until: ^succeeded}
  - {run: "{files}/node.sh {address} members %2F_harness", until: '@{address} voter'}
remove:
  - {at: via, run: "{files}/node.sh {via-address} try rabbitmq-queues delete_member harness rabbit@{address}", until: ^succeeded}
  - at: via
    run: |
      {files}/node.sh {address} try rabbitmqctl stop_app >/dev/null
      {files}/node.sh {via-address} try rabbitmqctl forget_cluster_node rabbit@{address}
    until: ^succeeded|not in the cluster
  - stop: true

sources:
  - label: cluster
    run: "{files}/node.sh {address} members rabbitmq_metadata"
    pattern: &member '@(?<address>[\d.]+) (?<role>\w+)'
    roles: &roles {voter: voter, promotable: pending, non_voter: stand-by}
  - label: queue
    run: "{files}/node.sh {address} members %2F_harness"
    pattern: *member
    roles: *roles
  # The queue's replicas according to the cluster's metadata.
  - source: database
    run: "{files}/node.sh {address} record"
    pattern: '@(?<address>[\d.]+)'
leader: "{files}/node.sh {address} leader %2F_harness"
settle: 10s
# A node takes seconds to boot, and meanwhile waits for each member that is cut off.
service-bounds: {no-write: 45s}

client: {run: "python3 -I {files}/client.py", workloads: [queue], at: node}
# A message whose acknowledgement is lost is delivered again.
checker-options: {total-queue: {at_least_once: true}}
