package tours

// #include <dqlite.h>
import "C"

import (
	"os"
	"path/filepath"
	"time"
	"unsafe"

	"github.com/canonical/go-dqlite/v3/client"
)

// A nativeServer is a dqlite_server, which joins its cluster by itself. Its handle is nil while it is stopped.
type nativeServer struct {
	handle          *C.dqlite_server
	folder, address string
	bootstraps      bool
	peers           []string
}

// newServer does not start the server. Without peers, it will bootstrap.
func (v *visit) newServer(peers ...string) *nativeServer {
	server := &nativeServer{folder: v.newFolder(), address: newAddress(loopback), bootstraps: len(peers) == 0, peers: peers}
	v.atEnd(server.stop)
	return server
}

// tryStart returns whether the server has started.
func (server *nativeServer) tryStart() bool {
	var handle *C.dqlite_server
	equals(C.dqlite_server_create(C.CString(server.folder), &handle), 0)
	equals(C.dqlite_server_set_address(handle, C.CString(server.address)), 0)
	equals(C.dqlite_server_set_auto_bootstrap(handle, C.bool(server.bootstraps)), 0)
	var peers []*C.char
	for _, peer := range server.peers {
		peers = append(peers, C.CString(peer))
	}
	equals(C.dqlite_server_set_auto_join(handle, unsafe.SliceData(peers), C.uint(len(peers))), 0)
	if C.dqlite_server_start(handle) != 0 {
		expect(C.dqlite_server_stop(handle) != 0, "a server stops although it has not started")
		C.dqlite_server_destroy(handle)
		return false
	}
	// By the source of dqlite 1.18.7, the server's own thread can miss a stop that comes before it begins to wait.
	time.Sleep(2 * shortTimeout)
	server.handle = handle
	return true
}

func (v *visit) startServer(peers ...string) *nativeServer {
	server := v.newServer(peers...)
	expect(server.tryStart(), "a server with the peers %v does not start", peers)
	return server
}

func (server *nativeServer) stop() {
	if server.handle != nil {
		equals(C.dqlite_server_stop(server.handle), 0)
		C.dqlite_server_destroy(server.handle)
		server.handle = nil
	}
}

func (server *nativeServer) id() uint64 {
	return uint64(C.dqlite_server_get_id(server.handle))
}

// promote also waits until the server knows of its own vote, because only then it names the leader.
func (v *visit) promote(leader *client.Client, server *nativeServer) {
	succeeds(leader.Assign(v, server.id(), voter))
	v.leaderOf([]string{server.address})
}

func serversFormClusters(v *visit) {
	first := v.startServer()
	first.stop()
	expect(first.tryStart(), "the first server does not start again")
	leader := v.leaderOf([]string{first.address})
	second := v.startServer(newAddress(loopback), first.address)
	v.promote(leader, second)
	third := v.startServer(second.address)
	members := must(leader.Cluster(v))
	equals(addressesIn(members), []string{first.address, second.address, third.address})

	third.stop()
	third.peers = nil
	expect(third.tryStart(), "a server does not find its cluster by its own files")
	equals(third.id(), members[2].ID)
	equals(must(leader.Cluster(v)), members)
	expect(C.dqlite_server_start(third.handle) != 0, "a running server starts again")
}

func serversHandOver(v *visit) {
	first := v.startServer()
	second, third := v.startServer(first.address), v.startServer(first.address)
	leader := v.leaderOf([]string{first.address})
	v.promote(leader, second)
	equals(C.dqlite_server_handover(second.handle), 0)
	equals(rolesIn(must(leader.Cluster(v))), []client.NodeRole{voter, spare, voter})

	// Without a successor for its vote, the leader gives up only its lead, and reports an error.
	second.stop()
	expect(C.dqlite_server_handover(first.handle) != 0, "a vote was handed to a stopped server")
	v.eventually(func() { equals(must(leader.Leader(v)).ID, third.id()) })
}

func serversRefuseMistakes(v *visit) {
	first := v.startServer()
	expect(!v.newServer(newAddress(loopback)).tryStart(), "a server joins a cluster that does not exist")
	undecided := v.newServer(first.address)
	undecided.bootstraps = true
	expect(!undecided.tryStart(), "a server both bootstraps and joins")
	first.stop()
	for _, name := range []string{"server-info", "node-store"} {
		path := filepath.Join(first.folder, name)
		contents := must(os.ReadFile(path))
		succeeds(os.WriteFile(path, contents[:len(contents)-1], 0o600))
		expect(!first.tryStart(), "a server starts with a truncated %s", name)
		succeeds(os.WriteFile(path, contents, 0o600))
	}
	expect(first.tryStart(), "a server does not start after those refusals")
}
