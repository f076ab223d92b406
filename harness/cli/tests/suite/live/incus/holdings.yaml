title: Instances are moved, evacuated and brought back, and one loses its file behind the product's back
options: {system: incus, nodes: 4, initial: 3, data-workload: instances, concurrency: 4, rate: 1, seed: 1}
steps:
  - procedure: move-resident:n3
  - procedure: restore:n2
  - {shell: "rm $INCUS_DIR/storage-pools/harness/containers/kept-n1/rootfs/contents", via: n1}
skip: [settle, probes]
reproduced:
  - {checker: holdings, witness: contents-lost}
