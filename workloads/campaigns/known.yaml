# Failures that do not fail a campaign under --fail-on new. results/golden/campaign.md has a command for each.
# A link leads to an upstream description of the same state; its cause there may be another.
# A bare SIGSEGV and a node that does not recover are not listed: too many defects share those signatures.
known:
  - id: 5ae53999
    title: A joiner that dies in cluster.Join stays pending
    link: https://github.com/canonical/lxd/issues/6313
  # The same state, from a fault that was timed and not aimed at a function.
  - words: member left pending in database+truststore
    system: lxd
    title: An interrupted join leaves the member pending
    link: https://github.com/canonical/lxd/issues/6313
  - id: 2b5d4163
    title: A failed join leaves its server certificate trusted
    link: https://github.com/canonical/lxd/issues/18617
  - id: 874419b3
    title: Reads are not linearizable, by design
    link: https://canonical.com/dqlite/docs/explanation/consistency-model
