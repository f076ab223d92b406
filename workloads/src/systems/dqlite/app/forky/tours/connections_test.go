package tours

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

const (
	shortTimeout = 100 * time.Millisecond
	// A call with the short timeout ends within this time on a busy machine too. The library's own timeouts are longer.
	promptLimit = 4 * time.Second
)

// A network answers these addresses without any traffic.
const (
	refusingPeer = "refusing"
	// The dial gets no answer.
	unreachablePeer = "unreachable"
	// The peer accepts the connection, and reads nothing.
	deafPeer = "deaf"
	// The peer reads, and never answers.
	mutePeer = "mute"
)

var badPeers = []string{refusingPeer, unreachablePeer, deafPeer, mutePeer}

func TestConnections(t *testing.T) {
	run(t, "the leader is found through each member", leaderIsFound)
	run(t, "the leader is found beside peers that do not answer", badPeersArePassed)
	run(t, "a search for the leader ends with its context", searchesEndInTime)
	run(t, "a search for the leader keeps its limit of attempts, and pauses between them", attemptsAreLimited)
	run(t, "a broken connection is reported as bad, and is replaced", brokenConnectionsAreBad)
	run(t, "a broken TLS connection is reported as bad, and is replaced", brokenTLSConnectionsAreBad)
	run(t, "a connection that breaks within a result is reported as bad", brokenResultsAreBad)
	run(t, "a request ends with its context, and its late answer reaches no other request", requestsEndInTime)
	run(t, "a connection outlives the contexts of earlier requests", deadlinesAreCleared)
	run(t, "an answer may arrive in pieces", piecesAreJoined)
}

// A network dials for the library, and can disturb the connections.
type network struct {
	dials, open atomic.Int64
	// nextRead runs before the next read of any connection. Its error breaks that connection.
	nextRead atomic.Pointer[func() error]
	// nextWrite is the error of the next write of any connection.
	nextWrite atomic.Pointer[error]
	// pieceBytes limits each read, unless it is 0.
	pieceBytes int
}

// network also expects that the library has closed all connections when the check ends.
func (v *visit) network() *network {
	n := new(network)
	v.atEnd(func() {
		v.eventually(func() { expect(n.open.Load() == 0, "%d connections were left open", n.open.Load()) })
	})
	return n
}

func (n *network) dial(ctx context.Context, address string) (connection net.Conn, err error) {
	n.dials.Add(1)
	switch address {
	case refusingPeer:
		err = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	case unreachablePeer:
		<-ctx.Done()
		err = ctx.Err()
	case deafPeer:
		connection, _ = net.Pipe()
	case mutePeer:
		var peer net.Conn
		connection, peer = net.Pipe()
		go io.Copy(io.Discard, peer)
	default:
		connection, err = client.DefaultDialFunc(ctx, address)
	}
	if err != nil {
		return nil, err
	}
	n.open.Add(1)
	return &disturbedConnection{Conn: connection, network: n}, nil
}

func (n *network) beforeNextRead(action func() error) {
	n.nextRead.Store(&action)
}

func (n *network) breakNextRead(cause error) {
	n.beforeNextRead(func() error { return cause })
}

func (n *network) breakNextWrite(cause error) {
	n.nextWrite.Store(&cause)
}

type disturbedConnection struct {
	net.Conn
	network  *network
	isClosed atomic.Bool
	breakage error
}

func (c *disturbedConnection) Read(buffer []byte) (int, error) {
	if action := c.network.nextRead.Swap(nil); action != nil {
		if c.breakage = (*action)(); c.breakage != nil {
			// The answer is sent, and gets lost. dqlite 1.18.7 never ends a query whose answer it cannot send.
			c.Conn.Read(buffer)
		}
	}
	if c.breakage != nil {
		return 0, c.breakage
	}
	if c.network.pieceBytes > 0 {
		buffer = buffer[:min(len(buffer), c.network.pieceBytes)]
	}
	return c.Conn.Read(buffer)
}

func (c *disturbedConnection) Write(buffer []byte) (int, error) {
	if cause := c.network.nextWrite.Swap(nil); cause != nil {
		c.breakage = *cause
	}
	if c.breakage != nil {
		return 0, c.breakage
	}
	return c.Conn.Write(buffer)
}

func (c *disturbedConnection) Close() error {
	if !c.isClosed.Swap(true) {
		c.network.open.Add(-1)
	}
	return c.Conn.Close()
}

