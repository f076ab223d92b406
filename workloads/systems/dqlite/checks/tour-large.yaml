title: A transaction that is larger than SQLite's cache reads its own pages, and can be rolled back
summary: The first value causes a checkpoint, so the transactions after it begin with an empty write-ahead log.
constants:
  # These rows are more than SQLite's cache of 2 MB holds, so it writes pages before the commit.
  add-many-rows: >-
    WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 3000)
    INSERT INTO t SELECT randomblob(1000) FROM numbers
steps:
  - {ask: CREATE TABLE t (data BLOB)}
  - {ask: INSERT INTO t VALUES (zeroblob(5000000))}
  - {ask: BEGIN}
  - {ask: $add-many-rows, shows: {changed: 3000}}
  - {ask: SELECT sum(length(hex(data))) FROM t, equals: [[16000000]]}
  - {ask: ROLLBACK}
  - {ask: BEGIN}
  - {ask: $add-many-rows, shows: {changed: 3000}}
  - {ask: SAVEPOINT part}
  - {ask: UPDATE t SET data = zeroblob(999) WHERE rowid > 1, shows: {changed: 3000}}
  - {ask: ROLLBACK TO part}
  - {ask: COMMIT}
  - {ask: SELECT sum(length(hex(data))) FROM t, connection: 1, equals: [[16000000]]}
  - {ask: PRAGMA integrity_check, connection: 1, equals: [[ok]]}
