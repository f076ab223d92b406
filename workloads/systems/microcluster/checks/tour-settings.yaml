title: Daemons work without hooks, on IPv6 and with a listener before their bootstrap, and refuse wrong settings
needs: [microd]
steps:
  # A product need not have hooks, and its surroundings may have a proxy, which is not for the control socket.
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      export HTTP_PROXY=http://127.0.0.1:9
      if ip address add 2001:db8::1/128 dev lo; then
        address_of[a]="[2001:db8::1]:$PORT"
      fi
      SOCKET_GROUP=daemon DQLITE_SOCKET=@own-dqlite start a --no-hooks
      start b --no-hooks
      shows '^daemon 660$' stat -c '%G %a' a/control.socket
      bootstrap a
      shows @own-dqlite cat /proc/net/unix
      join b
      on a ask PUT /core/1.0/daemon/servers '{}'
      shows '"member":"a"' on b ask POST '/1.0/echo/word?target=a' 1
      on a remove b
      END
    within: 60s
    assert: ok
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      local early=192.0.2.1:7000
      start a --pre-init-address=$early
      shows '"ready":false' on a ask GET https://$early/core/1.0 ''
      refuses on a ask POST https://$early/1.0/open/word 1
      refuses on a ask POST https://$early/core/control '{"bootstrap": true, "name": "a", "address": "192.0.2.1:7443"}'
      bootstrap a
      shows 'hook post-bootstrap' cat a.log
      refuses on a ask GET https://$early/core/1.0 ''
      refuses on a ask GET "https://${address_of[a]}/core/1.0/cluster" ''
      on a ask POST "https://${address_of[a]}/1.0/open/word" 1
      start b --pre-init-address="${address_of[b]}"
      join b
      stop b
      start b --pre-init-address="${address_of[b]}"
      refuses on b ask GET "https://${address_of[b]}/core/1.0/cluster" ''
      END
    within: 60s
    assert: ok
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      SOCKET_GROUP=absent launch a
      refuses await_end a
      launch a --pre-init-address=nowhere
      refuses await_end a
      fail_hook a on-start
      launch a
      refuses await_end a
      test ! -e a/control.socket
      rm -r a.hooks
      mkdir upgrades
      touch 'upgrades/Not a name.api'
      launch a
      refuses await_end a
      rm -r upgrades
      refuses on a --timeout=100ms waitready
      start a
      stop a
      END
    within: 60s
    assert: ok
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      start a
      start b
      bootstrap a
      on a ask PUT /core/1.0/daemon/servers '{"dedicated": {"address": "192.0.2.1:7452"}}'
      join b
      cmp a/certificates/dedicated.crt b/certificates/dedicated.crt
      cmp a/certificates/dedicated.key b/certificates/dedicated.key
      lacks key find b -name '*.key' -perm /077
      stop a
      start a
      cmp a/certificates/dedicated.crt b/certificates/dedicated.crt
      shows 7452 on a ask GET /core/1.0/daemon/servers ''
      END
    within: 60s
    assert: ok
