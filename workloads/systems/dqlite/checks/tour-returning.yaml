title: Writes with RETURNING work as queries
summary: Older releases refuse the first such write, and end the check there.
steps:
  - {ask: "CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT)"}
  - {ask: "INSERT INTO t (name) VALUES ('a') RETURNING id", equals: [[1]], expect: ok}
  - {ask: "UPDATE t SET name = 'b' RETURNING *", equals: [[1, b]]}
  - {ask: DELETE FROM t WHERE id = 2 RETURNING id, equals: []}
  - {ask: SELECT * FROM t, connection: 1, equals: [[1, b]]}
