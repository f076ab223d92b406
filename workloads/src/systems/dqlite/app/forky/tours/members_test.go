package tours

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	dqlite "github.com/canonical/go-dqlite/v3"
	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
)

const strangerID = 77

func TestMembers(t *testing.T) {
	run(t, "a wrong change of the members is refused, and changes nothing", wrongChangesAreRefused)
	run(t, "a node is added in the role that was asked for, and only voters name the leader", nodesGetTheirRoles)
	run(t, "clients follow the leadership, and a former leader refuses them", clientsFollowTheLeader)
	run(t, "a node that is ready has stored all members", readyNodesKnowTheMembers)
	run(t, "each store of nodes keeps what it was given", storesKeepNodes)
}

func wrongChangesAreRefused(v *visit) {
	cluster := v.embed(2)
	leader, follower := v.clientOf(cluster[0]), v.clientOf(cluster[1])
	own, other, free := cluster[0].ID(), cluster[1].ID(), newAddress(loopback)
	asSpare := func(id uint64, address string) client.NodeInfo {
		return client.NodeInfo{ID: id, Address: address, Role: client.Spare}
	}
	before := must(leader.Cluster(v))
	refuses(leader.Add(v, asSpare(other, free)), "a member's id")
	refuses(leader.Add(v, asSpare(strangerID, cluster[1].address)), "a member's address")
	refuses(leader.Assign(v, strangerID, client.Voter), "a role for a stranger")
	refuses(leader.Assign(v, other, client.Spare), "the present role")
	refuses(leader.Remove(v, strangerID), "the removal of a stranger")
	refuses(leader.Transfer(v, strangerID), "a transfer to a stranger")
	refuses(leader.Transfer(v, other), "a transfer to a spare")
	refuses(leader.Transfer(v, own), "a transfer to the leader")
	refuses(leader.Transfer(v, 0), "a transfer without another voter")
	refuses(follower.Add(v, asSpare(strangerID, free)), "a join at a follower")
	refuses(follower.Assign(v, other, client.Voter), "a role at a follower")
	refuses(follower.Remove(v, own), "a removal at a follower")
	refuses(follower.Transfer(v, other), "a transfer at a follower")
	equals(must(leader.Cluster(v)), before)
	succeeds(leader.Remove(v, other))
	equals(must(leader.Cluster(v)), before[:1])
}

func nodesGetTheirRoles(v *visit) {
	first := v.embed(1)[0]
	leader := v.clientOf(first)
	for _, role := range []client.NodeRole{client.Spare, client.StandBy, client.Voter} {
		address := newAddress(loopback)
		info := client.NodeInfo{ID: dqlite.GenerateID(address), Address: address, Role: role}
		node := must(dqlite.New(info.ID, address, v.newFolder(), dqlite.WithBindAddress(address), dqlite.WithFailureDomain(info.ID)))
		succeeds(node.Start())
		v.atEnd(func() { succeeds(node.Close()) })
		equals(node.BindAddress(), address)
		succeeds(leader.Add(v, info))
		members := must(leader.Cluster(v))
		equals(members[len(members)-1], info)

		own := must(client.New(v, address))
		if role != client.Spare {
			v.eventually(func() { equals(must(own.Cluster(v)), members) })
		}
		equals(must(own.Leader(v)).Address == first.address, role == client.Voter)
		succeeds(own.Weight(v, 1<<40))
		equals(*must(own.Describe(v)), client.NodeMetadata{FailureDomain: info.ID, Weight: 1 << 40})
		succeeds(own.Close())
	}
}

func clientsFollowTheLeader(v *visit) {
	cluster := v.embed(3)
	pool := v.open(cluster[2])
	prepared := must(pool.PrepareContext(v, "INSERT INTO t VALUES (1)"))
	for round, node := range cluster {
		next := cluster[(round+1)%len(cluster)]
		requests := map[string]func() error{}
		for name, prepare := range v.requests() {
			requests[name] = prepare(v.connection(pool))
		}
		must(prepared.ExecContext(v))
		v.transfer(node, next)
		for name, request := range requests {
			err := request()
			expect(isBadConnection(name, err), "%s got the error %v", name, err)
		}
		equals(v.count(pool), round+1)
		found := must(cluster[2].FindLeader(v))
		// Only the leader can add a node.
		succeeds(found.Add(v, client.NodeInfo{ID: uint64(strangerID + round), Address: newAddress(loopback), Role: client.Spare}))
		succeeds(found.Close())
	}
}

func readyNodesKnowTheMembers(v *visit) {
	cluster := v.embed(3)
	late := v.newNode(newAddress(loopback), app.WithCluster([]string{newAddress(loopback), cluster[1].address}))
	v.start(late)
	cluster[1].stop()
	v.start(cluster[1])
	for _, node := range []*embeddedNode{late, cluster[1]} {
		store := must(client.NewYamlNodeStore(filepath.Join(node.folder, "cluster.yaml")))
		equals(addressesIn(must(store.Get(v))), append(cluster, late).addresses())
	}
}

func addressesIn(nodes []client.NodeInfo) (all []string) {
	for _, node := range nodes {
		all = append(all, node.Address)
	}
	return all
}

func storesKeepNodes(v *visit) {
	nodes := []client.NodeInfo{{ID: 1 << 63, Address: "[::1]:1", Role: client.Spare}, {ID: 2, Address: "b:2"}}
	inYaml, inSqlite := filepath.Join(v.folder, "nodes.yaml"), filepath.Join(v.folder, "nodes.db")
	for _, store := range []client.NodeStore{
		client.NewInmemNodeStore(), must(client.DefaultNodeStore(inYaml)), must(client.DefaultNodeStore(inSqlite)),
	} {
		equals(len(must(store.Get(v))), 0)
		succeeds(store.Set(v, []client.NodeInfo{{Address: "old:1"}}))
		succeeds(store.Set(v, slices.Clone(nodes)))
		// A search for the leader sorts what it gets.
		slices.Reverse(must(store.Get(v)))
		equals(addressesIn(must(store.Get(v))), addressesIn(nodes))
	}
	equals(must(must(client.NewYamlNodeStore(inYaml)).Get(v)), nodes)
	equals(addressesIn(must(must(client.DefaultNodeStore(inSqlite)).Get(v))), addressesIn(nodes))

	// Data folders of earlier releases have this form.
	succeeds(os.WriteFile(inYaml, []byte("- Address: b:2\n  ID: 2\n  Role: 1\n"), 0o600))
	equals(must(must(client.NewYamlNodeStore(inYaml)).Get(v)), []client.NodeInfo{{ID: 2, Address: "b:2", Role: client.StandBy}})
}
