# The nightly workflow's lab: instances of the locally installed LXD.
provider: lxd
nodes: 5
suite: bookworm
# Each run adds its own system. The storage driver dir copies the whole image for each node.
with: [dqlite]
