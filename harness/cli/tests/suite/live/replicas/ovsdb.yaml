title: A server's log lacks the rows of its first transactions
options: {system: ovsdb, workload: set, nodes: 3, rate: 10}
steps:
  - {repeat: 6, steps: [{send: add, via: n3}]}
  - wait: 1s
  - {fault: "stop:n3", as: down}
  - via: n3
    shell: |
      cd $HARNESS_DATA && python3 - <<'END'
      import hashlib, json
      records = [json.loads(line) for line in open("set.db") if line.startswith("{")]
      with open("set.db", "w") as file:
          for record in records:
              (record.get("data", [None, None])[1] or {}).pop("Element", None)
              text = json.dumps(record) + "\n"
              file.write(f"OVSDB CLUSTER {len(text)} {hashlib.sha1(text.encode()).hexdigest()}\n{text}")
      END
  - heal: down
  - wait: 2s
reproduced:
  - {checker: set-full, matches: n3}