func endsPromptly(what string, action func()) {
	select {
	case err := <-background(action):
		succeeds(err)
	case <-time.After(promptLimit):
		expect(false, "%s took more than %v", what, promptLimit)
	}
}

func (v *visit) leaderOf(addresses []string, options ...client.Option) *client.Client {
	leader := must(client.FindLeader(v, v.storeOf(addresses...), options...))
	v.atEnd(func() { leader.Close() })
	return leader
}

// Only voters name the leader.
func leaderIsFound(v *visit) {
	dial := client.WithDialFunc(v.network().dial)
	for _, member := range must(v.leaderOf(v.members(), dial).Cluster(v)) {
		if member.Role == client.Voter {
			v.exec(v.pool([]string{member.Address}), "CREATE TABLE t (n)")
			v.leaderOf([]string{member.Address}, dial, client.WithConcurrentLeaderConns(1))
		}
	}
}

func badPeersArePassed(v *visit) {
	dial := driver.WithDialFunc(v.network().dial)
	pool := v.pool(append([]string{refusingPeer, unreachablePeer}, v.members()...), dial)
	endsPromptly("the search", func() { succeeds(pool.PingContext(v)) })
	// The library waits for a peer that has accepted the connection, until the attempt ends.
	pool = v.pool(append([]string{deafPeer, mutePeer}, v.members()...), dial, driver.WithAttemptTimeout(time.Second))
	succeeds(pool.PingContext(v.within(2 * promptLimit)))
}

func searchesEndInTime(v *visit) {
	dial := v.network().dial
	for _, peer := range badPeers {
		endsPromptly("the search at a peer that is "+peer, func() {
			_, err := client.FindLeader(v.within(shortTimeout), v.storeOf(peer), client.WithDialFunc(dial))
			expect(errors.Is(err, driver.ErrNoAvailableLeader), "got the error %v", err)
		})
	}
	endsPromptly("a handshake", func() {
		refuses(errorOf(client.New(v.within(shortTimeout), deafPeer, client.WithDialFunc(dial))), "a deaf peer")
	})
	endsPromptly("the driver's search", func() {
		refuses(v.pool(badPeers, driver.WithDialFunc(dial)).PingContext(v.within(shortTimeout)), "a ping")
		refuses(v.pool(nil, driver.WithConnectionTimeout(shortTimeout)).PingContext(v), "a ping")
	})
}

// The pause doubles with each attempt, so this many would overflow it.
func attemptsAreLimited(v *visit) {
	const retries, pause = 100, 3 * time.Millisecond
	network := v.network()
	pool := v.pool([]string{refusingPeer}, driver.WithDialFunc(network.dial), driver.WithRetryLimit(retries),
		driver.WithConnectionBackoffFactor(pause), driver.WithConnectionBackoffCap(pause))
	began := time.Now()
	err := pool.PingContext(v)
	expect(errors.Is(err, driver.ErrNoAvailableLeader), "got the error %v", err)
	equals(network.dials.Load(), retries+1)
	expect(time.Since(began) >= retries*pause, "all attempts took only %v", time.Since(began))
}

func brokenConnectionsAreBad(v *visit) {
	network := v.network()
	pool := v.pool(v.members(), driver.WithDialFunc(network.dial))
	v.exec(pool, "CREATE TABLE t (n)")
	for _, cause := range []error{io.EOF, syscall.ECONNRESET, &net.OpError{Op: "read", Err: syscall.ETIMEDOUT}} {
		v.breakEachRequest(pool, network.breakNextRead, cause)
	}
	v.breakEachRequest(pool, network.breakNextWrite, &net.OpError{Op: "write", Err: syscall.EPIPE})
}

// TLS wraps the errors of the connection below it.
func brokenTLSConnectionsAreBad(v *visit) {
	listen, dial := newTLS()
	cluster, network := v.embed(1, app.WithTLS(listen, dial)), v.network()
	pool := v.pool(cluster.addresses(), driver.WithDialFunc(client.DialFuncWithTLS(network.dial, dial)))
	v.exec(pool, "CREATE TABLE t (n)")
	v.breakEachRequest(pool, network.breakNextRead, &net.OpError{Op: "read", Err: syscall.ECONNRESET})
	v.breakEachRequest(pool, network.breakNextWrite, &net.OpError{Op: "write", Err: syscall.EPIPE})
}

