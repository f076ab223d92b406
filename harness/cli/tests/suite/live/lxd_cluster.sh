#!/usr/bin/env bash
# lxd_cluster.sh LAB_LXD FOLDER: forms a cluster of two private LXD servers, and prints the first one's socket.
# The second has a network of its own, as another machine would. Needs root, and a test's sandbox to end in.
set -euo pipefail
lab_lxd=$1 folder=$2
first=10.149.0.1 second=10.149.0.2
PATH=$PATH:/usr/sbin:/sbin
# The proxy that keeps the servers from the internet is not for each other.
export NO_PROXY=$first,$second

on() {
  local member=$1
  shift
  LXD_DIR=$folder/$member/lxd LXD_CONF=$folder/$member/lxd/client "$@"
}

unshare --net --mount sleep infinity </dev/null >/dev/null 2>&1 &
machine=$!
while [[ $(readlink "/proc/$machine/exe") != */sleep ]]; do sleep 0.05; done
ip link add members type veth peer name eth0 netns "$machine"
ip address add "$first/24" dev members
ip link set members up
# Its /sys must show its own network, and still the control groups.
nsenter --target "$machine" --net --mount sh -ec "
  mkdir '$folder/groups'
  mount --rbind /sys/fs/cgroup '$folder/groups'
  mount -t sysfs sysfs /sys
  mount --move '$folder/groups' /sys/fs/cgroup
  ip link set lo up
  ip address add $second/24 dev eth0
  ip link set eth0 up
  HARNESS_STATE='$folder/m2' '$lab_lxd' start" >&2
socket=$(HARNESS_STATE=$folder/m1 "$lab_lxd" start)

on m1 lxc config set core.https_address "$first:8443"
on m1 lxc cluster enable m1 >&2
token=$(on m1 lxc cluster add m2 --quiet)
on m2 lxd init --preseed >&2 <<PRESEED
cluster:
  enabled: true
  server_address: $second:8443
  cluster_token: $token
  member_config: [{ entity: storage-pool, name: default, key: source, value: "$folder/m2/lxd/storage-pools/default" }]
PRESEED
echo "$socket"
