title: A member panics at a change of a project whose deletion has failed
link: https://github.com/canonical/lxd/blob/lxd-6.9/lxd/api_project.go#L1365
summary: A project is deleted while n3 is down, which fails. After n3 is back, n1 is asked to change the project.
symptoms: The client gets EOF, and n1 logs a panic about the unknown key storage.project.p1.images_volume.
root-cause: >-
  A deletion first removes the project's keys from the schemas of the members. If it then fails, nothing puts them back.
fault-type: kill
workload: one deletion and one change of a project
versions:
  affected: LXD 6.9
  fixed: no fix is known
  seen-here: [LXD 6.9 from its checkout]

options: {system: lxd, rate: 1, nodes: 4, initial: 3}

steps:
  - load: off
  - {shell: lxc project create p1, via: n1}
  - {shell: lxc project set p1 user.a=b, via: n1}
  - fault: kill:n3
  - {shell: "! lxc project delete p1", via: n1}
  - heal: all
  - {check: write, via: n3}
  - {shell: lxc project set p1 user.a=c, via: n1, expect: any}
skip: [finish, recover, settle, probes, final-reads]

reproduced:
  - log: Attempt to access unknown key .*storage\.project\.p1\.
false-alarm:
  summary: None is known.
