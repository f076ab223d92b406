package tours

import (
	"bytes"
	"database/sql"
	"math"
	"strings"
	"testing"
	"time"
)

func TestValues(t *testing.T) {
	run(t, "every value comes back as it was written", valuesComeBack)
	run(t, "a time keeps its instant and its zone", timesComeBack)
	run(t, "the usual forms of a time are read", timesAreParsed)
	run(t, "NULL stays NULL", nullsComeBack)
	run(t, "columns have their names and types", columnsAreDescribed)
	run(t, "any number of parameters is bound", parametersAreBound)
}

func valuesComeBack(v *visit) {
	values := []any{
		int64(0), int64(-1), int64(math.MinInt64), int64(math.MaxInt64),
		0.5, -math.MaxFloat64, math.SmallestNonzeroFloat64, math.Inf(1), "ü'\n;?",
	}
	// The lengths lie around a word, and around the first sizes of the buffers.
	for _, length := range []int{1, 7, 8, 9, 16, 4000, 4088, 4096, 8192, 70_000} {
		values = append(values, strings.Repeat("x", length))
		// A word of 0xee or 0xff also ends the rows of a message.
		for _, filling := range []byte{0, 0xee, 0xff} {
			values = append(values, bytes.Repeat([]byte{filling}, length))
		}
	}
	values = append(values, "", []byte{}, nil)
	db := v.database("CREATE TABLE t (value); CREATE TABLE flags (flag BOOLEAN)")
	v.exec(db, "INSERT INTO t VALUES (?)"+strings.Repeat(", (?)", len(values)-1), values...)
	stored := v.query(db, "SELECT value FROM t ORDER BY rowid")
	equals(len(stored), len(values))
	for position, value := range values {
		equals(stored[position], value)
		equals(v.query(db, "SELECT ?, 'next'", value), []any{value, "next"})
	}
	v.exec(db, "INSERT INTO flags VALUES (?), (?), (2)", true, false)
	equals(v.query(db, "SELECT flag FROM flags ORDER BY rowid"), []any{true, false, true})
}

func timesComeBack(v *visit) {
	db := v.database("CREATE TABLE t (a DATETIME, b date, c Timestamp)")
	instant := time.Date(2040, 2, 29, 23, 59, 58, 123456789, time.UTC)
	for _, written := range []time.Time{instant, instant.In(time.FixedZone("", -5400)), {}} {
		v.exec(db, "REPLACE INTO t (rowid, a, b, c) VALUES (1, ?1, ?1, ?1)", written)
		for _, read := range v.query(db, "SELECT * FROM t") {
			equals(read.(time.Time).Format(time.RFC3339Nano), written.Format(time.RFC3339Nano))
		}
	}
}

func timesAreParsed(v *visit) {
	db := v.database("CREATE TABLE t (at DATETIME)")
	midnight := time.Date(2040, 2, 29, 0, 0, 0, 0, time.UTC)
	for _, form := range []any{
		"2040-02-29", "2040-02-29 00:00", "2040-02-29T00:00", "2040-02-29 00:00:00", "2040-02-29T00:00:00Z",
		"2040-02-29T01:00:00.000+01:00", midnight.Unix(),
	} {
		v.exec(db, "REPLACE INTO t (rowid, at) VALUES (1, ?)", form)
		read := v.query(db, "SELECT at FROM t")[0].(time.Time)
		expect(read.Equal(midnight), "%v was read as %v", form, read)
	}
}

// BOOLEAN is left out: dqlite sends its NULL as false.
func nullsComeBack(v *visit) {
	db := v.database("CREATE TABLE t (a INTEGER, b REAL, c TEXT, d BLOB, e DATETIME)")
	v.exec(db, "INSERT INTO t VALUES (?, ?, ?, ?, ?)", sql.NullInt64{}, sql.NullFloat64{}, sql.NullString{}, nil, sql.NullTime{})
	equals(v.query(db, "SELECT * FROM t"), make([]any, 5))
}

func columnsAreDescribed(v *visit) {
	db := v.database("CREATE TABLE t (a INTEGER, b REAL, c TEXT, d BLOB, e DATETIME, f BOOLEAN, g)")
	rows := must(db.QueryContext(v, "SELECT * FROM t"))
	equals(len(must(rows.ColumnTypes())), 7)
	equals(len(must(valuesOf(rows, nil))), 0)

	v.exec(db, "INSERT INTO t VALUES (1, 0.5, 'c', x'00', '2040-02-29', 1, NULL)")
	rows = must(db.QueryContext(v, "SELECT * FROM t"))
	var described []string
	for _, column := range must(rows.ColumnTypes()) {
		described = append(described, column.Name()+" "+column.DatabaseTypeName())
	}
	equals(strings.Join(described, ", "), "a INTEGER, b FLOAT, c TEXT, d BLOB, e TIME, f BOOL, g NULL")
	equals(must(valuesOf(rows, nil))[2], "c")

	rows = must(db.QueryContext(v, "SELECT a FROM t"))
	expect(rows.Next(), "the row is missing")
	equals(len(must(rows.ColumnTypes())), 1)
	succeeds(rows.Close())
}

// The counts lie around the words of the types, and around the largest count that fits into a byte.
func parametersAreBound(v *visit) {
	db := v.database("CREATE TABLE t (value)")
	for _, count := range []int{1, 7, 8, 15, 16, 17, 255, 256, 260} {
		var values []any
		for number := range count {
			values = append(values, int64(number))
		}
		selection := "SELECT ?" + strings.Repeat(", ?", count-1)
		equals(v.query(db, selection, values...), values)
		equals(must(valuesOf(must(db.PrepareContext(v, selection)).QueryContext(v, values...))), values)

		insertion := "INSERT INTO t VALUES (?)" + strings.Repeat(", (?)", count-1)
		v.exec(db, "BEGIN")
		v.exec(db, insertion, values...)
		must(must(db.PrepareContext(v, insertion)).ExecContext(v, values...))
		equals(v.query(db, "SELECT value FROM t ORDER BY rowid"), append(values, values...))
		v.exec(db, "ROLLBACK")
	}
}
