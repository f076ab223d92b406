title: A RabbitMQ node hangs in its boot, on a lock that a paused peer kept
link: https://github.com/rabbitmq/khepri/blob/main/src/khepri_cluster.erl
summary: While n1 boots, n3 is paused until n1 has given up on it. Then n2 is restarted. It is a race that most tries miss.
symptoms: n2 runs but never opens its port for clients. Its log ends with the start of the Ra system coordination.
root-cause: >-
  n3 grants n1's request for Khepri's global lock after n1 has released it, and keeps it for a process that does not end.
fault-type: pause during another node's restart
workload: enqueues and dequeues
versions:
  affected: RabbitMQ 4.3.6 with Khepri 0.18.1 on Erlang 29.1.1
  seen-here: [RabbitMQ 4.3.6 on forky]

options: {system: rabbitmq, workload: queue, nodes: 3, concurrency: 3, rate: 10}

steps:
  - wait: 3s
  - {fault: kill:n1, as: first}
  - {fault: "pause:n3@log:n1=configured log handlers are now ACTIVE", as: pause}
  - heal: first
  - {await: pause, within: 60s}
  - wait: 20s
  - heal: pause
  - wait: 10s
  - {fault: kill:n2, as: second}
  - heal: second
skip: [final-reads]

reproduced:
  - {checker: availability}
false-alarm:
  summary: A machine that needs over a minute for a boot fails in the same way. With this defect, the table global_locks of n3 has an entry.
