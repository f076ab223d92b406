title: A message that makes no sense costs its own connection, and no other
summary: >-
  The numbers after .noise are types of requests. Those that change the members are left out. So is DESCRIBE: dqlite
  1.18.7 aborts if that has an unknown format.
steps:
  # Older releases accept this, and end the check here.
  - {ask: .prepare SELECT 1; SELECT 2, expect: fail, matches: tail}
  - {ask: CREATE TABLE t (id)}
  - {ask: .noise 7 BEGIN, assert: fail}
  - {ask: .noise 16 BEGIN, assert: fail}
  - {ask: .abandon .noise 3 BEGIN, connection: 1}
  - {ask: .abandon .noise 4 BEGIN, connection: 2}
  - {ask: .abandon .noise 5 BEGIN, connection: 3}
  - {ask: .abandon .noise 6 BEGIN, connection: 4}
  - {ask: .abandon .noise 8 BEGIN, connection: 5}
  - {ask: .abandon .noise 9 BEGIN, connection: 6}
  - {ask: .abandon .noise 15 BEGIN, connection: 7}
  - {ask: .abandon .length 0 BEGIN, connection: 8}
  - {ask: .abandon .length 1 BEGIN, connection: 9}
  # In bytes, this is one more than 32 bits can count.
  - {ask: .abandon .length 536870912 BEGIN, connection: 10}
  - {ask: INSERT INTO t VALUES (1), shows: {changed: 1}}
  - {ask: PRAGMA integrity_check, equals: [[ok]]}
