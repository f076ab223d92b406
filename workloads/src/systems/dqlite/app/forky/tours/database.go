package tours

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

// numbers begins a statement that can read the table numbers(n), which counts up to the first parameter.
const numbers = "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < ?) "

// manyRows need several messages.
const manyRows = 5000

// A session is a pool, a connection or a transaction.
type session interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
}

func (v *visit) storeOf(addresses ...string) client.NodeStore {
	var nodes []client.NodeInfo
	for _, address := range addresses {
		nodes = append(nodes, client.NodeInfo{Address: address})
	}
	store := client.NewInmemNodeStore()
	succeeds(store.Set(v, nodes))
	return store
}

// pool opens a new database on the cluster that has these addresses.
func (v *visit) pool(addresses []string, options ...driver.Option) *sql.DB {
	own := must(driver.New(v.storeOf(addresses...), options...))
	pool := sql.OpenDB(must(own.OpenConnector("tour-" + rand.Text())))
	v.atEnd(func() { pool.Close() })
	return pool
}

// connection takes one connection out of the pool, so that database/sql hides no error by a second attempt.
func (v *visit) connection(pool *sql.DB) *sql.Conn {
	connection := must(pool.Conn(v))
	v.atEnd(func() { connection.Close() })
	return connection
}

// database connects to a new database on the cluster under test.
func (v *visit) database(schema string) *sql.Conn {
	connection := v.connection(v.pool(v.members()))
	v.exec(connection, schema)
	return connection
}

func (v *visit) exec(on session, statement string, arguments ...any) sql.Result {
	return must(on.ExecContext(v, statement, arguments...))
}

// query returns the values of all rows, one after the other.
func (v *visit) query(on session, statement string, arguments ...any) []any {
	return must(valuesOf(on.QueryContext(v, statement, arguments...)))
}

// count returns the number of rows in the table t.
func (v *visit) count(on session) int {
	return int(v.query(on, "SELECT count(*) FROM t")[0].(int64))
}

func valuesOf(rows *sql.Rows, err error) ([]any, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var values []any
	for rows.Next() {
		row := make([]any, len(must(rows.Columns())))
		targets := make([]any, len(row))
		for column := range row {
			targets[column] = &row[column]
		}
		succeeds(rows.Scan(targets...))
		values = append(values, row...)
	}
	return values, rows.Err()
}

func hasCode(err error, code int) {
	var coded driver.Error
	expect(errors.As(err, &coded) && coded.Code == code, "got %#v in place of an error with the code %d", err, code)
}
