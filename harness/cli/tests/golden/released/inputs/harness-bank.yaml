system: sim
workload: bank
allow-negative: true
plant: broken-total
nodes: 3
seed: 13
