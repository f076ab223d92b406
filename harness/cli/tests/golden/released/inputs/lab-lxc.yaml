# Every field of provider lxc.
provider: lxc
nodes: 7
suite: trixie
with: [dqlite, lxd]
packages: [strace]
bridge: other0
subnet: 10.91.0.0/24
