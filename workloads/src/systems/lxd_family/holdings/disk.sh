#!/bin/sh
# Prints what a member has on its disk and runs, one thing in a line: its kind, its name and its contents, with tabs between.
# Arguments: the daemon's state folder, the name of the pool, and the name of the file with the contents.
state=$1 pool=$1/storage-pools/$2 file=$3
PATH="$PATH:/usr/sbin:/sbin"
CONTENTS_BYTES=200

# Arguments: the kind, the pool's folder for it, what the product puts before a name, and the folder of the file.
folders() {
  for folder in "$pool/$2/$3"*/; do
    [ -d "$folder" ] || continue
    name=$(basename "$folder")
    contents=$(head -c $CONTENTS_BYTES "$folder$4$file" 2>/dev/null | tr -c '[:print:]' '?')
    printf '%s\t%s\t%s\n' "$1" "${name#"$3"}" "$contents"
    [ -d "$folder$4" ] || printf 'hollow\t%s\t\n' "$name"
  done
  for folder in "$pool/$2-snapshots/$3"*/*/; do
    [ -d "$folder" ] || continue
    name=${folder#"$pool/$2-snapshots/$3"}
    printf '%s\t%s\t\n' "$1" "${name%/}"
  done
}

folders instance containers '' rootfs/
folders volume custom default_ ''
for image in "$state"/images/*; do
  [ ! -f "$image" ] || printf 'image\t%s\t\n' "${image##*/}"
done
ip -o link show type bridge | awk -F': ' '{ printf "network\t%s\t\n", $2 }'
# LXC names the monitor of each container after it.
grep -lsF -e "$state/containers " /proc/[0-9]*/cmdline | while read -r command; do
  title=$(tr -d '\0' 2>/dev/null <"$command")
  case $title in
    "[lxc monitor] $state/containers "*) printf 'process\t%s\t\n' "${title##* }" ;;
  esac
done
exit 0
