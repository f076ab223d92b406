package tours

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	dqlite "github.com/canonical/go-dqlite/v3"
	"github.com/canonical/go-dqlite/v3/app"
)

func TestOptions(t *testing.T) {
	run(t, "a wrong option is refused, and the node starts without it", wrongOptionsAreRefused)
	run(t, "a node refuses a data folder that does not fit", wrongFoldersAreRefused)
	run(t, "a wrong address is refused", wrongAddressesAreRefused)
	run(t, "a node accepts the whole range of each option", rangesAreAccepted)
	run(t, "a joiner waits for its cluster, also after a restart", joinersWait)
	run(t, "several nodes can start at once in one process", nodesStartTogether)
	// This comes last: after it, dqlite 1.18.7 crashes in making the next node.
	run(t, "a node needs its folder", missingFoldersAreRefused)
}

func snapshots(threshold, trailing uint64) app.Option {
	return app.WithSnapshotParams(dqlite.SnapshotParams{Threshold: threshold, Trailing: trailing})
}

func wrongOptionsAreRefused(v *visit) {
	for name, option := range map[string]app.Option{
		"one voter":                      app.WithVoters(1),
		"an even number of voters":       app.WithVoters(4),
		"a latency below a millisecond":  app.WithNetworkLatency(time.Microsecond),
		"a latency of two hours":         app.WithNetworkLatency(2 * time.Hour),
		"a log of three entries":         snapshots(2, 3),
		"a log below the snapshots' gap": snapshots(2000, 1500),
	} {
		node := plainNode(v)
		refuses(node.tryStart(option), name)
		// The library keeps the port of a node that it could not configure.
		succeeds(node.tryStart(app.WithAddress(newAddress(loopback))))
		node.stop()
	}
}

func wrongFoldersAreRefused(v *visit) {
	node := v.embed(1)[0]
	node.stop()
	refuses(node.tryStart(app.WithAddress(newAddress(loopback))), "another address")
	for _, name := range []string{"info.yaml", "cluster.yaml"} {
		path := filepath.Join(node.folder, name)
		contents := must(os.ReadFile(path))
		succeeds(os.Remove(path))
		refuses(node.tryStart(), "a folder without "+name)
		succeeds(os.WriteFile(path, []byte("{"), 0o600))
		refuses(node.tryStart(), "a garbled "+name)
		succeeds(os.WriteFile(path, contents, 0o600))
	}
	// Without an address, the node takes the stored one.
	succeeds(node.tryStart(app.WithAddress("")))
	equals(node.Address(), node.address)
	equals(v.count(v.open(node)), 0)
	refuses(startBare(node.folder, newAddress(loopback)), "a running node's folder")
}

func missingFoldersAreRefused(v *visit) {
	refuses(startBare(filepath.Join(v.folder, "absent"), newAddress(loopback)), "a missing folder")
}

// startBare starts and stops a node without the package app.
func startBare(folder, address string) error {
	node, err := dqlite.New(dqlite.BootstrapID, address, folder, dqlite.WithBindAddress(address))
	if err == nil {
		err = node.Start()
	}
	if err == nil {
		succeeds(node.Close())
	}
	return err
}

func wrongAddressesAreRefused(v *visit) {
	taken := must(net.Listen("tcp", newAddress(loopback)))
	defer taken.Close()
	for _, address := range []string{
		taken.Addr().String(), loopback + ":port", "[::1", strings.Repeat("1", 300) + ":1", "@" + strings.Repeat("x", 300),
	} {
		refuses(startBare(v.newFolder(), address), "the address "+address)
	}
	// The kernel chooses a name for this one.
	succeeds(startBare(v.newFolder(), "@"))
}

func rangesAreAccepted(v *visit) {
	for _, option := range []app.Option{
		app.WithNetworkLatency(time.Millisecond), app.WithNetworkLatency(time.Hour), snapshots(1, 4),
		app.WithStandBys(0), app.WithStandBys(2), app.WithVoters(7), app.WithAutoRecovery(false),
	} {
		v.embed(1, option)
		v.cleanUp()
	}
}

func joinersWait(v *visit) {
	first := plainNode(v)
	joiner := v.newNode(newAddress(loopback), app.WithCluster([]string{first.address}))
	succeeds(joiner.tryStart())
	id := joiner.ID()
	err := joiner.Ready(v.within(shortTimeout))
	expect(errors.Is(err, context.DeadlineExceeded), "the wait for the joiner got the error %v", err)
	endsPromptly("opening a database", func() {
		refuses(errorOf(joiner.Open(v.within(shortTimeout), embeddedDatabase)), "a database without a cluster")
	})
	endsPromptly("the stop", joiner.stop)

	succeeds(joiner.tryStart())
	v.grow(nil, first)
	equals(v.count(v.open(joiner)), 0)
	succeeds(joiner.Ready(v))
	equals(must(v.clientOf(first).Cluster(v))[1].ID, id)
}

func nodesStartTogether(v *visit) {
	nodes := []*embeddedNode{plainNode(v), plainNode(v), plainNode(v), plainNode(v)}
	together(len(nodes), func(number int) { v.start(nodes[number]) })
	// Each is a cluster of its own, although they all have the same id.
	for _, node := range nodes {
		v.exec(v.open(node), "CREATE TABLE t (value)")
	}
}
