title: A member panics at a change of a project that was made before it joined
link: https://github.com/canonical/lxd/blob/lxd-6.9/lxd/api_project.go#L809
summary: The only member makes a project. n2 joins, and is asked to change that project.
symptoms: The client gets EOF, and n2 logs a panic about the unknown key storage.project.p1.images_volume.
root-cause: >-
  A daemon adds a project's keys to its schema when it starts, and when it is notified of the project. A joiner does
  neither for the projects that exist already.
fault-type: none
workload: one join into one member
versions:
  affected: LXD 6.6 to 6.9
  fixed: no fix is known
  seen-here: [LXD 6.9 from its checkout]

options: {system: lxd, rate: 1, nodes: 3, initial: 1}

steps:
  - load: off
  - {shell: lxc project create p1, via: n1}
  - {join: n2, within: 2m}
  - {shell: lxc project set p1 user.a=b, via: n1}
  - {shell: lxc project set p1 user.a=c, via: n2, expect: any}
skip: [finish, recover, settle, probes, final-reads]

reproduced:
  - log: Attempt to access unknown key .*storage\.project\.p1\.
false-alarm:
  summary: None is known.
