title: A recovery refuses wrong edits of the members, and keeps backups
needs: [microd]
constants:
  # Runs `cluster edit` on a copy of the state folder, with the members as a script of `sed` changes them. Without a
  # network, the command finds no member that runs. The daemon may rename or delete a file meanwhile.
  edit: |-
    edit() {
      copy=$(mktemp -d) && trap 'rm -rf "$copy"' EXIT
      cp -a "$state/." "$copy" 2>/dev/null; rm -f "$copy/control.socket"
      microd --state-dir="$copy" cluster show | sed "$1" | unshare --net microd --state-dir="$copy" cluster edit
    }; edit
steps:
  - {shell: "$edit 's/role: .*/role: spare/'", assert: fail}
  - {shell: "$edit '0,/role: .*/s//role: absent/'", assert: fail}
  - {shell: "$edit 's/address: .*/address: 192.0.2.1:7443/'", assert: fail}
  - {shell: "$edit '0,/address: .*/s//address: nowhere/'", assert: fail}
  - {shell: "$edit '0,/name: .*/s//name: stranger/'", assert: fail}
  - {shell: "$edit '0,/id: .*/s//id: 7/'", assert: fail}
  - {shell: "$edit '1,4d'", assert: fail}
  - shell: |
      unshare --net bash -c "$aside" <<'END'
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
      END
    within: 60s
    assert: ok
