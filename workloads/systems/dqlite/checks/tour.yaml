title: The Go tests of go-dqlite's interface pass
summary: They are in workloads/src/systems/dqlite/app/forky/tours. Each test runs in a process of its own.
needs: [go-tests]
steps:
  # A library with a sanitizer needs the variables of the daemons.
  - shell: |
      set -a; [ ! -r /usr/lib/harness/daemon-variables ] || . /usr/lib/harness/daemon-variables
      dqlite-app-tours -test.run '^$test$' -members "$addresses"
    within: 3m
    assert: ok
variants:
  - {name: values, constants: {test: TestValues}, summary: The driver writes and reads each type of value}
  - {name: statements, constants: {test: TestStatements}, summary: "Results, errors and transactions work through the driver"}
  - {name: connections, constants: {test: TestConnections}, summary: "A client survives broken and slow connections, and bad peers"}
  - {name: members, constants: {test: TestMembers}, summary: "Members can be changed, but not wrongly, and the stores keep them"}
  - {name: roles, constants: {test: TestRoles}, summary: "Roles are given, handed over and replaced, by failure domain and weight"}
  - {name: transports, constants: {test: TestTransports}, summary: "Clusters form over TCP, TLS, IPv6 and abstract sockets"}
  - {name: options, constants: {test: TestOptions}, summary: "A node takes extreme options, and refuses wrong ones"}
  - {name: storage, constants: {test: TestStorage}, summary: "Snapshots, dumps, deletions and recoveries keep the right data"}
  - {name: contention, constants: {test: TestContention}, summary: Writers wait for each other within a busy timeout}
  - {name: wire, constants: {test: TestWire}, summary: "Requests may come in older forms, in pieces and to the wrong node"}
  - {name: leaks, constants: {test: TestLeaks}, summary: Repeated requests leave no memory allocated}
  - {name: native, constants: {test: TestNative}, summary: "The servers, roles and settings of dqlite's C interface work"}
