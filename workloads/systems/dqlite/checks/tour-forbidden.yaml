title: Statements that would take data past the replication are refused
steps:
  # Older releases accept this, and end the check here.
  - {ask: .prepare SELECT 1; SELECT 2, expect: fail, matches: tail}
  - {ask: CREATE TABLE t (id)}
  - {ask: "ATTACH 'harness-attached' AS other", assert: fail}
  - {ask: PRAGMA journal_mode = DELETE, assert: fail}
  - {ask: PRAGMA wal_checkpoint(TRUNCATE), assert: fail}
  - {ask: PRAGMA wal_autocheckpoint = 1, assert: fail}
  - {ask: PRAGMA page_size = 512, assert: fail}
  # The release in trixie accepts this.
  - {ask: PRAGMA synchronous = FULL, expect: fail}
  - {ask: PRAGMA locking_mode = EXCLUSIVE, assert: fail}
  - {ask: "VACUUM INTO 'harness-copy'", assert: fail}
  - {ask: PRAGMA journal_mode, equals: [[wal]]}
  - {ask: PRAGMA page_size, equals: [[4096]]}
  - {ask: INSERT INTO t VALUES (1), shows: {changed: 1}}
  - {ask: SELECT * FROM t, connection: 1, equals: [[1]]}
