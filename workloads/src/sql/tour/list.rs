//! The tours. Their answers are those of SQLite in WAL mode with foreign keys on, except in the last four, which
//! are about dqlite itself.

use dqlite_wire::wire::request::code;

use super::{
    Expected,
    Form::{
        self, Abandon, AbandonLength, AbandonNoise, AbandonPrepared, Dump, ExecPrepared, ExecText,
        Finalize, Interrupt, Noise, Open, Prepare, QueryPrepared, QueryText, UnknownLayout,
        UnknownType,
    },
    Tour, TourStep,
};

pub static TOURS: [Tour; 12] = [
    tour("constraints", CONSTRAINTS),
    tour("transactions", TRANSACTIONS),
    tour("schema", SCHEMA),
    tour("mistakes", MISTAKES),
    tour("isolation", ISOLATION),
    tour("large", LARGE),
    optional_tour("returning", RETURNING),
    optional_tour("shrinking", SHRINKING),
    optional_tour("forbidden", FORBIDDEN),
    optional_tour("prepared", PREPARED),
    optional_tour("protocol", PROTOCOL),
    optional_tour("garbled", GARBLED),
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
    refuses("PRAGMA wal_autocheckpoint = 1", ""),
    refuses("PRAGMA page_size = 512", ""),
    refuses("PRAGMA synchronous = FULL", ""),
    refuses("PRAGMA locking_mode = EXCLUSIVE", ""),
    refuses("VACUUM INTO 'harness-copy'", ""),
    returns("PRAGMA journal_mode", "wal"),
    returns("PRAGMA page_size", "4096"),
    changes("INSERT INTO t VALUES (1)", 1),
    on_second(returns("SELECT * FROM t", "1")),
];

/// Releases that accept this end a tour here, before the requests that would crash them.
const IS_RECENT: TourStep = sent(Prepare, refuses("SELECT 1; SELECT 2", "tail"));

/// More than one byte can count.
const MANY_PARAMETERS: u16 = 300;

/// A statement must stay usable after an error and after a change of the schema, and not after its end. The last one
/// outlives its connection.
const PREPARED: &[TourStep] = &[
    IS_RECENT,
    runs("CREATE TABLE t (id INTEGER PRIMARY KEY, value)"),
    sent(
        Prepare,
        runs("INSERT INTO t (value) VALUES (?) -- statement 0"),
    ),
    sent(Prepare, runs("SELECT * FROM t WHERE id > ? -- statement 1")),
    sent(
        Prepare,
        runs("INSERT INTO t (id) VALUES (?) -- statement 2"),
    ),
    sent(Prepare, runs("SELECT ?300 -- statement 3")),
    bound(1, sent(ExecPrepared(0), inserts("", 1))),
    bound(1, sent(ExecPrepared(0), inserts("", 2))),
    bound(1, sent(QueryPrepared(1), returns("", "2,1"))),
    bound(1, sent(ExecPrepared(2), refuses("", "UNIQUE"))),
    on_second(runs("DELETE FROM t WHERE id = 1")),
    bound(1, sent(ExecPrepared(2), inserts("", 1))),
    bound(1, sent(ExecPrepared(1), refuses("", "rows yielded"))),
    bound(2, sent(QueryPrepared(1), refuses("", ""))),
    on_second(runs("ALTER TABLE t ADD COLUMN size DEFAULT 7")),
    bound(1, sent(ExecPrepared(0), inserts("", 3))),
    on_second(returns("SELECT * FROM t WHERE id = 3", "3,1,7")),
    bound(MANY_PARAMETERS, sent(QueryPrepared(3), returns("", "300"))),
    on_second(runs("DROP TABLE t")),
    bound(1, sent(ExecPrepared(0), refuses("", "no such table"))),
    // dqlite 1.18.7 crashes on the id of a finalized statement, unless that was the last one.
    sent(Finalize(3), runs("")),
    sent(Finalize(3), refuses("", "no statement")),
    sent(QueryPrepared(3), refuses("", "no statement")),
    sent(ExecPrepared(9), refuses("", "no statement")),
    sent(Prepare, refuses("SELEKT 1", "syntax error")),
    sent(Prepare, refuses("-- nothing", "empty statement")),
    on_second(IS_INTACT),
    on_second(runs("CREATE TABLE t (data)")),
    on_second(sent(Prepare, ADD_MANY_ROWS_UNSEEN)),
    on_second(sent(AbandonPrepared(0), runs(""))),
];

