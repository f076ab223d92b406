title: Instances are moved, evacuated and brought back, and files vanish behind the product's back
options: {system: incus, nodes: 4, initial: 3, data-workload: instances, concurrency: 4, rate: 1, seed: 1}
steps:
  - procedure: move-resident:n3
  - procedure: restore:n2
  - load: "off"
  - {shell: "rm $INCUS_DIR/storage-pools/harness/containers/kept-n1/rootfs/contents", via: n1}
  - {shell: "find $INCUS_DIR/storage-pools/harness/containers-snapshots/kept-n3/first -mindepth 1 -delete", via: n1}
  # Only the base image has a program in it.
  - {shell: "find $INCUS_DIR/images -type f -size +100k -delete", via: n2}
skip: [settle, probes]
reproduced:
  - {checker: holdings, witness: contents-lost}
