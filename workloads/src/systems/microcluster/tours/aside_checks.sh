# shellcheck shell=bash disable=SC2034,SC2154
# Checks that need daemons with other settings than the cluster's, or that would damage a member.
# A step `aside` of list.yaml names one. `aside.sh` has the functions and the variables that they use.

# A product need not have hooks, and its surroundings may have a proxy, which is not for the control socket.
other_surroundings() {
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
}

listener_before_init() {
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
}

wrong_settings() {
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
}

joiner_gets_certificates() {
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
}

# A run usually wipes a node before it joins again. An operator relies on the library's own reset.
second_attempts() {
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
}

removed_member_returns() {
  start a
  start b
  bootstrap a
  join b
  on a remove b
  await_start b 2
  lacks . find b/truststore b/database -type f
  test ! -e b/cluster.key
  join b
}

# The token of one cluster must not lead into another that has taken its address.
token_of_other_cluster() {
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
}

schema_from_the_start() {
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
}

only_member_upgrades() {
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
}

recovery_keeps_backups() {
  local archive
  start a
  start b
  bootstrap a
  join b
  eventually shows 'name: b' on a cluster show
  stop b
  stop a
  archive=$(on a cluster show | sed "s/:$PORT/:7444/" | on a cluster edit | tail -n 1)
  for file in daemon.yaml database/{info,cluster}.yaml truststore/{a,b}.yaml; do
    lacks ":$PORT" cat "a/$file"
  done
  shows ":$PORT" tar -xzOf a/db_backup.*.tar.gz database/info.yaml
  lacks info.yaml tar -tzf "$archive"
  # The member that made the archive does not need it.
  mv "$archive" b
  start a
  start b
  test ! -e "b/${archive##*/}"
  shows ":$PORT" tar -xzOf b/db_backup.*.tar.gz database/info.yaml
  lacks ":$PORT|UNREACHABLE" on b list
}
