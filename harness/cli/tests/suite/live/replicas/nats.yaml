title: A replica of the stream lacks its first messages
options: {system: nats, workload: set, nodes: 3, rate: 10}
steps:
  - {repeat: 6, steps: [{send: add, via: n3}]}
  - wait: 1s
  - {fault: "stop:n3", as: down}
  # A record starts with its length in four bytes. Without the index, the server takes the block as it is.
  - via: n3
    shell: |
      cd $HARNESS_DATA/jetstream/APP/streams/set/msgs && rm -f index.db && python3 - <<'END'
      block = open("1.blk", "rb").read()
      for _ in range(5):
          block = block[int.from_bytes(block[:4], "little"):]
      open("1.blk", "wb").write(block)
      END
  - heal: down
  - wait: 2s
reproduced:
  - {checker: set-full, matches: n3}
