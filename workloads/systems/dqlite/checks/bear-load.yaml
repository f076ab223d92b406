title: The cluster serves every form of SQL that the clients have
steps:
  # Within this time, the clients send each form at least once.
  - wait: 4s
