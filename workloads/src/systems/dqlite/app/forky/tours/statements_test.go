package tours

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

// SQLite's extended codes.
const (
	codeError      = 1
	codeNotNull    = 1299
	codePrimaryKey = 1555
	codeUnique     = 2067
)

func TestStatements(t *testing.T) {
	run(t, "a result has the last id and the number of changed rows", resultsAreCounted)
	run(t, "an error has SQLite's extended code, and leaves the connection usable", errorsHaveCodes)
	run(t, "a long result arrives whole", longResultsArrive)
	run(t, "a result can be closed at any row", resultsCanBeClosed)
	run(t, "a query that fails after some rows reports that", lateErrorsArrive)
	run(t, "a write that is sent as a query is committed", queriesCanWrite)
	run(t, "a text can have many statements, each with its own parameters", scriptsRun)
	run(t, "transactions commit and roll back", transactionsEnd)
	run(t, "tracing logs each statement", statementsAreTraced)
}

func resultsAreCounted(v *visit) {
	const largeID = 1 << 40
	db := v.database("CREATE TABLE t (id INTEGER PRIMARY KEY)")
	result := v.exec(db, "INSERT INTO t VALUES (1), (?); -- a comment", largeID)
	equals(must(result.LastInsertId()), largeID)
	equals(must(result.RowsAffected()), 2)
	result = must(must(db.PrepareContext(v, "INSERT INTO t VALUES (?); ")).ExecContext(v, -5))
	equals(must(result.LastInsertId()), -5)
	equals(must(result.RowsAffected()), 1)
}

func errorsHaveCodes(v *visit) {
	const insertion = "INSERT INTO t VALUES (?, ?)"
	db := v.database("CREATE TABLE t (id INTEGER PRIMARY KEY, name NOT NULL UNIQUE); INSERT INTO t VALUES (1, 'a')")
	prepared := must(db.PrepareContext(v, insertion))
	for code, row := range map[int][]any{codePrimaryKey: {1, "b"}, codeUnique: {2, "a"}, codeNotNull: {2, nil}} {
		hasCode(errorOf(db.ExecContext(v, insertion, row...)), code)
		hasCode(errorOf(prepared.ExecContext(v, row...)), code)
	}
	hasCode(errorOf(db.PrepareContext(v, "SELEKT")), codeError)
	hasCode(errorOf(db.QueryContext(v, "SELECT * FROM "+strings.Repeat("absent", 1000))), codeError)
	refuses(errorOf(prepared.ExecContext(v, 2)), "a missing parameter")
	must(prepared.ExecContext(v, 2, "b"))
	succeeds(prepared.Close())
	equals(v.count(db), 2)
}

func longResultsArrive(v *visit) {
	const selection = numbers + "SELECT ? || n FROM numbers"
	db := v.connection(v.pool(v.members()))
	prepared := must(db.PrepareContext(v, selection))
	// The first message ends after about 250 rows.
	for _, count := range []int{manyRows, 253, 254, 255, 256} {
		var wanted []any
		for number := range count {
			wanted = append(wanted, fmt.Sprint("row", number+1))
		}
		equals(v.query(db, selection, count, "row"), wanted)
		equals(must(valuesOf(prepared.QueryContext(v, count, "row"))), wanted)
	}
}

func resultsCanBeClosed(v *visit) {
	const selection = "SELECT n FROM t LIMIT ?"
	db := v.database("CREATE TABLE t (n)")
	v.exec(db, numbers+"INSERT INTO t SELECT n FROM numbers", manyRows)
	prepared := must(db.PrepareContext(v, selection))
	for _, size := range []struct{ all, read int }{{0, 0}, {2, 1}, {2, 2}, {manyRows, 0}, {manyRows, 1}, {manyRows, 1000}} {
		for _, isPrepared := range []bool{false, true} {
			query := func() (*sql.Rows, error) { return db.QueryContext(v, selection, size.all) }
			if isPrepared {
				query = func() (*sql.Rows, error) { return prepared.QueryContext(v, size.all) }
			}
			rows := must(query())
			for range size.read {
				expect(rows.Next(), "a row is missing: %v", rows.Err())
			}
			succeeds(rows.Close())
			equals(v.count(db), manyRows)
		}
	}
	// A statement that still runs would lock the table.
	v.exec(db, "DROP TABLE t")
}

func lateErrorsArrive(v *visit) {
	const overflows = numbers + "SELECT abs(iif(n = ?1, 1 << 63, n)) FROM numbers"
	db := v.database("CREATE TABLE t (n)")
	for _, row := range []int{1, 2, manyRows} {
		refuses(errorOf(valuesOf(db.QueryContext(v, overflows, row))), "an overflow")
		equals(v.count(db), 0)
	}
}

func queriesCanWrite(v *visit) {
	pool := v.pool(v.members())
	writer, reader := v.connection(pool), v.connection(pool)
	v.query(writer, "CREATE TABLE t (n)")
	must(valuesOf(must(writer.PrepareContext(v, "INSERT INTO t VALUES (?)")).QueryContext(v, 0)))
	equals(len(v.query(writer, numbers+"INSERT INTO t SELECT n FROM numbers RETURNING n", manyRows)), manyRows)
	equals(v.count(reader), manyRows+1)
}

func scriptsRun(v *visit) {
	db := v.database("CREATE TABLE t (n)")
	v.exec(db, "INSERT INTO t VALUES (?); ; INSERT INTO t VALUES ('b'); INSERT INTO t VALUES (?)", "a", "c")
	equals(v.query(db, "SELECT n FROM t ORDER BY rowid; -- a comment"), []any{"a", "b", "c"})
	v.exec(db, "BEGIN; DELETE FROM t;"+strings.Repeat("INSERT INTO t VALUES (1);", manyRows)+"COMMIT")
	equals(v.count(db), manyRows)
}

func transactionsEnd(v *visit) {
	pool := v.pool(v.members())
	v.exec(pool, "CREATE TABLE t (n)")
	undone := must(pool.BeginTx(v, nil))
	v.exec(undone, "INSERT INTO t VALUES (1)")
	hasCode(errorOf(pool.ExecContext(v, "INSERT INTO t VALUES (2)")), driver.ErrBusy)
	succeeds(undone.Rollback())

	kept, stale := must(pool.BeginTx(v, nil)), must(pool.BeginTx(v, nil))
	v.exec(kept, "INSERT INTO t VALUES (3)")
	equals(v.count(stale), 0)
	succeeds(kept.Commit())
	hasCode(errorOf(stale.ExecContext(v, "INSERT INTO t VALUES (4)")), driver.ErrBusySnapshot)
	succeeds(stale.Rollback())
	equals(v.query(pool, "SELECT n FROM t"), []any{int64(3)})
}

func statementsAreTraced(v *visit) {
	var traced strings.Builder
	log := func(level client.LogLevel, format string, arguments ...any) {
		if level == client.LogError {
			fmt.Fprintf(&traced, format, arguments...)
		}
	}
	db := v.connection(v.pool(v.members(), driver.WithLogFunc(log), driver.WithTracing(client.LogError)))
	v.exec(db, "CREATE TABLE t (n)")
	v.query(db, "SELECT 1")
	must(valuesOf(must(db.PrepareContext(v, "SELECT 2")).QueryContext(v)))
	for _, statement := range []string{"CREATE TABLE", "SELECT 1", "SELECT 2"} {
		expect(strings.Contains(traced.String(), statement), "%q is not in the log", statement)
	}
}
