package tours

import (
	"database/sql"
	"testing"
	"time"

	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/driver"
)

const addRow = "INSERT INTO t VALUES (1)"

func TestContention(t *testing.T) {
	run(t, "writers wait for each other", withBusyTimeout(checkLimit, writersTakeTurns))
	run(t, "a writer waits no longer than the busy timeout", withBusyTimeout(shortTimeout, waitsAreLimited))
	run(t, "a client that hangs up leaves its lock to the next writer", withBusyTimeout(checkLimit, locksAreReleased))
	run(t, "waiting writers get an error when the leader goes", withBusyTimeout(checkLimit, waitsEndWithTheLead))
	run(t, "a leader stops while a write waits for a quorum", stopsEndWrites)
}

func withBusyTimeout(timeout time.Duration, run func(*visit, app.Option)) func(*visit) {
	return func(v *visit) {
		if option := newerOption("BusyTimeout", timeout); option != nil {
			run(v, option)
		} else {
			v.skip("this go-dqlite has no busy timeout")
		}
	}
}

// lock returns a connection that has an uncommitted row.
func (v *visit) lock(pool *sql.DB) *sql.Conn {
	holder := v.connection(pool)
	v.exec(holder, "BEGIN; "+addRow)
	return holder
}

// startWrite returns when the write has probably reached the leader. The channel gets its outcome.
func (v *visit) startWrite(pool *sql.DB) <-chan error {
	writer := v.connection(pool)
	ended := background(func() { v.exec(writer, addRow) })
	time.Sleep(shortTimeout)
	return ended
}

func writersTakeTurns(v *visit, timeout app.Option) {
	const writers, rounds = 6, 5
	pool := v.open(v.embed(3, timeout)[0])
	together(writers, func(int) {
		for range rounds {
			v.exec(pool, addRow)
			v.exec(pool, "BEGIN IMMEDIATE; "+addRow+"; COMMIT")
			v.exec(pool, "BEGIN IMMEDIATE; "+addRow+"; ROLLBACK")
			v.query(pool, addRow+" RETURNING value")
			v.count(pool)
		}
	})
	equals(v.count(pool), 3*writers*rounds)
}

func waitsAreLimited(v *visit, timeout app.Option) {
	pool := v.open(v.embed(1, timeout)[0])
	holder, writer := v.lock(pool), v.connection(pool)
	endsPromptly("the wait", func() { hasCode(errorOf(writer.ExecContext(v, addRow)), driver.ErrBusy) })
	equals(v.count(writer), 0)
	v.exec(holder, "COMMIT")
	v.exec(writer, addRow)
	equals(v.count(holder), 2)
}

func locksAreReleased(v *visit, timeout app.Option) {
	node := v.embed(1, timeout)[0]
	leaving, staying := v.open(node), v.open(node)
	holder := v.lock(leaving)
	write := v.startWrite(staying)
	succeeds(holder.Close())
	succeeds(leaving.Close())
	succeeds(<-write)
	equals(v.count(staying), 1)
}

func waitsEndWithTheLead(v *visit, timeout app.Option) {
	cluster := v.embed(3, timeout)
	pool := v.open(cluster[2])
	for _, endLead := range []func(){func() { v.transfer(cluster[0], cluster[1]) }, cluster[1].stop} {
		equals(v.count(pool), 0)
		v.lock(pool)
		first, second := v.startWrite(pool), v.startWrite(pool)
		endLead()
		endsPromptly("the wait", func() {
			refuses(<-first, "a write behind a lock")
			refuses(<-second, "a write behind a lock")
		})
	}
}

func stopsEndWrites(v *visit) {
	cluster := v.embed(3)
	pool := v.open(cluster[0])
	cluster[1].stop()
	cluster[2].stop()
	write := v.startWrite(pool)
	cluster[0].stop()
	refuses(<-write, "a write without a quorum")
}
