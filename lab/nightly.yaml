# The nightly workflow's lab: instances of the locally installed LXD.
provider: lxd
nodes: 5
suite: bookworm
with: [dqlite, lxd]