/// Requests that are out of place, or that no client should send. The last two meet a commit and a held lock.
const PROTOCOL: &[TourStep] = &[
    IS_RECENT,
    runs("CREATE TABLE t (data)"),
    sent(Interrupt, runs("")),
    sent(Open, refuses("harness-second", "already open")),
    sent(Dump, refuses("harness-absent", "")),
    runs(""),
    runs("; -- nothing"),
    sent(QueryText, refuses("-- nothing", "empty statement")),
    sent(QueryText, refuses("SELECT 1; SELECT 2", "tail")),
    sent(QueryText, refuses("SELECT * FROM absent", "no such table")),
    refuses("SELECT 1", "rows yielded"),
    bound(2, sent(QueryText, refuses("SELECT ?", ""))),
    bound(MANY_PARAMETERS, runs("INSERT INTO t VALUES (?300)")),
    bound(MANY_PARAMETERS, returns("SELECT data - ?300 FROM t", "0")),
    sent(UnknownLayout, refuses("DELETE FROM t", "schema version")),
    sent(UnknownType, refuses("DELETE FROM t", "request type")),
    returns("SELECT * FROM t", "300"),
    sent(Abandon, ADD_MANY_ROWS_UNSEEN),
    on_second(sent(Abandon, ADD_MANY_ROWS_UNSEEN)),
];
const ADD_MANY_ROWS_UNSEEN: TourStep = runs(ADD_MANY_ROWS.sql);

/// With this text, the body of a message has two words.
const SHORT: &str = "BEGIN";

/// Messages that make no sense. Each may cost its own connection, but no other.
///
/// The types that change the members are left out. So is `DESCRIBE`: dqlite 1.18.7 aborts if that has an unknown format.
const GARBLED: &[TourStep] = &[
    IS_RECENT,
    runs("CREATE TABLE t (id)"),
    sent(Noise(code::FINALIZE), refuses(SHORT, "")),
    sent(Noise(code::CLUSTER), refuses(SHORT, "")),
    on(1, sent(AbandonNoise(code::OPEN), runs(SHORT))),
    on(2, sent(AbandonNoise(code::PREPARE), runs(SHORT))),
    on(3, sent(AbandonNoise(code::EXEC), runs(SHORT))),
    on(4, sent(AbandonNoise(code::QUERY), runs(SHORT))),
    on(5, sent(AbandonNoise(code::EXEC_SQL), runs(SHORT))),
    on(6, sent(AbandonNoise(code::QUERY_SQL), runs(SHORT))),
    on(7, sent(AbandonNoise(code::DUMP), runs(SHORT))),
    on(8, sent(AbandonLength(0), runs(SHORT))),
    on(9, sent(AbandonLength(1), runs(SHORT))),
    // In bytes, this is one more than 32 bits can count.
    on(10, sent(AbandonLength(1 << 29), runs(SHORT))),
    changes("INSERT INTO t VALUES (1)", 1),
    IS_INTACT,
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
        form: ExecText,
        sql,
        parameters: 0,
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
    sent(QueryText, step(sql, Expected::Values(values)))
}

const fn refuses(sql: &'static str, part_of_message: &'static str) -> TourStep {
    step(sql, Expected::Refusal(part_of_message))
}

const fn sent(form: Form, step: TourStep) -> TourStep {
    TourStep { form, ..step }
}

const fn bound(parameters: u16, step: TourStep) -> TourStep {
    TourStep { parameters, ..step }
}

const fn on(connection: usize, step: TourStep) -> TourStep {
    TourStep { connection, ..step }
}

const fn on_second(step: TourStep) -> TourStep {
    on(1, step)
}
