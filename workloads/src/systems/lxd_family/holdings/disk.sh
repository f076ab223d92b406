#!/bin/sh
# Prints what a member has on its disk and runs, one thing in a line: its kind, its name and its contents, with tabs between.
# A snapshot has the name OBJECT/SNAPSHOT. The kinds hollow, corrupt and corrupt-image say more about the line before.
# Arguments: the daemon's state folder, the name of the pool, the name of the file with the contents, and the path and the
# SHA-256 of the program that each instance has from its image.
state=$1 pool=$1/storage-pools/$2 file=$3 program=$4 program_digest=$5
PATH="$PATH:/usr/sbin:/sbin"
CONTENTS_BYTES=200

# Arguments: a file, and the SHA-256 that it must have.
has_digest() {
  [ "$(sha256sum 2>/dev/null <"$1")" = "$2  -" ]
}

# Arguments: the kind, the name, and the folder of the file.
describe() {
  contents=$(head -c $CONTENTS_BYTES "$3$file" 2>/dev/null | tr -c '[:print:]' '?')
  printf '%s\t%s\t%s\n' "$1" "$2" "$contents"
  [ "$1" = instance ] || return 0
  if [ ! -x "$3$program" ] || ! has_digest "$3$program" "$program_digest"; then
    printf 'corrupt\t%s\t\n' "$2"
  fi
}

# Arguments: the kind, the pool's folder for it, what the product puts before a name, and the folder of the file.
folders() {
  for folder in "$pool/$2/$3"*/; do
    [ -d "$folder" ] || continue
    name=$(basename "$folder")
    describe "$1" "${name#"$3"}" "$folder$4"
    [ -d "$folder$4" ] || printf 'hollow\t%s\t\n' "$name"
  done
  for folder in "$pool/$2-snapshots/$3"*/*/; do
    [ -d "$folder" ] || continue
    name=${folder#"$pool/$2-snapshots/$3"}
    describe "$1" "${name%/}" "$folder$4"
  done
}

folders instance containers '' rootfs/
folders volume custom default_ ''
# The file of an image is named after its digest.
for image in "$state"/images/*; do
  [ -f "$image" ] || continue
  printf 'image\t%s\t\n' "${image##*/}"
  has_digest "$image" "${image##*/}" || printf 'corrupt-image\t%s\t\n' "${image##*/}"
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
