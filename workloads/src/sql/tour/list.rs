//! The tours. Their answers are those of SQLite in WAL mode with foreign keys on, except in `forbidden`.

use super::{Expected, Tour, TourStep};

pub static TOURS: [Tour; 9] = [
    tour("constraints", CONSTRAINTS),
    tour("transactions", TRANSACTIONS),
    tour("schema", SCHEMA),
    tour("mistakes", MISTAKES),
    tour("isolation", ISOLATION),
    tour("large", LARGE),
    optional_tour("returning", RETURNING),
    optional_tour("shrinking", SHRINKING),
    optional_tour("forbidden", FORBIDDEN),
];

const IS_INTACT: TourStep = returns("PRAGMA integrity_check", "ok");

const CONSTRAINTS: &[TourStep] = &[
    runs(
        "CREATE TABLE parent (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE CHECK (name <> ''))",
    ),
    runs("CREATE TABLE child (parent REFERENCES parent ON DELETE CASCADE)"),
    runs("CREATE TABLE late (parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)"),
    changes("INSERT INTO parent VALUES (1, 'a'), (2, 'b')", 2),
    refuses("INSERT INTO parent VALUES (1, 'c')", "UNIQUE"),
    refuses("INSERT INTO parent VALUES (3, 'c'), (4, 'a')", "UNIQUE"),
    refuses("INSERT INTO parent VALUES (3, NULL)", "NOT NULL"),
    refuses("INSERT INTO parent VALUES (3, '')", "CHECK"),
    refuses("INSERT INTO child VALUES (3)", "FOREIGN KEY"),
    changes("INSERT INTO child VALUES (1), (2)", 2),
    changes("DELETE FROM parent WHERE id = 1", 1),
    returns("SELECT * FROM child", "2"),
    runs("BEGIN"),
    runs("INSERT INTO late VALUES (3)"),
    refuses("COMMIT", "FOREIGN KEY"),
    runs("INSERT INTO parent VALUES (3, 'c')"),
    runs("COMMIT"),
    on_second(returns("SELECT name FROM parent ORDER BY id", "b,c")),
];

const TRANSACTIONS: &[TourStep] = &[
    runs("CREATE TABLE t (id INTEGER PRIMARY KEY, value UNIQUE)"),
    inserts("INSERT INTO t (value) VALUES ('a')", 1),
    changes("UPDATE t SET value = 'b' WHERE id = 9", 0),
    runs("BEGIN"),
    runs("COMMIT"),
    runs("BEGIN EXCLUSIVE"),
    runs("COMMIT"),
    runs("BEGIN IMMEDIATE"),
    inserts("INSERT INTO t (value) VALUES ('gone')", 2),
    runs("ROLLBACK"),
    runs("BEGIN"),
    inserts("INSERT INTO t (value) VALUES ('b')", 2),
    runs("SAVEPOINT part"),
    changes("DELETE FROM t WHERE id > 0", 2),
    runs("ROLLBACK TO part"),
    refuses("INSERT INTO t (value) VALUES ('a')", "UNIQUE"),
    runs("COMMIT"),
    runs("SAVEPOINT whole"),
    inserts("INSERT INTO t (value) VALUES ('c')", 3),
    runs("RELEASE whole"),
    runs("BEGIN"),
    runs("INSERT INTO t (value) VALUES ('gone')"),
    refuses("INSERT OR ROLLBACK INTO t (value) VALUES ('a')", "UNIQUE"),
    refuses("COMMIT", "no transaction is active"),
    on_second(returns("SELECT value FROM t ORDER BY id", "a,b,c")),
];

const SCHEMA: &[TourStep] = &[
    runs("CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT)"),
    runs("CREATE TABLE log (name TEXT PRIMARY KEY) WITHOUT ROWID"),
    runs("CREATE INDEX by_name ON t (name) WHERE name IS NOT NULL"),
    runs("CREATE TRIGGER keep AFTER DELETE ON t BEGIN INSERT INTO log VALUES (old.name); END"),
    runs("CREATE VIEW names AS SELECT name FROM t ORDER BY name"),
    inserts("INSERT INTO t (name) VALUES ('b'), ('a'), ('c')", 3),
    changes("DELETE FROM t WHERE id = 3", 1),
    inserts("INSERT INTO t (name) VALUES ('d')", 4),
    on_second(returns("SELECT * FROM names", "a,b,d")),
    on_second(returns("SELECT * FROM log", "c")),
    runs("ALTER TABLE t ADD COLUMN size INTEGER DEFAULT 7"),
    runs("ALTER TABLE t RENAME TO renamed"),
    on_second(returns("SELECT * FROM renamed WHERE name = 'a'", "2,a,7")),
    runs("CREATE TEMP TABLE own AS SELECT name FROM renamed"),
    returns("SELECT count(*) FROM own", "3"),
    on_second(refuses("DELETE FROM own", "no such table")),
    runs("PRAGMA user_version = 5"),
    on_second(returns("PRAGMA user_version", "5")),
    runs("DROP VIEW names"),
    runs("DROP TABLE renamed"),
    on_second(refuses("DELETE FROM renamed", "no such table")),
    on_second(IS_INTACT),
];

