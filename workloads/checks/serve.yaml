title: Each running member takes a write and a read
steps:
  # The checkers judge the outcomes.
  - {send: add, via: each, expect: any, within: 40s}
  - {send: read, via: each, expect: any, within: 40s}
