title: A RabbitMQ node does not start after a crash and a power cut
link: https://github.com/rabbitmq/ra/blob/main/src/ra_log_meta.erl
summary: A follower is killed under load and started again. Once it has repaired meta.dets, it loses its unsynced writes.
symptoms: Each later start ends with BOOT FAILED and not_a_dets_file.
root-cause: >-
  Erlang's dets repairs meta.dets in a copy, which it renames over the file without a sync.
fault-type: crash, then power cut
workload: enqueues and dequeues
versions:
  affected: RabbitMQ 4.3.6 with Ra 3.1.10 on Erlang 29.1.1
  seen-here: [RabbitMQ 4.3.6 on forky]

options: {system: rabbitmq, workload: queue, nodes: 3, concurrency: 3, rate: 20, data-layer: true, sync-formed: true, recovery-timeout: 30s, restarts: 1}

steps:
  - {pick: follower, as: victim}
  - wait: 7s
  - {fault: kill:$victim, as: crash}
  - {fault: "lose-writes:$victim@log=meta data store initialised for system quorum_queues", as: cut}
  - heal: crash
  - {await: cut, within: 60s}
  - heal: cut
skip: [final-reads]

reproduced:
  - {log: not_a_dets_file}
false-alarm:
  summary: The loss is one that POSIX allows. ext4 with its default options prevents it.
