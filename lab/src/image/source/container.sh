# shellcheck shell=bash
# Runs a build in new namespaces: on a read-only image, without privileges, and with the controller's network.
# Arguments: the folder of the build, the image, a folder to show as /modules or nothing, the user's id, the command.
# Standard error is the build's log.
set -e
# The build must not reach the files that the harness's caller has open. sh can close only the first ten.
for open in /proc/self/fd/*; do
  descriptor=${open##*/}
  ((descriptor <= 2)) || exec {descriptor}>&-
done
cd "$1"
umask 022
mkdir -p root points/src points/program points/out points/cache points/modules points/etc/ssl/certs
touch points/etc/hosts
mount -t overlay overlay -o "ro,nosuid,lowerdir=$2:points" root
for folder in src program out ../cache tmp; do
  mkdir -p $folder
  chown -R "$4:$4" $folder
  mount --bind -o nosuid $folder "root/${folder#../}"
done
[ -z "$3" ] || mount --bind -o ro "$3" root/modules
mount -t proc proc root/proc
mount -t tmpfs tmpfs root/dev
mkdir -m 1777 root/dev/shm
cp -P /dev/fd /dev/stdin /dev/stdout /dev/stderr root/dev
for device in null zero random urandom; do
  touch root/dev/$device
  mount --bind /dev/$device root/dev/$device
done
for file in /etc/resolv.conf /etc/hosts /etc/ssl/certs; do
  [ ! -e $file ] || mount --bind -o ro $file root$file
done
# The command's status is the only output, which sets its failure apart from one of this script.
status=0
chroot --userspec="$4:$4" root env -C /src HOME=/cache DESTDIR=/out CFLAGS='-g -O2' CXXFLAGS='-g -O2' MAKEFLAGS="-j$(nproc)" \
  sh -ec "$5" >&2 || status=$?
echo $status
