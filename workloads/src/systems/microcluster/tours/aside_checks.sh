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
  form_pair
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
  form_pair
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

servers_before_init() {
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
}

wrong_servers() {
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
}

joiner_of_other_release() {
  start a
  bootstrap a
  mkdir upgrades
  touch upgrades/newer.api
  start b
  refuses join b
  lacks '^b ' on a list
}

hook_refuses_removal() {
  form_pair
  fail_hook b pre-remove
  refuses on a remove b
  shows '^b .* ONLINE' on b list
  on a --force remove b
  await_start b 2
  lacks '^b ' on a list
}

# An operator who repairs a cluster edits the truststore by hand. The daemon a must learn of that without a heartbeat.
truststore_is_watched() {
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
}

removal_by_address() {
  form_pair
  stop a
  rm a/truststore/b.yaml
  start a --heartbeat=1h
  refuses on a --force --address="${address_of[a]}" remove b
  refuses on a --force --address="192.0.2.3:$PORT" remove b
  on a --force --address="${address_of[b]}" remove b
  lacks '^b ' on a list
  on a token b
}

database_restarts() {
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
}

# Each heartbeat rewrites the truststore and the members' rows, while the requests read them.
requests_at_once() {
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
}
