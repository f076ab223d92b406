title: A replica lacks old data for good, and a child of its server crashes
options: {system: valkey, workload: set, nodes: 3, rate: 10}
steps:
  - {repeat: 6, steps: [{send: add, via: n3}]}
  - wait: 1s
  - shell: valkey-cli role | head -n 1; valkey-cli config set replica-read-only no; valkey-cli del set; valkey-cli config set replica-read-only yes
    via: n3
    matches: slave
  - shell: |
      valkey-cli config set stop-writes-on-bgsave-error no rdb-key-save-delay 5000000 && valkey-cli bgsave && sleep 1
      pkill -SEGV -P "$(valkey-cli info server | sed -n 's/^process_id:\([0-9]*\).*/\1/p')"
    via: n2
  - wait: 2s
reproduced:
  - all: [{checker: set-full, matches: n3}, {checker: logs}]
