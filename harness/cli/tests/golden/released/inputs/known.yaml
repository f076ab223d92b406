# Every field of known signatures.
known:
  - { id: 95d4145a, title: A lost write, link: "https://example.org/issues/1" }
  - { words: bank, system: sim }
  - { words: member left pending, system: lxd }
