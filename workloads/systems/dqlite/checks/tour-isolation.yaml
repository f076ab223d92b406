title: A second writer is refused, and a reader keeps its snapshot across a checkpoint
steps:
  - {ask: "CREATE TABLE t (id INTEGER PRIMARY KEY, data BLOB)"}
  - {ask: BEGIN}
  - {ask: "INSERT INTO t VALUES (1, NULL)"}
  - {ask: SELECT id FROM t, connection: 1, equals: []}
  - {ask: "INSERT INTO t VALUES (2, NULL)", connection: 1, assert: fail, matches: is locked}
  - {ask: COMMIT}
  - {ask: BEGIN, connection: 1}
  - {ask: SELECT id FROM t, connection: 1, equals: [[1]]}
  # This is enough for a checkpoint, which must leave the reader its snapshot.
  - {ask: "INSERT INTO t VALUES (2, zeroblob(5000000))"}
  - {ask: DELETE FROM t WHERE id = 1}
  - {ask: SELECT id FROM t, connection: 1, equals: [[1]]}
  - {ask: "INSERT INTO t VALUES (3, NULL)", connection: 1, assert: fail, matches: is locked}
  - {ask: ROLLBACK, connection: 1}
  - {ask: "INSERT INTO t VALUES (3, NULL)", connection: 1}
  - {ask: SELECT id FROM t, equals: [[2], [3]]}
  - {ask: PRAGMA integrity_check, equals: [[ok]]}
