title: The queue keeps the message of a consumer whose node is gone for longer than the drain waits
options: {system: rabbitmq, workload: queue, nodes: 3, concurrency: 3, rate: 10}
steps:
  - wait: 2s
  - load: "off"
  - {pick: follower, as: holder}
  - via: $holder
    shell: |
      cd $HARNESS_FILES && python3 -I client.py write
      setsid -f python3 -c 'import client, time; channel = client.connect(True); print(channel.basic_get(client.QUEUE), flush=True); time.sleep(60)' >$HARNESS_RUN/held 2>&1
      until grep -q GetOk $HARNESS_RUN/held; do sleep 0.1; done
  - via: leader
    shell: &held |
      $HARNESS_FILES/node.sh $HARNESS_ADDRESS eval "{ok, #{machine := #{num_checked_out := Held}}, _} = ra:member_overview({'%2F_harness', node()}), Held"
    matches: '\{ok, *1\}'
  - {fault: "kill:$holder", as: down}
  - wait: 5s
  - {via: leader, shell: *held, matches: '\{ok, *0\}', assert: ok}
  - heal: down
