package clusterhealth

import (
	"cmp"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/inspectpb"
)

// cluster is the evidence of all responses. It refers to members by ID.
type cluster struct {
	names      names
	responding []uint64
	leader     uint64 // 0 if no responding member has one
	// sides has the responding members by cluster ID. otherCluster are the peers at whose URLs a
	// member has found another cluster.
	sides        map[uint64][]uint64
	otherCluster []uint64
	// histories are the distinct cluster histories of the responding members.
	histories []uint64
	// missing members do not respond, and no responding member is connected to them.
	missing []uint64
	// unqueried means that a missing member was not queried, so it may just be partitioned.
	unqueried             bool
	voters, missingVoters int // without pending ones
	// unhealthy has the causes. The health of unchecked members is unknown.
	unhealthy map[uint64]string
	unchecked []uint64
	// endpointDown means that an endpoint sent no response, and endpointFailed no Activity.
	endpointDown, endpointFailed bool
}

func summarize(responses []Response) *cluster {
	c := &cluster{names: names{}, sides: map[uint64][]uint64{}, unhealthy: map[uint64]string{}}
	var members []*inspectpb.Peer
	var applied, term uint64
	for _, r := range responses {
		c.add(r)
		if r.Activity == nil {
			continue
		}
		if r.Status.GetRaftAppliedIndex() >= applied {
			applied = r.Status.GetRaftAppliedIndex()
			members = r.Activity.GetMembers()
		}
		if r.Status.GetLeader() != 0 && r.Status.GetRaftTerm() >= term {
			term = r.Status.GetRaftTerm()
			c.leader = r.Status.GetLeader()
		}
	}
	for _, m := range members {
		c.checkAlive(m, responses)
		if !slices.Contains(c.responding, m.GetId()) {
			c.checkThroughPeers(m.GetId(), responses)
		}
	}
	return c
}

// add records what one response shows by itself.
func (c *cluster) add(r Response) {
	if id := r.Status.GetHeader().GetClusterId(); id != 0 {
		c.sides[id] = append(c.sides[id], r.ID)
	}
	c.endpointDown = c.endpointDown || r.Down
	if r.Activity == nil {
		c.endpointFailed = true
		return
	}
	c.responding = append(c.responding, r.ID)
	if h := r.Activity.GetDetails().GetHistory(); h != 0 && !slices.Contains(c.histories, h) {
		c.histories = append(c.histories, h)
	}
	peers := slices.Clone(r.Activity.GetMembers())
	for _, other := range r.Activity.GetOthers() {
		if !r.peer(other.GetMember()).GetOtherCluster() { // or its "other cluster" is this one
			peers = append(peers, other.GetMembers()...)
		}
	}
	for _, p := range peers {
		c.names[p.GetId()] = cmp.Or(p.GetName(), c.names[p.GetId()])
		if p.GetOtherCluster() {
			c.otherCluster = append(c.otherCluster, p.GetId())
		}
	}
	for _, p := range r.Activity.GetProblems() {
		if rest, found := strings.CutPrefix(p.GetText(), UnhealthyPrefix); found {
			c.unhealthy[r.ID], _, _ = strings.Cut(rest, ")")
		} else if isNoLeader(p) { // a member reports this instead of the cause
			c.unhealthy[r.ID] = "no_quorum"
		}
	}
}

func (c *cluster) checkAlive(m *inspectpb.Peer, responses []Response) {
	votes := !m.GetLearner() && !m.GetPending()
	if votes {
		c.voters++
	}
	queried := false
	for _, r := range responses {
		if r.ID == m.GetId() && !r.Down || r.peer(m.GetId()).GetReached() {
			return
		}
		queried = queried || r.ID == m.GetId()
	}
	c.missing = append(c.missing, m.GetId())
	c.unqueried = c.unqueried || !queried
	if votes {
		c.missingVoters++
	}
}

// checkThroughPeers judges a member that did not respond itself. It counts as checked only if a
// peer has fetched its problems. Heartbeats can only show that it is unhealthy.
func (c *cluster) checkThroughPeers(id uint64, responses []Response) {
	checked := false
	for _, r := range responses {
		causes := []string{r.peer(id).GetHealth()}
		for _, n := range r.Activity.GetOthers() {
			if n.GetMember() == id && n.GetHealth() != "" {
				checked = true
				causes = append(causes, n.GetHealth())
			}
			causes = append(causes, findPeer(n.GetMembers(), id).GetHealth())
		}
		for _, cause := range causes {
			if cause != "" && cause != "healthy" {
				c.unhealthy[id] = cause
			}
		}
	}
	if !checked {
		c.unchecked = append(c.unchecked, id)
	}
}

// peer returns a member as the responding one sees it, or nil.
func (r Response) peer(id uint64) *inspectpb.Peer { return findPeer(r.Activity.GetMembers(), id) }

func findPeer(peers []*inspectpb.Peer, id uint64) *inspectpb.Peer {
	for _, p := range peers {
		if p.GetId() == id {
			return p
		}
	}
	return nil
}

func (c *cluster) quorumLost() bool {
	return c.missingVoters > 0 && c.voters-c.missingVoters <= c.voters/2
}
