#!/bin/sh
# Process 1 of a virtual machine: does what a container's manager would, then becomes the node's usual init.
PATH=/usr/sbin:/usr/bin:/sbin:/bin
busybox=/usr/local/lib/harness/busybox
set -e
$busybox mount -t proc proc /proc
$busybox mount -t sysfs sysfs /sys
$busybox mount -t cgroup2 cgroup2 /sys/fs/cgroup
# With noexec, the agent is stored on the disk and survives a boot.
$busybox mount -t tmpfs -o noexec,mode=755 tmpfs /run
$busybox mkdir -p /dev/pts /dev/shm
$busybox mount -t devpts devpts /dev/pts
$busybox mount -t tmpfs tmpfs /dev/shm
$busybox ln -s /proc/self/fd /dev/fd
$busybox ln -s fd/0 /dev/stdin
$busybox ln -s fd/1 /dev/stdout
$busybox ln -s fd/2 /dev/stderr
$busybox modprobe -a virtio_net virtio_rng

if [ ! -e /etc/harness-booted ]; then
  $busybox modprobe virtio_blk
  $busybox tar -x -f /dev/vda -C /
  $busybox sync
  : >/etc/harness-booted
fi
$busybox hostname -F /etc/hostname
$busybox ip link set lo up
$busybox ip link set eth0 up
# No gateway: a node reaches the other nodes and the controller, and nothing else.
$busybox ip address add "${harness_address:?}" dev eth0

# The kernel reads the hardware clock to the second. Setting it at a tick keeps two boots within a second.
rtc=/sys/class/rtc/rtc0/since_epoch
if read -r before <$rtc; then
  now=$before
  while [ "$now" = "$before" ]; do read -r now <$rtc; done
  $busybox date -s "@$now" >/dev/null
fi

# shellcheck disable=SC3045 # dash has these options
ulimit -c unlimited && ulimit -n 1048576
exec /usr/local/lib/harness/node-init
