package tours

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	dqlite "github.com/canonical/go-dqlite/v3"
	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
)

const (
	voter, standBy, spare = client.Voter, client.StandBy, client.Spare

	quickAdjustment = 100 * time.Millisecond
)

func TestRoles(t *testing.T) {
	run(t, "a role goes to a free failure domain, and then to the lowest weight", candidatesAreRanked)
	run(t, "adjustments end with the configured roles", adjustmentsConverge)
	run(t, "joiners take the roles that are missing, and hand them over", rolesAreHandedOver)
	run(t, "a leader hands over to a voter that is online", offlineVotersArePassed)
	run(t, "the leader replaces members that are gone, and calls the product's hook", lostRolesAreReplaced)
}

func rolesAreHandedOver(v *visit) {
	cluster := v.embed(6, app.WithStandBys(1))
	equals(v.rolesAt(cluster[0]), []client.NodeRole{voter, voter, voter, standBy, spare, spare})
	succeeds(v.clientOf(cluster[4]).Weight(v, 1))
	succeeds(cluster[4].Handover(v))
	succeeds(cluster[3].Handover(v))
	cluster[3].stop()
	equals(v.rolesAt(cluster[0]), []client.NodeRole{voter, voter, voter, spare, spare, standBy})
	succeeds(cluster[1].Handover(v))
	cluster[1].stop()
	equals(v.rolesAt(cluster[0]), []client.NodeRole{voter, spare, voter, spare, spare, voter})

	// Each transfer of the leadership begins a term, and interrupts all clients.
	succeeds(cluster[0].Handover(v))
	cluster[0].stop()
	v.exec(v.open(cluster[5]), "INSERT INTO t VALUES (1)")
	v.eventually(func() {
		equals(v.rolesAt(cluster[5]), []client.NodeRole{spare, spare, voter, spare, voter, voter})
	})
	cluster[5].stop()
	equals(must(dqlite.ReadLastEntryInfo(cluster[5].folder)).Term, must(dqlite.ReadLastEntryInfo(cluster[1].folder)).Term+1)
}

// The cluster is idle, so raft takes the stopped voter to be as up to date as the other.
func offlineVotersArePassed(v *visit) {
	cluster := v.embed(3)
	for _, node := range cluster {
		v.eventually(func() { equals(v.rolesAt(node), []client.NodeRole{voter, voter, voter}) })
	}
	cluster[1].stop()
	succeeds(cluster[0].Handover(v))
	equals(must(v.leaderOf(cluster.addresses()).Leader(v)).ID, cluster[2].ID())
}

func lostRolesAreReplaced(v *visit) {
	var leaderInHook atomic.Uint64
	hook := func(leader client.NodeInfo, _ []client.NodeInfo) error {
		leaderInHook.Store(leader.ID)
		return errors.New("an error of the hook stops no adjustment")
	}
	cluster := v.embed(1, app.WithStandBys(1), app.WithRolesAdjustmentFrequency(quickAdjustment), app.WithRolesAdjustmentHook(hook))
	for range 4 {
		cluster = v.grow(cluster, v.newNode(newAddress(loopback), app.WithStandBys(1)))
	}
	reaches := func(roles ...client.NodeRole) {
		v.eventually(func() { equals(v.rolesAt(cluster[0]), roles) })
	}
	reaches(voter, voter, voter, standBy, spare)
	cluster[3].stop()
	reaches(voter, voter, voter, spare, standBy)
	cluster[1].stop()
	reaches(voter, spare, voter, spare, voter)
	v.eventually(func() { equals(leaderInHook.Load(), cluster[0].ID()) })
}
