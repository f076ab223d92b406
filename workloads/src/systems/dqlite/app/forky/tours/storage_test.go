package tours

import (
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"

	dqlite "github.com/canonical/go-dqlite/v3"
	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
)

// With so short a log, a few writes cause a snapshot, and a joiner needs it.
const shortLog = 4

func TestStorage(t *testing.T) {
	run(t, "snapshots bring every database to a restarted node and to a joiner", snapshotsAreComplete)
	run(t, "a snapshot replaces the data of a former leader whose clients are still connected", snapshotsReplaceData)
	run(t, "a dump is a database that SQLite can read", dumpsAreReadable)
	run(t, "dqlite leaves the process's own SQLite databases alone", localDatabasesStayPlain)
	run(t, "a deleted database stays deleted", deletionsLast)
	run(t, "a recovery keeps the data, and sets the roles that it was given", recoveriesKeepData)
	run(t, "only auto-recovery touches a damaged segment", damageIsReported)
}

func (v *visit) writeBeyondLog(db session) {
	for range 3 * shortLog {
		v.exec(db, "INSERT INTO t VALUES (randomblob(5000))")
	}
}

func filesIn(folder, pattern string) []string {
	return must(filepath.Glob(filepath.Join(folder, pattern)))
}

// successorOf lets a new node join the only member, and take over its lead.
func (v *visit) successorOf(leader *embeddedNode, options ...app.Option) *embeddedNode {
	joiner := v.newNode(newAddress(loopback), options...)
	v.grow(embeddedCluster{leader}, joiner)
	succeeds(v.clientOf(leader).Assign(v, joiner.ID(), voter))
	v.transfer(leader, joiner)
	return joiner
}

func snapshotsAreComplete(v *visit) {
	node := v.embed(1, snapshots(shortLog, shortLog))[0]
	sizes := map[string]int64{"small": 1, "small.db": 2, "with space": 3, strings.Repeat("long", 50): 4, "checkpointed": 4_500_000}
	for name, size := range sizes {
		v.exec(v.openNamed(node, name), "CREATE TABLE t AS SELECT zeroblob(?) AS value", size)
	}
	// Each snapshot meets a database that was never written, a reader, and a writer whose pages exceed its cache.
	v.openNamed(node, "unwritten")
	v.count(must(v.openNamed(node, "small").BeginTx(v, nil)))
	v.exec(must(v.openNamed(node, "small.db").BeginTx(v, nil)), "INSERT INTO t VALUES (zeroblob(3000000))")
	db := v.open(node)
	v.eventually(func() {
		v.writeBeyondLog(db)
		expect(len(filesIn(node.folder, "snapshot-*.meta")) > 1, "the node takes no snapshots")
	})
	written := v.count(db)
	expectAll := func(node *embeddedNode) {
		equals(v.count(v.open(node)), written)
		for name, size := range sizes {
			db := v.openNamed(node, name)
			equals(v.query(db, "SELECT length(value) FROM t"), []any{size})
			equals(v.query(db, "PRAGMA integrity_check"), []any{"ok"})
		}
		v.exec(v.openNamed(node, "unwritten"), "CREATE TABLE t (value); DROP TABLE t")
	}
	node.stop()
	v.start(node)
	expectAll(node)
	expectAll(v.successorOf(node))
}

func snapshotsReplaceData(v *visit) {
	first := v.embed(1, snapshots(shortLog, shortLog))[0]
	v.writeBeyondLog(v.connection(v.open(first)))
	second := v.successorOf(first, snapshots(shortLog, shortLog))
	leader, db := v.clientOf(second), v.open(second)
	v.exec(db, "DELETE FROM t")
	// A spare gets no entries.
	succeeds(leader.Assign(v, first.ID(), spare))
	v.writeBeyondLog(db)
	v.exec(db, "DELETE FROM t WHERE rowid > 1; VACUUM")
	v.writeBeyondLog(db)
	written := v.query(db, "SELECT * FROM t")
	succeeds(leader.Assign(v, first.ID(), voter))
	v.transfer(second, first)
	equals(v.query(db, "SELECT * FROM t"), written)
	v.writeBeyondLog(db)
	equals(v.query(db, "PRAGMA integrity_check"), []any{"ok"})
}

