title: Each faulty statement gets its own error, and leaves the connection usable
steps:
  - {ask: CREATE TABLE t (id INTEGER PRIMARY KEY)}
  - {ask: INSERT INTO, assert: fail, matches: incomplete input}
  - {ask: SELEKT 1, assert: fail, matches: syntax error}
  - {ask: INSERT INTO absent VALUES (1), assert: fail, matches: no such table}
  - {ask: UPDATE t SET absent = 1, assert: fail, matches: no such column}
  - {ask: CREATE TABLE t (id), assert: fail, matches: already exists}
  - {ask: "INSERT INTO t VALUES ('text')", assert: fail, matches: datatype mismatch}
  - {ask: INSERT INTO t VALUES (abs(1 << 63)), assert: fail, matches: integer overflow}
  - {ask: ROLLBACK, assert: fail, matches: no transaction is active}
  - {ask: RELEASE absent, assert: fail, matches: no such savepoint}
  - {ask: BEGIN}
  - {ask: BEGIN, assert: fail, matches: within a transaction}
  - {ask: COMMIT}
  # A text runs up to its first mistake.
  - {ask: INSERT INTO t VALUES (1); SELEKT; INSERT INTO t VALUES (2), assert: fail, matches: syntax error}
  - {ask: SELECT * FROM t WHERE id > 1, equals: []}
  - {ask: SELECT * FROM t, connection: 1, equals: [[1]]}
