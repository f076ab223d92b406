#!/bin/sh
# Ends what a dead daemon of LXD or Incus has left outside its state folder: instances, helpers and bridges.
# The machine may have another daemon, so this touches only what names the state folder, or is named in it.
# Arguments: the state folder, and the name of the product's nftables table.
state=$1 table=$2
PATH="$PATH:/usr/sbin:/sbin"
# A monitor gets this many rounds to remove the cgroups of its container, and is then killed too.
ROUNDS_FOR_MONITOR=40
ROUNDS_MAX=200
ROUND_S=0.05

# With cgroup v1, a frozen process does not die.
thaw() {
  group=$(sed -n 's/^[0-9]*:freezer://p' "/proc/$1/cgroup" 2>/dev/null)
  [ -z "$group" ] || { echo THAWED >"/sys/fs/cgroup/freezer$group/freezer.state"; } 2>/dev/null
}

kill_children() {
  grep -lsx "PPid:[[:space:]]*$1" /proc/[0-9]*/status | cut -d/ -f3 | while read -r child; do
    kill -KILL "$child" 2>/dev/null
    thaw "$child"
  done
}

# Sends one round of signals, and prints the processes that it found.
kill_round() {
  grep -lsF -e "$state/" /proc/[0-9]*/cmdline | cut -d/ -f3 | while read -r pid; do
    command=$(tr '\0' '\n' 2>/dev/null <"/proc/$pid/cmdline" | head -n 2 | tr '\n' ' ')
    case $command in
      "[lxc monitor] $state/"*)
        kill_children "$pid"
        [ "$1" -lt $ROUNDS_FOR_MONITOR ] || kill -KILL "$pid" 2>/dev/null
        ;;
      dnsmasq\ * | */dnsmasq\ * | *qemu-system-* | */virtiofsd\ * | *swtpm\ socket* | *\ fork[a-z]*)
        kill -KILL "$pid" 2>/dev/null
        ;;
      *) continue ;;
    esac
    echo "$pid"
  done
}

round=0
while found=$(kill_round $round) && [ -n "$found" ]; do
  round=$((round + 1))
  if [ $round -gt $ROUNDS_MAX ]; then
    echo "these processes of instances or networks do not end: $found" >&2
    exit 1
  fi
  sleep $ROUND_S
done

# The daemon makes such a folder for each bridge that it manages, and refuses to manage a link that existed before.
for folder in "$state"/networks/*/; do
  [ -d "$folder" ] || continue
  network=$(basename "$folder")
  # A container that ends gives its end of a veth pair back to the machine.
  ports=$(ip -o link show master "$network" type veth 2>/dev/null | cut -d' ' -f2 | cut -d@ -f1)
  for link in $ports "$network" "$network-mtu" "$network-fan"; do
    ip link delete dev "$link" 2>/dev/null
  done
  nft delete element inet "$table" bridges "{ $network }" 2>/dev/null
  nft list table inet "$table" 2>/dev/null | while read -r word chain _; do
    case "$word $chain" in
      "chain "*".$network") nft "flush chain inet $table $chain; delete chain inet $table $chain" ;;
    esac
  done
done
exit 0