/// The connection must stay usable after each mistake.
const MISTAKES: &[TourStep] = &[
    runs("CREATE TABLE t (id INTEGER PRIMARY KEY)"),
    refuses("INSERT INTO", "incomplete input"),
    refuses("SELEKT 1", "syntax error"),
    refuses("INSERT INTO absent VALUES (1)", "no such table"),
    refuses("UPDATE t SET absent = 1", "no such column"),
    refuses("CREATE TABLE t (id)", "already exists"),
    refuses("INSERT INTO t VALUES ('text')", "datatype mismatch"),
    refuses("INSERT INTO t VALUES (abs(1 << 63))", "integer overflow"),
    refuses("ROLLBACK", "no transaction is active"),
    refuses("RELEASE absent", "no such savepoint"),
    runs("BEGIN"),
    refuses("BEGIN", "within a transaction"),
    runs("COMMIT"),
    // A text runs up to its first mistake.
    refuses(
        "INSERT INTO t VALUES (1); SELEKT; INSERT INTO t VALUES (2)",
        "syntax error",
    ),
    returns("SELECT * FROM t WHERE id > 1", ""),
    on_second(returns("SELECT * FROM t", "1")),
];

const ISOLATION: &[TourStep] = &[
    runs("CREATE TABLE t (id INTEGER PRIMARY KEY, data BLOB)"),
    runs("BEGIN"),
    runs("INSERT INTO t VALUES (1, NULL)"),
    on_second(returns("SELECT id FROM t", "")),
    on_second(refuses("INSERT INTO t VALUES (2, NULL)", "is locked")),
    runs("COMMIT"),
    on_second(runs("BEGIN")),
    on_second(returns("SELECT id FROM t", "1")),
    // This is enough for a checkpoint, which must leave the reader its snapshot.
    runs("INSERT INTO t VALUES (2, zeroblob(5000000))"),
    runs("DELETE FROM t WHERE id = 1"),
    on_second(returns("SELECT id FROM t", "1")),
    on_second(refuses("INSERT INTO t VALUES (3, NULL)", "is locked")),
    on_second(runs("ROLLBACK")),
    on_second(runs("INSERT INTO t VALUES (3, NULL)")),
    returns("SELECT id FROM t", "2,3"),
    IS_INTACT,
];

/// These rows are more than SQLite's cache of 2 MB holds, so it writes pages before the commit.
const ADD_MANY_ROWS: TourStep = changes(
    "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 3000) \
     INSERT INTO t SELECT randomblob(1000) FROM numbers",
    3000,
);

/// The first value causes a checkpoint, so the transactions after it begin with an empty write-ahead log.
const LARGE: &[TourStep] = &[
    runs("CREATE TABLE t (data BLOB)"),
    runs("INSERT INTO t VALUES (zeroblob(5000000))"),
    runs("BEGIN"),
    ADD_MANY_ROWS,
    returns("SELECT sum(length(hex(data))) FROM t", "16000000"),
    runs("ROLLBACK"),
    runs("BEGIN"),
    ADD_MANY_ROWS,
    runs("SAVEPOINT part"),
    changes("UPDATE t SET data = zeroblob(999) WHERE rowid > 1", 3000),
    runs("ROLLBACK TO part"),
    runs("COMMIT"),
    on_second(returns("SELECT sum(length(hex(data))) FROM t", "16000000")),
    on_second(IS_INTACT),
];

const RETURNING: &[TourStep] = &[
    runs("CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT)"),
    returns("INSERT INTO t (name) VALUES ('a') RETURNING id", "1"),
    returns("UPDATE t SET name = 'b' RETURNING *", "1,b"),
    returns("DELETE FROM t WHERE id = 2 RETURNING id", ""),
    on_second(returns("SELECT * FROM t", "1,b")),
];

/// The file shrinks, and grows again. The schema gets a definition that is longer than a page.
const SHRINKING: &[TourStep] = &[
    runs("PRAGMA auto_vacuum = FULL"),
    runs("VACUUM"),
    returns("PRAGMA auto_vacuum", "1"),
    runs("CREATE TABLE wide (id INTEGER PRIMARY KEY AUTOINCREMENT /* {padding} */)"),
    runs("CREATE TABLE t (data BLOB)"),
    ADD_MANY_ROWS,
    ADD_MANY_ROWS,
    changes("DELETE FROM t WHERE rowid > 10", 5990),
    returns("SELECT page_count < 50 FROM pragma_page_count", "1"),
    runs("DROP TABLE wide"),
    ADD_MANY_ROWS,
    on_second(returns("SELECT count(*) FROM t", "3010")),
    on_second(IS_INTACT),
];

/// Statements that would take data past the replication.
const FORBIDDEN: &[TourStep] = &[
    runs("CREATE TABLE t (id)"),
    refuses("ATTACH 'harness-attached' AS other", ""),
    refuses("PRAGMA journal_mode = DELETE", ""),
    refuses("PRAGMA wal_checkpoint(TRUNCATE)", ""),
    changes("INSERT INTO t VALUES (1)", 1),
    on_second(returns("SELECT * FROM t", "1")),
];

const fn tour(name: &'static str, steps: &'static [TourStep]) -> Tour {
    Tour {
        name,
        is_optional: false,
        steps,
    }
}

const fn optional_tour(name: &'static str, steps: &'static [TourStep]) -> Tour {
    Tour {
        is_optional: true,
        ..tour(name, steps)
    }
}

const fn step(sql: &'static str, expected: Expected) -> TourStep {
    TourStep {
        connection: 0,
        sql,
        expected,
    }
}

const fn runs(sql: &'static str) -> TourStep {
    step(sql, Expected::Success)
}

const fn changes(sql: &'static str, count: u64) -> TourStep {
    step(sql, Expected::ChangedRows(count))
}

const fn inserts(sql: &'static str, id: u64) -> TourStep {
    step(sql, Expected::InsertedId(id))
}

const fn returns(sql: &'static str, values: &'static str) -> TourStep {
    step(sql, Expected::Values(values))
}

const fn refuses(sql: &'static str, part_of_message: &'static str) -> TourStep {
    step(sql, Expected::Refusal(part_of_message))
}

const fn on_second(step: TourStep) -> TourStep {
    TourStep {
        connection: 1,
        ..step
    }
}