// breakEachRequest needs a pool whose database has the empty table t.
func (v *visit) breakEachRequest(pool *sql.DB, breakNext func(error), cause error) {
	for name, prepare := range v.requests() {
		request := prepare(v.connection(pool))
		breakNext(cause)
		err := request()
		expect(isBadConnection(name, err), "%s got the error %v after %v", name, err, cause)
	}
	equals(v.count(pool), 0)
}

// database/sql closes a bad connection, and then tries a prepared statement on it again.
func isBadConnection(request string, err error) bool {
	isPrepared := strings.HasPrefix(request, "a prepared ")
	return errors.Is(err, sqldriver.ErrBadConn) || isPrepared && errors.Is(err, sql.ErrConnDone)
}

// requests has each request of the driver. Its function prepares a connection, and returns what sends the request.
func (v *visit) requests() map[string]func(*sql.Conn) func() error {
	const harmless = "PRAGMA foreign_keys = ON"
	return map[string]func(*sql.Conn) func() error{
		"Exec": func(db *sql.Conn) func() error {
			return func() error { return errorOf(db.ExecContext(v, harmless)) }
		},
		"Query": func(db *sql.Conn) func() error {
			return func() error { return errorOf(valuesOf(db.QueryContext(v, harmless))) }
		},
		"Prepare": func(db *sql.Conn) func() error {
			return func() error { return errorOf(db.PrepareContext(v, harmless)) }
		},
		"a prepared Exec": func(db *sql.Conn) func() error {
			statement := must(db.PrepareContext(v, harmless))
			return func() error { return errorOf(statement.ExecContext(v)) }
		},
		"a prepared Query": func(db *sql.Conn) func() error {
			statement := must(db.PrepareContext(v, harmless))
			return func() error { return errorOf(valuesOf(statement.QueryContext(v))) }
		},
		"Begin": func(db *sql.Conn) func() error {
			return func() error { return errorOf(db.BeginTx(v, nil)) }
		},
		"Commit":   func(db *sql.Conn) func() error { return must(db.BeginTx(v, nil)).Commit },
		"Rollback": func(db *sql.Conn) func() error { return must(db.BeginTx(v, nil)).Rollback },
	}
}

func brokenResultsAreBad(v *visit) {
	const query, rowsOfTwoMessages = numbers + "SELECT n FROM numbers", 300
	network := v.network()
	pool := v.pool(v.members(), driver.WithDialFunc(network.dial))
	readAll := func(rows *sql.Rows) error { return errorOf(valuesOf(rows, nil)) }
	for _, end := range []func(*sql.Rows) error{readAll, (*sql.Rows).Close} {
		plain := must(v.connection(pool).QueryContext(v, query, rowsOfTwoMessages))
		statement := must(v.connection(pool).PrepareContext(v, query))
		prepared := must(statement.QueryContext(v, rowsOfTwoMessages))
		for _, rows := range []*sql.Rows{plain, prepared} {
			network.breakNextRead(io.EOF)
			err := end(rows)
			expect(errors.Is(err, sqldriver.ErrBadConn), "got the error %v", err)
		}
	}
}

func requestsEndInTime(v *visit) {
	network := v.network()
	delay := func() error {
		time.Sleep(2 * shortTimeout)
		return nil
	}
	pool := v.pool(v.members(), driver.WithDialFunc(network.dial))
	db := v.connection(pool)
	network.beforeNextRead(delay)
	refuses(errorOf(db.ExecContext(v.within(shortTimeout), "BEGIN")), "a late answer")
	db.Close()
	equals(v.query(pool, "SELECT 'own'"), []any{"own"})

	leader := v.leaderOf(v.members(), client.WithDialFunc(network.dial))
	network.beforeNextRead(delay)
	refuses(errorOf(leader.Leader(v.within(shortTimeout))), "a late answer")
	refuses(errorOf(leader.Leader(v)), "the answer to an earlier request")
}

func deadlinesAreCleared(v *visit) {
	pool := v.pool(v.members())
	var earlier context.Context
	var db *sql.Conn
	v.eventually(func() {
		earlier = v.within(5 * shortTimeout)
		db = must(pool.Conn(earlier))
		must(db.ExecContext(earlier, "BEGIN"))
	})
	<-earlier.Done()
	must(db.ExecContext(context.Background(), "COMMIT"))
	succeeds(db.Close())
}

func piecesAreJoined(v *visit) {
	const count = 300
	network := v.network()
	network.pieceBytes = 3
	db := v.connection(v.pool(v.members(), driver.WithDialFunc(network.dial)))
	equals(len(v.query(db, numbers+"SELECT n FROM numbers", count)), count)
}
