title: A join that is made to fail is reverted, so that the node can join later
summary: >-
  A join with an unreachable member is left out. It may wait for minutes without hanging, and a partition tries the same thing
  as a fault that the checkers know of.
in: [3/all-up]
steps:
  - {join: outsider, fail-by: $way, expect: error}
  # A joiner may answer before it has reset itself, and no condition shows when it is done.
  - wait: 1s
variants:
  - {name: by-port-taken, constants: {way: port-taken}}
  - {name: by-pre-init-hook, constants: {way: pre-init-hook}}
  - {name: by-pre-join-hook, constants: {way: pre-join-hook}}
  - {name: by-post-join-hook, constants: {way: post-join-hook}}
  - {name: by-name-clash, constants: {way: name-clash}}
  - {name: by-refused-address, constants: {way: refused-address}}
  - {name: by-unwritable-certificate, constants: {way: unwritable-certificate}}
  - {name: by-schema-error, constants: {way: schema-error}}
