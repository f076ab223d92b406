title: A daemon that has reset itself can bootstrap or join again without a wipe
needs: [microd]
steps:
  # A run usually wipes a node before it joins again. An operator relies on the library's own reset.
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      start a
      start b
      fail_hook a post-bootstrap
      refuses bootstrap a
      rm -r a.hooks
      await_start a 2
      bootstrap a
      eventually lacks PENDING on a list
      refuses on b join b "${address_of[b]}" no-token
      fail_hook b post-join
      refuses join b
      rm -r b.hooks
      await_start b 2
      eventually lacks '^b ' on a list
      join b
      END
    within: 60s
    assert: ok
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      form_pair
      on a remove b
      await_start b 2
      lacks . find b/truststore b/database -type f
      test ! -e b/cluster.key
      join b
      END
    within: 60s
    assert: ok
  # The token of one cluster must not lead into another that has taken its address.
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      local token
      start a
      start b
      bootstrap a
      token=$(on a token b)
      stop a
      rm a/cluster.crt a/cluster.key
      start a
      refuses on b join b "${address_of[b]}" "$token"
      lacks '^b ' on a list
      END
    within: 60s
    assert: ok
