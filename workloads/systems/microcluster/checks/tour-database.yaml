title: The daemon runs statements, refuses mistakes, and dumps the database
needs: [microd]
steps:
  - ask: POST $sql
    body: {query: "DROP TABLE IF EXISTS tour; CREATE TABLE tour (id INTEGER PRIMARY KEY, name TEXT UNIQUE, data BLOB)"}
  - ask: POST $sql
    body: {query: "INSERT INTO tour VALUES (1, 'it''s', x'6162'), (2, NULL, NULL); select * from tour WHERE id = 1"}
    shows: {Results: [{rows_affected: 2}, {columns: [id, name, data], rows: [[1, "it's", ab]]}]}
  - {ask: POST $sql, body: {query: "INSERT INTO tour VALUES (3, 'c', NULL), (4, 'it''s', NULL)"}, assert: fail}
  - {ask: POST $sql, body: {query: SELEKT}, assert: fail}
  - {ask: POST $sql, body: {query: SELECT * FROM absent}, assert: fail}
  - {ask: POST $sql, body: {query: ""}, assert: fail}
  - {ask: POST $sql, body: {query: SELECT count(*) FROM tour}, via: each, shows: {Results: [{rows: [[2]]}]}}
  - {shell: "microd --state-dir=$state sql .dump | grep 'INTO tour'", shows: "'it''s'"}
  - {shell: "microd --state-dir=$state sql .schema | grep tour", shows: CREATE TABLE, lacks: INSERT}
  - {shell: "microd --state-dir=$state sql 'SELECT name FROM tour'", shows: "it's"}
  - {ask: POST $sql, body: {query: DROP TABLE tour}}
