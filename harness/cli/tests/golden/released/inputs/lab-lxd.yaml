# Every field of provider lxd that containers can have.
provider: lxd
nodes: 6
suite: bookworm
with: [dqlite]
packages: [strace]
remote: https://192.0.2.1:8443
certificate: client.crt
key: client.key
fingerprint: 0c3a5e7f9b1d2c4e6f8091a3b5c7d9eb0c3a5e7f9b1d2c4e6f8091a3b5c7d9eb
project: lab
pool: fast
network: harnesslab
network_config: { ipv6.address: none }
subnet: 10.92.0.0/24
target: [m1, m2, m3]
instance: container
config: { limits.memory: 2GiB }
jump: { host: 192.0.2.1, user: ops, port: 2222, key: id_ed25519, host_key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHDTOj0n2DwmFX1/EdfmHvBHptDcIuWWvEcLJ8RGx6XE }
