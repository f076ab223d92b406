title: A product's further servers start if they are declared rightly, and many requests can come at once
needs: [microd]
steps:
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      local early=192.0.2.1:7000 own=192.0.2.1:7001 later=192.0.2.1:7002
      start a --pre-init-address=$early --servers="{
        $(server cores '"CoreAPI": true, "PreInit": true'),
        $(server local '"CoreAPI": true, "ServeUnix": true'),
        $(server own '"PreInit": true, "address": "'$own'"' core),
        $(server later '"address": "'$later'"')}"
      for served in https://$early/cores/{early,first} https://$own/core/early /local/early; do
        on a ask POST "$served" 1
      done
      for absent in https://$early/{cores/late,local/early} https://$own/cores/early https://$later/later/early /cores/early; do
        refuses on a ask POST "$absent" 1
      done
      bootstrap a
      for served in "https://${address_of[a]}"/{cores,local}/late https://$own/core/late https://$later/later/late; do
        on a ask POST "$served" 1
      done
      refuses on a ask POST "https://${address_of[a]}/later/late" 1
      refuses on a ask PUT /core/1.0/daemon/servers '{"cores": {"address": "192.0.2.1:7003"}}'
      stop a PWR
      END
    within: 60s
    assert: ok
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      local core='"CoreAPI": true' address='"address": "192.0.2.1:7001"'
      local mistakes=(
        '"empty": {}'
        '"empty": {"Resources": [{"PathPrefix": "empty"}]}'
        "$(server core "$address")"
        "$(server unix "$address")"
        "$(server 'not a name' "$address")"
        "$(server one '"ServeUnix": true')"
        "$(server one "$core, $address")"
        "$(server one "$core"', "DedicatedCertificate": true')"
        "$(server one "$core" core/own)"
        "$(server one "$core" same), $(server other "$core" same)"
        "$(server one "$address"), $(server other "$address")"
      )
      for mistake in "${mistakes[@]}"; do
        launch a --servers="{$mistake}"
        refuses await_end a
      done
      END
    within: 60s
    assert: ok
  # Each heartbeat rewrites the truststore and the members' rows, while the requests read them.
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      form_pair
      # A join needs a whole heartbeat, which a busy machine does not finish at this pace.
      stop a
      start a --heartbeat=100ms
      for name in a b; do
        repeat $name GET /core/1.0 ''
        repeat $name GET /core/1.0/daemon/servers ''
        repeat $name GET /core/1.0/cluster ''
        repeat $name POST /1.0/others/word ''
        repeat $name PUT /core/1.0/daemon/servers '{}'
        repeat $name POST /core/control/tokens '{"name": "'$name'-guest", "expire_after": 1}'
      done
      await_callers
      lacks UNREACHABLE on b list
      END
    within: 60s
    assert: ok
