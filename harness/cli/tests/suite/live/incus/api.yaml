title: Profiles are changed through each member, and one vanishes behind the workload's back
options: {system: incus, nodes: 3, workload: api, holdings: false, api-file: profiles.openapi.yaml}
steps:
  - send: objects
  - send: reads
  - send: changes
  - {shell: "incus profile delete $(incus profile list -f csv | grep -o '^hx[0-9]*')", via: n1}
reproduced: [{checker: api}]
