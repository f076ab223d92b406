# Found by its name in the current folder.
workload: set
nemesis: pause:leader
time-limit: 33
rate: 11
seed: 1
