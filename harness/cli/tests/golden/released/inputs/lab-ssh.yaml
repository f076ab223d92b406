# Every field of provider ssh.
provider: ssh
defaults:
  port: 2200
  user: ops
  key: id_ed25519
  sudo: true
  known_hosts: known_hosts
  jump: { host: 192.0.2.1, port: 2222, user: gate, agent: true, known_hosts: known_hosts }
nodes:
  - name: alpha
    address: 192.0.2.11
  - name: beta
    address: 192.0.2.12
    host: 198.51.100.12
    port: 22
    user: root
    sudo: false
    agent: true
    host_key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHDTOj0n2DwmFX1/EdfmHvBHptDcIuWWvEcLJ8RGx6XE
  - { name: gamma, address: 192.0.2.13, key: id_ed25519, known_hosts: known_hosts }
  - { name: delta, address: 192.0.2.14, jump: { host: 192.0.2.2, user: ops, key: id_ed25519, host_key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHDTOj0n2DwmFX1/EdfmHvBHptDcIuWWvEcLJ8RGx6XE } }
  - { name: epsilon, address: "2001:db8::5" }
