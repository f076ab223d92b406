package tours

// #cgo LDFLAGS: -ldqlite
// #include <dqlite.h>
import "C"

import (
	"bytes"
	"os"

	"github.com/canonical/go-dqlite/v3/client"
)

// These checks call the parts of dqlite's C interface that go-dqlite leaves out. Products in other languages use them.
// They never free a C string, since a node may keep it, and the tour's process ends soon.

// A node with this id bootstraps a cluster.
const firstID = 1

// lz4Magic begins a compressed snapshot.
var lz4Magic = []byte{0x04, 0x22, 0x4d, 0x18}

// A nativeNode is a dqlite_node. Its handle is nil while it is stopped.
type nativeNode struct {
	handle          *C.dqlite_node
	id              uint64
	folder, address string
}

func (v *visit) newNativeNode(id uint64) *nativeNode {
	node := &nativeNode{id: id, folder: v.newFolder(), address: newAddress(loopback)}
	v.atEnd(node.stop)
	return node
}

func (node *nativeNode) start(configure func(*C.dqlite_node)) {
	var handle *C.dqlite_node
	equals(C.dqlite_node_create(C.dqlite_node_id(node.id), C.CString(node.address), C.CString(node.folder), &handle), 0)
	equals(C.dqlite_node_set_bind_address(handle, C.CString(node.address)), 0)
	equals(C.dqlite_node_set_network_latency_ms(handle, C.uint(embeddedLatency.Milliseconds())), 0)
	configure(handle)
	code := C.dqlite_node_start(handle)
	expect(code == 0, "the start failed with %q", C.GoString(C.dqlite_node_errmsg(handle)))
	node.handle = handle
}

func (node *nativeNode) stop() {
	if node.handle != nil {
		equals(C.dqlite_node_stop(node.handle), 0)
		C.dqlite_node_destroy(node.handle)
		node.handle = nil
	}
}

func nodesManageRoles(v *visit) {
	var nodes []*nativeNode
	// The leader is in the failure domain 0.
	for position, metadata := range []client.NodeMetadata{
		{}, {Weight: 2}, {Weight: 1}, {FailureDomain: 1, Weight: 3}, {FailureDomain: 2, Weight: 3},
	} {
		node := v.newNativeNode(uint64(firstID + position))
		nodes = append(nodes, node)
		node.start(func(handle *C.dqlite_node) {
			equals(C.dqlite_node_set_failure_domain(handle, C.ulonglong(metadata.FailureDomain)), 0)
		})
		own := must(client.New(v, node.address))
		succeeds(own.Weight(v, metadata.Weight))
		succeeds(own.Close())
	}
	first := []string{nodes[0].address}
	for _, node := range nodes[1:] {
		succeeds(v.leaderOf(first).Add(v, client.NodeInfo{ID: node.id, Address: node.address, Role: spare}))
	}

	// The leader begins only now, so that it has all candidates to choose from.
	nodes[0].stop()
	nodes[0].start(func(handle *C.dqlite_node) {
		equals(C.dqlite_node_set_target_voters(handle, 3), 0)
		equals(C.dqlite_node_set_target_standbys(handle, 1), 0)
		equals(C.dqlite_node_enable_role_management(handle), 0)
	})
	leader := v.leaderOf(first)
	reaches := func(roles ...client.NodeRole) {
		v.eventually(func() { equals(rolesIn(must(leader.Cluster(v))), roles) })
	}
	reaches(voter, spare, standBy, voter, voter)
	nodes[4].stop()
	reaches(voter, standBy, voter, voter, spare)
	nodes[0].stop()
}

// The compression stays the same, because dqlite 1.18.7 cannot read the snapshots of the other kind.
func restartsKeepData(v *visit, compresses bool) {
	node := v.newNativeNode(firstID)
	db := v.pool([]string{node.address})
	written := 0
	for _, blockBytes := range []C.size_t{4 << 10, 256 << 10, 16 << 10} {
		node.start(func(handle *C.dqlite_node) {
			expect(C.dqlite_node_set_block_size(handle, blockBytes+1) != 0, "an odd block size was accepted")
			equals(C.dqlite_node_set_block_size(handle, blockBytes), 0)
			equals(C.dqlite_node_set_snapshot_params(handle, shortLog, shortLog), 0)
			if C.dqlite_node_set_snapshot_compression(handle, C.bool(compresses)) != 0 {
				expect(compresses, "the compression cannot be turned off")
				v.skip("dqlite refuses to compress, as a build without lz4 does")
				compresses = false
			}
		})
		v.exec(db, "CREATE TABLE IF NOT EXISTS t (value)")
		equals(v.count(db), written)
		v.eventually(func() {
			v.writeBeyondLog(db)
			files := filesIn(node.folder, "snapshot-*[0-9]")
			expect(len(files) > 0, "the node takes no snapshots")
			for _, file := range files {
				equals(bytes.HasPrefix(must(os.ReadFile(file)), lz4Magic), compresses)
			}
		})
		written = v.count(db)
		node.stop()
	}
}

func runningNodesKeepSettings(v *visit) {
	node := v.newNativeNode(firstID)
	node.start(func(*C.dqlite_node) {})
	equals(C.dqlite_node_set_bind_address(node.handle, C.CString(newAddress(loopback))), C.DQLITE_MISUSE)
	equals(C.dqlite_node_set_network_latency_ms(node.handle, 1), C.DQLITE_MISUSE)
	equals(C.dqlite_node_set_snapshot_params(node.handle, shortLog, shortLog), C.DQLITE_MISUSE)
	equals(C.dqlite_node_set_block_size(node.handle, 4<<10), C.DQLITE_MISUSE)
	v.exec(v.pool([]string{node.address}), "CREATE TABLE t (value)")
}

func idleNodesDoNotStop(v *visit) {
	refusesToStop := func(handle *C.dqlite_node) {
		expect(C.dqlite_node_stop(handle) != 0, "the stop was accepted")
		expect(C.dqlite_node_handover(handle) != 0, "the hand-over was accepted")
	}
	node := v.newNativeNode(firstID)
	node.start(refusesToStop)
	equals(C.dqlite_node_stop(node.handle), 0)
	refusesToStop(node.handle)
	C.dqlite_node_destroy(node.handle)
	node.handle = nil
}
