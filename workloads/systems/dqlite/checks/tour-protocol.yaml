title: Empty, misplaced and unknown requests get an error, and clients may hang up during a write
summary: The last two requests meet a commit and a held lock.
constants:
  # These rows are more than SQLite's cache of 2 MB holds, so it writes pages before the commit.
  add-many-rows: >-
    WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 3000)
    INSERT INTO t SELECT randomblob(1000) FROM numbers
steps:
  # Older releases accept this, and end the check here.
  - {ask: .prepare SELECT 1; SELECT 2, expect: fail, matches: tail}
  - {ask: CREATE TABLE t (data)}
  - {ask: .interrupt}
  - {ask: .open harness-second, assert: fail, matches: already open}
  # The release in trixie accepts this.
  - {ask: .dump harness-absent, expect: fail}
  - {ask: .exec}
  - {ask: .exec ; -- nothing}
  - {ask: .query -- nothing, assert: fail, matches: empty statement}
  - {ask: SELECT 1; SELECT 2, assert: fail, matches: tail}
  - {ask: SELECT * FROM absent, assert: fail, matches: no such table}
  - {ask: .exec SELECT 1, assert: fail, matches: rows yielded}
  - {ask: "SELECT ?", body: 2, assert: fail}
  - {ask: "INSERT INTO t VALUES (?300)", body: 300}
  - {ask: "SELECT data - ?300 FROM t", body: 300, equals: [[0]]}
  - {ask: .layout 200 DELETE FROM t, assert: fail, matches: schema version}
  - {ask: .type 200 DELETE FROM t, assert: fail, matches: request type}
  - {ask: SELECT * FROM t, equals: [[300]]}
  - {ask: .abandon $add-many-rows}
  - {ask: .abandon $add-many-rows, connection: 1}
