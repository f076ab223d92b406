package tours

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
)

// These checks give drawn clusters to app.RolesChanges, which LXD and Incus call by themselves.

const (
	drawnClusters = 2000
	leaderID      = 1
	noChange      = client.NodeRole(-1)
	// No drawn cluster needs so many changes.
	maxAdjustments = 100
)

type drawnCluster struct{ app.RolesChanges }

// drawCluster returns one to nine members in up to four failure domains. A fifth of the followers are offline.
func drawCluster(seed int) drawnCluster {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	config := app.RolesConfig{Voters: 3 + 2*random.IntN(2), StandBys: random.IntN(4)}
	state, domains := map[client.NodeInfo]*client.NodeMetadata{}, 1+random.Uint64N(4)
	for position := range 1 + random.Uint64N(9) {
		node := client.NodeInfo{ID: leaderID + position, Role: client.NodeRole(random.IntN(3))}
		metadata := &client.NodeMetadata{FailureDomain: random.Uint64N(domains), Weight: random.Uint64N(3)}
		if node.ID == leaderID {
			node.Role = voter
		} else if random.IntN(5) == 0 {
			metadata = nil
		}
		state[node] = metadata
	}
	return drawnCluster{app.RolesChanges{Config: config, State: state}}
}

// String lists each member as its id, its role, and {domain weight} if it is online.
func (c drawnCluster) String() string {
	var members []string
	for node, metadata := range c.State {
		members = append(members, fmt.Sprint(node.ID, " ", node.Role, " ", metadata))
	}
	slices.Sort(members)
	return fmt.Sprintf("%+v %q", c.Config, members)
}

func (c drawnCluster) online(roles ...client.NodeRole) (nodes []client.NodeInfo) {
	for node, metadata := range c.State {
		if metadata != nil && slices.Contains(roles, node.Role) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// byDomain counts these nodes in each failure domain.
func (c drawnCluster) byDomain(nodes []client.NodeInfo) map[uint64]int {
	counts := map[uint64]int{}
	for _, node := range nodes {
		counts[c.State[node].FailureDomain]++
	}
	return counts
}

func without(nodes []client.NodeInfo, id uint64) []client.NodeInfo {
	return slices.DeleteFunc(nodes, func(node client.NodeInfo) bool { return node.ID == id })
}

// eligible returns the nodes that can be promoted to this role.
func (c drawnCluster) eligible(role client.NodeRole) []client.NodeInfo {
	switch role {
	case voter:
		return c.online(standBy, spare)
	case standBy:
		return c.online(spare)
	}
	return nil
}

// expectBestPromotion takes the nodes that keep the role as holders.
func (c drawnCluster) expectBestPromotion(chosen client.NodeInfo, role client.NodeRole, holders []client.NodeInfo) {
	expect(slices.Contains(c.eligible(role), chosen), "%d becomes a %v in %v", chosen.ID, role, c)
	taken := c.byDomain(holders)
	isFree := func(node client.NodeInfo) bool { return taken[c.State[node].FailureDomain] == 0 }
	for _, other := range c.eligible(role) {
		isBetter := isFree(other)
		if isFree(other) == isFree(chosen) {
			isBetter = c.State[other].Weight < c.State[chosen].Weight
		}
		expect(!isBetter, "%d becomes a %v before %d in %v", chosen.ID, role, other.ID, c)
	}
}

// The heaviest follower in a domain with the most voting followers loses its vote.
func (c drawnCluster) expectBestDemotion(chosen client.NodeInfo) {
	followers := without(c.online(voter), leaderID)
	counts, own := c.byDomain(followers), c.State[chosen]
	for _, other := range followers {
		metadata := c.State[other]
		isBetter := counts[metadata.FailureDomain] > counts[own.FailureDomain]
		if metadata.FailureDomain == own.FailureDomain {
			isBetter = metadata.Weight > own.Weight
		}
		expect(!isBetter, "%d loses its vote before %d in %v", chosen.ID, other.ID, c)
	}
}

func candidatesAreRanked(*visit) {
	for seed := range drawnClusters {
		c := drawCluster(seed)
		for _, node := range c.online(voter, standBy, spare) {
			role, candidates := c.Handover(node.ID)
			if len(c.eligible(node.Role)) == 0 {
				equals(role, noChange)
				continue
			}
			equals(role, node.Role)
			c.expectBestPromotion(candidates[0], role, without(c.online(role), node.ID))
		}
		role, candidates := c.Adjust(leaderID)
		if role == voter || role == standBy {
			c.expectBestPromotion(candidates[0], role, c.online(role))
		} else if role == spare && slices.Contains(c.online(voter), candidates[0]) {
			c.expectBestDemotion(candidates[0])
		}
		role, _ = c.Handover(strangerID)
		equals(role, noChange)
		equals(c.Assume(strangerID), noChange)
	}
}

func (c drawnCluster) adjustFully() {
	for range maxAdjustments {
		role, candidates := c.Adjust(leaderID)
		if role == noChange {
			return
		}
		node, metadata := candidates[0], c.State[candidates[0]]
		expect(node.ID != leaderID, "the leader becomes a %v in %v", role, c)
		delete(c.State, node)
		node.Role = role
		c.State[node] = metadata
	}
	expect(false, "the adjustments never end in %v", c)
}

func adjustmentsConverge(*visit) {
	for seed := range drawnClusters {
		c := drawCluster(seed)
		c.adjustFully()
		all, voters, standBys := c.online(voter, standBy, spare), c.online(voter), c.online(standBy)
		if len(c.State) < 3 {
			expect(len(voters) == 1, "two members keep two voters: %v", c)
			continue
		}
		expect(len(voters) == min(len(all), c.Config.Voters), "they end with %d voters: %v", len(voters), c)
		expect(len(standBys) == min(len(all)-len(voters), c.Config.StandBys), "they end with %d stand-bys: %v", len(standBys), c)
		expect(len(c.byDomain(voters)) == min(len(voters), len(c.byDomain(all))), "a domain has no voter: %v", c)
		isComplete := len(voters) == c.Config.Voters && len(standBys) == c.Config.StandBys
		for node, metadata := range c.State {
			expect(!isComplete || metadata != nil || node.Role == spare, "%d is offline, and keeps its role: %v", node.ID, c)
		}
	}
}
