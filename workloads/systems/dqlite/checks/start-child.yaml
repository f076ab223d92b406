title: A program that the daemon starts would inherit no descriptor
summary: Such a child would keep a socket open after the daemon's end.
steps:
  # Lists each descriptor above 2 without O_CLOEXEC, which is 02000000.
  - shell: |
      for process in $(grep -ls '^dqlite-' /proc/[0-9]*/comm | cut -d/ -f3); do
        cd /proc/$process/fdinfo && grep -Ls '^flags:.*[2367][0-7]\{6\}$' [3-9] [1-9][0-9]* | (cd ../fd && xargs -r readlink)
      done | sed 's/^/a child would inherit /'
    via: leader
    lacks: inherit
