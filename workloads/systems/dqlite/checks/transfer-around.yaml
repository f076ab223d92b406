title: The leadership is handed on many times in a row
steps:
  # A transfer takes milliseconds, so a single one often meets no request.
  - repeat: 12
    steps:
      - {transfer: follower, via: leader}
      - wait: settled
