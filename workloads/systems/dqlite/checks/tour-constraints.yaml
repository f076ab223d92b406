title: UNIQUE, NOT NULL, CHECK and foreign keys hold, also those that cascade or are deferred
steps:
  - {ask: "CREATE TABLE parent (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE CHECK (name <> ''))"}
  - {ask: CREATE TABLE child (parent REFERENCES parent ON DELETE CASCADE)}
  - {ask: CREATE TABLE late (parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)}
  - {ask: "INSERT INTO parent VALUES (1, 'a'), (2, 'b')", shows: {changed: 2}}
  - {ask: "INSERT INTO parent VALUES (1, 'c')", assert: fail, matches: UNIQUE}
  - {ask: "INSERT INTO parent VALUES (3, 'c'), (4, 'a')", assert: fail, matches: UNIQUE}
  - {ask: "INSERT INTO parent VALUES (3, NULL)", assert: fail, matches: NOT NULL}
  - {ask: "INSERT INTO parent VALUES (3, '')", assert: fail, matches: CHECK}
  - {ask: INSERT INTO child VALUES (3), assert: fail, matches: FOREIGN KEY}
  - {ask: "INSERT INTO child VALUES (1), (2)", shows: {changed: 2}}
  - {ask: DELETE FROM parent WHERE id = 1, shows: {changed: 1}}
  - {ask: SELECT * FROM child, equals: [[2]]}
  - {ask: BEGIN}
  - {ask: INSERT INTO late VALUES (3)}
  - {ask: COMMIT, assert: fail, matches: FOREIGN KEY}
  - {ask: "INSERT INTO parent VALUES (3, 'c')"}
  - {ask: COMMIT}
  - {ask: SELECT name FROM parent ORDER BY id, connection: 1, equals: [[b], [c]]}
