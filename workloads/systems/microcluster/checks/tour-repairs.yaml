title: An operator can edit the truststore, force members out, and restart the database
needs: [microd]
steps:
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      form_pair
      fail_hook b pre-remove
      refuses on a remove b
      shows '^b .* ONLINE' on b list
      on a --force remove b
      await_start b 2
      lacks '^b ' on a list
      END
    within: 60s
    assert: ok
  # An operator who repairs a cluster edits the truststore by hand. The daemon a must learn of that without a heartbeat.
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      form_pair
      rm b/truststore/b.yaml
      eventually test -e b/truststore/b.yaml
      stop a INT
      start a --heartbeat=1h
      on b ask POST /1.0/others/word ''
      cp a/truststore/b.yaml .
      rm a/truststore/b.yaml
      eventually is_refused on b ask POST /1.0/others/word ''
      refuses on a token c
      cp b.yaml a/truststore
      eventually on b ask POST /1.0/others/word ''
      END
    within: 60s
    assert: ok
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      form_pair
      stop a
      rm a/truststore/b.yaml
      start a --heartbeat=1h
      refuses on a --force --address="${address_of[a]}" remove b
      refuses on a --force --address="192.0.2.3:$PORT" remove b
      on a --force --address="${address_of[b]}" remove b
      lacks '^b ' on a list
      on a token b
      END
    within: 60s
    assert: ok
    needs: [v3]
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      start a
      start b
      bootstrap a
      on a ask PATCH '/core/1.0/daemon/config?restart=true' '{"failure-domain": 1}'
      join b
      on b ask PATCH '/core/1.0/daemon/config?restart=true' '{"failure-domain": 2}'
      on b sql 'CREATE TABLE later (id)'
      stop b
      start b
      shows '"failure-domain":2' on b ask GET /core/1.0/daemon/config ''
      END
    within: 60s
    assert: ok
    needs: [v3]
