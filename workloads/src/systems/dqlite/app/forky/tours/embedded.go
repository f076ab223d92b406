package tours

import (
	"database/sql"
	"net"
	"os"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
)

const (
	loopback = "127.0.0.1"
	// The ports lie below those of outgoing connections, so a stopped node finds its port free again.
	firstPort = 19000
	// This gives heartbeats of 0.3 s, and elections after 3 s, which a busy machine does not cause.
	embeddedLatency = 200 * time.Millisecond
	// The database of every embedded cluster. It has the table t.
	embeddedDatabase = "embedded"
)

var usedPorts atomic.Int64

// An embeddedNode is a dqlite node in the tour's own process. Its App is nil while it is stopped.
type embeddedNode struct {
	*app.App
	folder, address string
	options         []app.Option
}

func newAddress(host string) string {
	return net.JoinHostPort(host, strconv.Itoa(firstPort+int(usedPorts.Add(1))))
}

func (v *visit) newFolder() string {
	return must(os.MkdirTemp(v.folder, "node"))
}

// newNode does not start the node. Unless an option says otherwise, its leader never adjusts the roles.
func (v *visit) newNode(address string, options ...app.Option) *embeddedNode {
	defaults := []app.Option{
		app.WithAddress(address),
		app.WithNetworkLatency(embeddedLatency),
		app.WithRolesAdjustmentFrequency(time.Hour),
		app.WithLogFunc(func(client.LogLevel, string, ...any) {}),
	}
	node := &embeddedNode{folder: v.newFolder(), address: address, options: append(defaults, options...)}
	v.atEnd(node.stop)
	return node
}

// tryStart does not wait until the node is ready.
func (node *embeddedNode) tryStart(further ...app.Option) (err error) {
	node.App, err = app.New(node.folder, slices.Concat(node.options, further)...)
	return err
}

func (node *embeddedNode) stop() {
	if node.App != nil {
		succeeds(node.Close())
		node.App = nil
	}
}

func (v *visit) start(node *embeddedNode) {
	succeeds(node.tryStart())
	succeeds(node.Ready(v))
}

// An embeddedCluster has its nodes in the order of their joins. The first one leads at first.
type embeddedCluster []*embeddedNode

// grow starts the node as a further member, or as the first.
func (v *visit) grow(cluster embeddedCluster, node *embeddedNode) embeddedCluster {
	node.options = append(node.options, app.WithCluster(cluster.addresses()))
	v.start(node)
	if len(cluster) == 0 {
		v.exec(v.open(node), "CREATE TABLE t (value)")
	}
	return append(cluster, node)
}

func (v *visit) embed(count int, options ...app.Option) (cluster embeddedCluster) {
	for range count {
		cluster = v.grow(cluster, v.newNode(newAddress(loopback), options...))
	}
	return cluster
}

func (cluster embeddedCluster) addresses() (all []string) {
	for _, node := range cluster {
		all = append(all, node.address)
	}
	return all
}

func (v *visit) open(node *embeddedNode) *sql.DB {
	return v.openNamed(node, embeddedDatabase)
}

func (v *visit) openNamed(node *embeddedNode, name string) *sql.DB {
	pool := must(node.Open(v, name))
	v.atEnd(func() { pool.Close() })
	return pool
}

// clientOf connects to this very node, whether it leads or not.
func (v *visit) clientOf(node *embeddedNode) *client.Client {
	own := must(node.Client(v))
	v.atEnd(func() { own.Close() })
	return own
}

// rolesAt returns the roles in the node's own configuration, in the order of the joins.
func (v *visit) rolesAt(node *embeddedNode) []client.NodeRole {
	own := must(node.Client(v))
	defer own.Close()
	return rolesIn(must(own.Cluster(v)))
}

func rolesIn(members []client.NodeInfo) (roles []client.NodeRole) {
	for _, member := range members {
		roles = append(roles, member.Role)
	}
	return roles
}

// transfer first waits until the successor knows of its own vote.
func (v *visit) transfer(from, to *embeddedNode) {
	leader, successor := v.clientOf(from), v.clientOf(to)
	v.eventually(func() { expect(must(successor.Leader(v)).ID == from.ID(), "%s names no leader", to.address) })
	succeeds(leader.Transfer(v, to.ID()))
	v.eventually(func() { equals(must(successor.Leader(v)).ID, to.ID()) })
}

// newerOption sets a field of the options whose function is newer than go-dqlite 3.0.0. It is nil without that field.
func newerOption(field string, value any) app.Option {
	optionType := reflect.TypeFor[app.Option]()
	if found, exists := optionType.In(0).Elem().FieldByName(field); !exists || found.Type != reflect.TypeOf(value) {
		return nil
	}
	set := func(arguments []reflect.Value) []reflect.Value {
		arguments[0].Elem().FieldByName(field).Set(reflect.ValueOf(value))
		return nil
	}
	return reflect.MakeFunc(optionType, set).Interface().(app.Option)
}
