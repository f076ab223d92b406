title: VACUUM leaves the data as it is
steps:
  - load: "off"
  # Older releases refuse it. The checker `sql-errors` knows which.
  - {send: vacuum, via: leader, expect: any, within: 40s}
  - load: "on"
