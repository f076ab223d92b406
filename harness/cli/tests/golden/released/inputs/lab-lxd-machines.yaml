# Virtual machines of an image of the server, on a network that exists.
provider: lxd
nodes: 3
remote: /var/snap/lxd/common/lxd/unix.socket
instance: virtual-machine
image: debian/12/cloud
attach: ovn0
subnet: 10.93.0.0/24
