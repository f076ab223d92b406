title: With auto_vacuum, the file shrinks and grows again
summary: >-
  Older releases fail one of the first three steps, and end the check there. The schema gets a definition that is longer
  than a page.
constants:
  # These rows are more than SQLite's cache of 2 MB holds, so it writes pages before the commit.
  add-many-rows: >-
    WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 3000)
    INSERT INTO t SELECT randomblob(1000) FROM numbers
steps:
  - {ask: PRAGMA auto_vacuum = FULL, expect: ok}
  - {ask: VACUUM, expect: ok}
  - {ask: PRAGMA auto_vacuum, equals: [[1]], expect: ok}
  - {ask: .padded CREATE TABLE wide (id INTEGER PRIMARY KEY AUTOINCREMENT /* PADDING */)}
  - {ask: CREATE TABLE t (data BLOB)}
  - {ask: $add-many-rows, shows: {changed: 3000}}
  - {ask: $add-many-rows, shows: {changed: 3000}}
  - {ask: DELETE FROM t WHERE rowid > 10, shows: {changed: 5990}}
  - {ask: SELECT page_count < 50 FROM pragma_page_count, equals: [[1]]}
  - {ask: DROP TABLE wide}
  - {ask: $add-many-rows, shows: {changed: 3000}}
  - {ask: SELECT count(*) FROM t, connection: 1, equals: [[3010]]}
  - {ask: PRAGMA integrity_check, connection: 1, equals: [[ok]]}