func dumpsAreReadable(v *visit) {
	node := v.embed(1)[0]
	db := v.open(node)
	v.writeBeyondLog(db)
	uncommitted := must(db.BeginTx(v, nil))
	v.exec(uncommitted, "DELETE FROM t")
	for _, file := range must(v.clientOf(node).Dump(v, embeddedDatabase)) {
		succeeds(os.WriteFile(filepath.Join(v.folder, file.Name), file.Data, 0o600))
	}
	succeeds(uncommitted.Rollback())
	// The package client registers this driver.
	dumped := must(sql.Open("sqlite3", filepath.Join(v.folder, embeddedDatabase)))
	defer dumped.Close()
	equals(v.query(dumped, "SELECT * FROM t"), v.query(db, "SELECT * FROM t"))
	v.exec(db, "DELETE FROM t")
}

// A product usually keeps its node's own settings in such a database. These statements are refused in a replicated one.
func localDatabasesStayPlain(v *visit) {
	node := v.embed(1)[0]
	const temporary = ""
	for _, name := range []string{filepath.Join(v.folder, embeddedDatabase), ":memory:", temporary} {
		pool := must(sql.Open("sqlite3", name))
		v.atEnd(func() { pool.Close() })
		local := v.connection(pool)
		v.exec(local, "PRAGMA page_size = 512; PRAGMA synchronous = FULL; ATTACH ':memory:' AS other")
		v.exec(local, "CREATE TABLE t (value); "+addRow)
		equals(v.query(local, "PRAGMA page_size"), []any{int64(512)})
	}
	equals(v.count(v.open(node)), 0)
}

func deletionsLast(v *visit) {
	node := v.embed(1, snapshots(shortLog, shortLog))[0]
	doomed := v.openNamed(node, "doomed")
	v.exec(doomed, "CREATE TABLE t (value)")
	// SQLite ignores a pragma that it does not know. dqlite refuses this one outside a transaction.
	if errorOf(doomed.ExecContext(v, "PRAGMA delete_database")) == nil {
		v.skip("this dqlite cannot delete a database")
		return
	}
	v.writeBeyondLog(doomed)
	v.exec(doomed, "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT")
	succeeds(doomed.Close())
	v.writeBeyondLog(v.open(node))
	node.stop()
	v.start(node)
	v.exec(v.openNamed(v.successorOf(node), "doomed"), "CREATE TABLE t (value)")
}

func recoveriesKeepData(v *visit) {
	cluster := v.embed(3, snapshots(shortLog, shortLog))
	survivor, behind := cluster[0], cluster[2]
	members := must(v.clientOf(survivor).Cluster(v))
	behind.stop()
	v.writeBeyondLog(v.open(survivor))
	written := v.count(v.open(survivor))
	survivor.stop()
	cluster[1].stop()
	older, newer := must(dqlite.ReadLastEntryInfo(behind.folder)), must(dqlite.ReadLastEntryInfo(survivor.folder))
	expect(older.Before(newer) && !newer.Before(older), "the entry %v is not before %v", older, newer)

	members[1].Role, members[2].Role = spare, standBy
	succeeds(dqlite.ReconfigureMembershipExt(survivor.folder, members))
	v.start(survivor)
	equals(must(v.clientOf(survivor).Cluster(v)), members)
	survivor.stop()
	succeeds(dqlite.ReconfigureMembership(survivor.folder, members[:1]))
	v.start(survivor)
	equals(v.rolesAt(survivor), []client.NodeRole{voter})
	equals(v.count(v.open(survivor)), written)
}

func damageIsReported(v *visit) {
	node := v.embed(1)[0]
	v.writeBeyondLog(v.open(node))
	node.stop()
	segments := filesIn(node.folder, "0*-0*")
	last := segments[len(segments)-1]
	contents := must(os.ReadFile(last))
	contents[len(contents)/2] ^= 1
	succeeds(os.WriteFile(last, contents, 0o600))
	refuses(errorOf(dqlite.ReadLastEntryInfo(node.folder)), "a damaged segment")
	equals(filesIn(node.folder, "0*-0*"), segments)
	succeeds(node.tryStart())
	expect(len(filesIn(node.folder, "corrupt-*")) > 0, "the damaged segment was not set aside")
}
