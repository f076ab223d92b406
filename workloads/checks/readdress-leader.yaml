title: The leader moves to a new address
summary: The leader's files are those that the product's command edits. Alone, it has no other member to make up for them.
in: [3/all-up, 1/all-up]
steps:
  - readdress: leader
# That phase would repeat a failed attempt for minutes, and nothing else is left to finish.
skip: [finish]
