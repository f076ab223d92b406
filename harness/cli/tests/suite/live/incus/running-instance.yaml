# lxc.mount.auto is needed only on a host with cgroup v1.
title: A member with a running container is lost, forced out, and joins again
link: https://github.com/canonical/lxd/pull/17047
options: {system: incus, suite: forky, nodes: 4, initial: 3, rate: 2}
steps:
  - shell: |
      set -e; cd $(mktemp -d); mkdir -p rootfs/sbin rootfs/proc rootfs/sys rootfs/dev rootfs/etc
      cp --parents -L /usr/bin/sleep $(ldd /usr/bin/sleep | grep -o '/[^ ]*') rootfs
      printf 'architecture: x86_64\ncreation_date: 1\n' > metadata.yaml
      tar czf i.tgz metadata.yaml rootfs
      for m in n1 n2 n3; do incus storage create p dir --target $m; done; incus storage create p dir
      incus image import -q i.tgz --alias tiny
      incus launch -q tiny box -s p --target n3 -c security.privileged=true -c "raw.lxc=$(printf 'lxc.init.cmd=/usr/bin/sleep 7777\nlxc.mount.auto=\nlxc.mount.auto=proc:rw sys:rw')"
    via: n1
    within: 60s
  - {shell: "incus list -f csv -c nsL", via: n1, matches: RUNNING}
  - lose: n3
  - {remove: n3, force: true}
  - join: n3
  - {shell: "incus list -f csv -c nsL; ps -eo pid,args | grep -E 'sleep 777[7]|lxc monito[r]'", via: n3, expect: any}
reproduced:
  - verdict: invalid
