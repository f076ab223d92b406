#!/bin/sh
# Notes what a node has outside the systems' folders, or takes the node back to those notes.
# Arguments: `note` or `restore`, the file of notes, the node's own address, and perhaps a file for spare notes.
# `restore` prints what it could not remove. If the node is still as it was noted, `restore` moves the notes to the
# spare file, and the next `note` takes them from there.
action=$1 notes=$2 own_address=$3 spare_notes=$4
PATH="$PATH:/usr/sbin:/sbin"
ROUNDS_MAX=100
ROUND_S=0.05
# Notes without this last line were cut short, and would make everything look new.
LAST_LINE=complete

# Prints `PID COMMAND` of the processes that were detached, except the SSH server's and the agent's. Their parent
# is process 1, or the agent's supervisor, which adopts the orphans of a system.
detached() {
  supervisors=$(grep -lsxzF supervise-inner /proc/[0-9]*/cmdline | cut -d/ -f3 | tr '\n' '|')
  grep -lsxE "PPid:[[:space:]]*(${supervisors}1)" /proc/[0-9]*/status | cut -d/ -f3 | while read -r pid; do
    case $(readlink "/proc/$pid/exe") in
      '' | */sshd* | */agent-* | */agent | */agent\ *) ;;
      *) echo "$pid $(tr '\0\n' '  ' 2>/dev/null <"/proc/$pid/cmdline")" ;;
    esac
  done
}

# Prints the things of one kind, one in a line. Those that the harness itself manages are left out.
list() {
  case $1 in
    # A process is known by its command, which stays the same after a boot.
    process) detached | cut -d' ' -f2- ;;
    mount) cut -d' ' -f2,3 /proc/mounts | grep -v -e '^/srv/harness' -e '^/var/lib/harness' ;;
    cgroup) find /sys/fs/cgroup -mindepth 1 -type d ! -name 'harness-*' 2>/dev/null ;;
    link) ip -o link show | awk -F': ' '{ sub(/@.*/, "", $2); print $2 }' ;;
    address) ip -o address show scope global | awk '{ print $4, $2 }' ;;
    route) ip route show | grep -v 'proto kernel' ;;
    table) nft list tables | cut -d' ' -f2- | grep -v '^inet harness' ;;
    file) find /run /run/lock /dev/shm -mindepth 1 -maxdepth 1 ! -name 'harness*' ! -name 'sshd*' 2>/dev/null ;;
    # A container shares the other settings of the kernel with the controller.
    setting) grep -rs '' /proc/sys/net/ipv4 /proc/sys/net/ipv6/conf ;;
  esac
}

# Each line of the notes starts with its kind.
labelled() {
  list "$1" | sed "s/^/$1 /"
}

# Prints the notes for the node as it is now. One process labels all kinds, since the script's time goes into processes.
all_labelled() {
  for kind in process mount cgroup link address route table file setting; do
    printf '\001%s\n' $kind
    list $kind
  done | awk '/^\001/ { kind = substr($0, 2); next } { print kind, $0 }'
  echo $LAST_LINE
}

# Prints the things of one kind that are not in the notes, the newest or innermost first.
added() {
  labelled "$1" | grep -vxF -f "$notes" | cut -d' ' -f2- | tac
}

kill_added() {
  round=0
  # The children of a killed process are detached in the next round.
  while [ -n "$(added process)" ] && [ $round -lt $ROUNDS_MAX ]; do
    round=$((round + 1))
    detached | while IFS= read -r line; do
      grep -qxF -e "process ${line#* }" "$notes" || kill -KILL "${line%% *}" 2>/dev/null
    done
    # With cgroup v1, a frozen process does not die.
    added cgroup | while read -r group; do
      [ ! -e "$group/freezer.state" ] || echo THAWED >"$group/freezer.state"
    done
    sleep $ROUND_S
  done
}

# The link and the address of the control connection are never removed.
remove() {
  case $1 in
    mount) umount -l "$(printf %b "${2% *}")" ;;
    cgroup) rmdir "$2" ;;
    link) [ -n "$(ip -o address show dev "$2" to "$own_address")" ] || ip link delete dev "$2" ;;
    address) [ "${2%%/*}" = "$own_address" ] || ip address delete "${2% *}" dev "${2#* }" ;;
    route) echo "route delete $2" | ip -batch - ;;
    table) nft "delete table $2" ;;
    file) rm -rf --one-file-system "$2" ;;
  esac
}

reset_settings() {
  labelled setting >"$notes.now"
  grep '^setting ' "$notes" | grep -vxF -f "$notes.now" | while read -r _ setting; do
    { echo "${setting#*:}" >"${setting%%:*}"; } 2>/dev/null
  done
  rm -f "$notes.now"
}

case $action in
  note)
    if [ -f "$spare_notes" ]; then exec mv "$spare_notes" "$notes"; fi
    mkdir -p "${notes%/*}"
    all_labelled >"$notes"
    sync "$notes" "${notes%/*}"
    ;;
  restore)
    grep -qsx $LAST_LINE "$notes" || exit 0
    if all_labelled | cmp -s - "$notes"; then
      if [ -n "$spare_notes" ]; then exec mv "$notes" "$spare_notes"; fi
      exec rm -f "$notes"
    fi
    kill_added
    added process | sed 's/^/process /'
    for kind in mount cgroup link address route table file; do
      things=$(added $kind)
      [ -n "$things" ] || continue
      echo "$things" | while IFS= read -r thing; do
        remove $kind "$thing" >/dev/null 2>&1
      done
      added $kind | sed "s/^/$kind /"
    done
    reset_settings
    rm -f "$notes"
    ;;
esac
