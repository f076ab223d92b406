title: A product's schema can be used from the start, upgraded and patched, but not downgraded
needs: [microd]
steps:
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      mkdir upgrades
      touch upgrades/{first,second}.{schema,api}
      start a
      start b
      bootstrap a
      shows '\[\[1\]\]' on a sql 'SELECT * FROM pragma_foreign_keys'
      join b
      on b sql 'INSERT INTO first VALUES (1); INSERT INTO second VALUES (1)'
      shows '"schema_external_version":2.*"schema_external_version":2' on a ask GET /core/1.0/cluster ''
      shows '"first","second"' on b ask GET /core/1.0 ''
      stop b
      for lacking in second.schema second.api; do
        mv "upgrades/$lacking" .
        launch b
        refuses await_end b
        mv "$lacking" upgrades
      done
      start b
      END
    within: 60s
    assert: ok
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      start a
      bootstrap a
      stop a
      mkdir upgrades
      touch upgrades/{first,second}.{schema,api} 'upgrades/with a mistake.schema'
      launch a
      refuses await_end a
      rm upgrades/with*
      echo 'CREATE TABLE patched (id); INSERT INTO patched VALUES (7);' >a/patch.global.sql
      # Editors and interrupted writes leave such files.
      echo '{' >a/truststore/a.yaml.old
      start a
      test ! -e a/patch.global.sql
      shows '\[\[7\]\]' on a sql 'SELECT id FROM patched UNION SELECT id FROM second'
      END
    within: 60s
    assert: ok
  - shell: |
      unshare --net bash -c "$aside" <<'END'
      start a
      bootstrap a
      mkdir upgrades
      touch upgrades/newer.api
      start b
      refuses join b
      lacks '^b ' on a list
      END
    within: 60s
    assert: ok
