# What else a run on LXD can have. Numbers are seconds.
system: lxd
lab: lab-lxc.yaml
lxd-options: lxd-options.yaml
offline-threshold: 20
max-voters: 5
max-standby: 1
time-limit: 90
seed: 11
nemesis: partition:mute:leader@remove.done
