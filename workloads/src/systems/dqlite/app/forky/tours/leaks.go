package tours

// #include <malloc.h>
import "C"

import (
	"os"
	"runtime"
	"runtime/pprof"
	"strings"

	"github.com/canonical/go-dqlite/v3/client"
)

const (
	leakRounds = 20
	// The smallest block of malloc. A leak in each round takes at least so much.
	leakBytesPerRound = 32
	// A process also allocates for good, such as for each new thread. A leak comes again in each attempt.
	leakAttempts = 4
)

// leavesNothing returns a check that also looks for descriptors and goroutines which outlive its nodes.
func leavesNothing(run func(*visit)) func(*visit) {
	return func(v *visit) {
		// The first node opens what a process keeps for good.
		v.embed(1)
		v.cleanUp()
		before := openDescriptors()
		run(v)
		v.cleanUp()
		v.eventually(func() {
			// The library leaves a copy of each socket that raft dials to its finalizer.
			runtime.GC()
			for number, target := range openDescriptors() {
				expect(before[number] != "", "the descriptor of %s is still open", target)
			}
			var stacks strings.Builder
			succeeds(pprof.Lookup("goroutine").WriteTo(&stacks, 1))
			_, function, isFound := strings.Cut(stacks.String(), "github.com/canonical/go-dqlite")
			expect(!isFound, "a goroutine is still in %.60s", function)
		})
	}
}

// openDescriptors returns the target of each descriptor, by its number.
func openDescriptors() map[string]string {
	const folder = "/proc/self/fd/"
	targets := map[string]string{}
	for _, entry := range must(os.ReadDir(folder)) {
		if target, err := os.Readlink(folder + entry.Name()); err == nil {
			targets[entry.Name()] = target
		}
	}
	return targets
}

func allocatedBytes() int {
	info := C.mallinfo2()
	return int(info.uordblks + info.hblkhd)
}

func requestsLeakNothing(v *visit) {
	// An arena for a new thread would count as allocated.
	C.mallopt(C.M_ARENA_MAX, 1)
	var keptBytes int
	for range leakAttempts {
		before := allocatedBytes()
		cluster := v.embed(2, snapshots(1, shortLog))
		succeeds(v.clientOf(cluster[0]).Assign(v, cluster[1].ID(), voter))
		for range leakRounds {
			v.sendEachRequest(cluster[0])
		}
		v.cleanUp()
		if keptBytes = allocatedBytes() - before; keptBytes < leakRounds*leakBytesPerRound {
			return
		}
	}
	expect(false, "%d bytes stay allocated after %d rounds", keptBytes, leakRounds)
}

// sendEachRequest has connections of its own, and hangs up in a transaction.
func (v *visit) sendEachRequest(node *embeddedNode) {
	pool, leader := v.open(node), v.clientOf(node)
	db := v.connection(pool)
	v.exec(db, "REPLACE INTO t (rowid, value) VALUES (1, random()); -- a comment")
	refuses(errorOf(db.ExecContext(v, "INSERT INTO t (rowid) VALUES (?)", 1)), "a second row 1")
	refuses(errorOf(db.QueryContext(v, "SELECT ?", 1, 2)), "a further parameter")
	refuses(errorOf(db.QueryContext(v, "SELECT 1; SELECT 2")), "a second query")
	refuses(errorOf(db.PrepareContext(v, "SELECT 1; SELECT 2")), "a second statement")
	must(valuesOf(must(db.PrepareContext(v, "SELECT * FROM t")).QueryContext(v)))
	succeeds(must(db.QueryContext(v, numbers+"SELECT n FROM numbers", 300)).Close())
	v.exec(db, "BEGIN; DELETE FROM t; ROLLBACK; BEGIN")
	v.count(db)
	succeeds(db.Close())
	succeeds(pool.Close())

	must(leader.Dump(v, embeddedDatabase))
	refuses(leader.Add(v, client.NodeInfo{ID: node.ID(), Address: node.address}), "a member's id")
	refuses(leader.Assign(v, strangerID, voter), "a role for a stranger")
	refuses(leader.Remove(v, strangerID), "the removal of a stranger")
	refuses(leader.Transfer(v, strangerID), "a transfer to a stranger")
	succeeds(leader.Close())
}
