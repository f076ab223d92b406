title: A member stops when it is asked to
steps:
  - {pick: member, via: each, as: member}
  # A stop that hangs does not take effect, and the checker `requests` reports that.
  - {fault: "stop:$member", optional: true}
