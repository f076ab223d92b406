title: A prepared statement works after an error and after a change of the schema, and not after its end
summary: The last statement outlives its connection.
constants:
  # These rows are more than SQLite's cache of 2 MB holds, so it writes pages before the commit.
  add-many-rows: >-
    WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 3000)
    INSERT INTO t SELECT randomblob(1000) FROM numbers
steps:
  # Older releases accept this, and end the check here.
  - {ask: .prepare SELECT 1; SELECT 2, expect: fail, matches: tail}
  - {ask: "CREATE TABLE t (id INTEGER PRIMARY KEY, value)"}
  - {ask: ".prepare INSERT INTO t (value) VALUES (?) -- statement 0"}
  - {ask: ".prepare SELECT * FROM t WHERE id > ? -- statement 1"}
  - {ask: ".prepare INSERT INTO t (id) VALUES (?) -- statement 2"}
  - {ask: ".prepare SELECT ?300 -- statement 3"}
  - {ask: .exec-prepared 0, body: 1, shows: {last_id: 1}}
  - {ask: .exec-prepared 0, body: 1, shows: {last_id: 2}}
  - {ask: .query-prepared 1, body: 1, equals: [[2, 1]]}
  - {ask: .exec-prepared 2, body: 1, assert: fail, matches: UNIQUE}
  - {ask: DELETE FROM t WHERE id = 1, connection: 1}
  - {ask: .exec-prepared 2, body: 1, shows: {last_id: 1}}
  - {ask: .exec-prepared 1, body: 1, assert: fail, matches: rows yielded}
  - {ask: .query-prepared 1, body: 2, assert: fail}
  - {ask: ALTER TABLE t ADD COLUMN size DEFAULT 7, connection: 1}
  - {ask: .exec-prepared 0, body: 1, shows: {last_id: 3}}
  - {ask: SELECT * FROM t WHERE id = 3, connection: 1, equals: [[3, 1, 7]]}
  - {ask: .query-prepared 3, body: 300, equals: [[300]]}
  - {ask: DROP TABLE t, connection: 1}
  - {ask: .exec-prepared 0, body: 1, assert: fail, matches: no such table}
  # dqlite 1.18.7 crashes on the id of a finalized statement, unless that was the last one.
  - {ask: .finalize 3}
  - {ask: .finalize 3, assert: fail, matches: no statement}
  - {ask: .query-prepared 3, assert: fail, matches: no statement}
  - {ask: .exec-prepared 9, assert: fail, matches: no statement}
  - {ask: .prepare SELEKT 1, assert: fail, matches: syntax error}
  - {ask: .prepare -- nothing, assert: fail, matches: empty statement}
  - {ask: PRAGMA integrity_check, connection: 1, equals: [[ok]]}
  - {ask: CREATE TABLE t (data), connection: 1}
  - {ask: .prepare $add-many-rows, connection: 1}
  - {ask: .abandon .exec-prepared 0, connection: 1}
