package client

import (
	"fmt"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
)

// statusChecker checks the members' reports about themselves against the simulator's knowledge.
type statusChecker struct {
	run          *Clients
	leaderByTerm map[uint64]uint64 // never iterated
}

const invariantStatus = "a member reports its status correctly"

// callStart is a member's state when a call started.
type callStart struct {
	// term is the oldest that the response header may have, as the header may come from any step of
	// the call. It is 0 before the member joins or bootstraps.
	term      uint64
	published int // see cluster.Process
}

// currentTerm, as callStart.term, requires the term at the time of the response.
const currentTerm = math.MaxUint64

func (c *statusChecker) captureStart(process *cluster.Process) callStart {
	return callStart{process.Member.Status().Term, process.Published}
}

// checkResponse checks a response as the member sends it, in a turn. index is the applied index of
// the state that it was read from, or 0 if unknown.
func (c *statusChecker) checkResponse(
	s *cluster.Replica, value any, index uint64, start callStart,
) {
	m, ok := value.(proto.Message)
	if !ok || s.Process == nil {
		return
	}
	failf := func(format string, args ...any) {
		c.run.Failf(invariantStatus, "%s responds %v: %s", s.Name, story.Text{Message: m}, fmt.Sprintf(format, args...))
	}
	h, term := HeaderOf(m), s.Process.Member.Status().Term
	switch {
	case h == nil:
		return
	case h.GetClusterId() != c.run.Setup.Node.ClusterID:
		failf("its header names cluster %x, not %x", h.GetClusterId(), c.run.Setup.Node.ClusterID)
	case h.GetMemberId() != uint64(s.Peer.ID):
		failf("its header names member %x, not %x", h.GetMemberId(), s.Peer.ID)
	case h.GetRaftTerm() < min(start.term, term) || h.GetRaftTerm() > term:
		failf("its header has term %d, but it is in term %d", h.GetRaftTerm(), term)
	}
	switch r := m.(type) {
	case *pb.StatusResponse:
		c.checkStatus(s, r, failf)
	case *pb.MemberListResponse:
		c.checkMemberList(s, r, index, start.published, failf)
	case *pb.HashResponse:
		if hash, known := c.run.Checks.States.At(index); known && r.GetHash() != uint32(hash)^uint32(hash>>32) {
			failf("the hash of the state after entry %d is %x", index, hash)
		}
	}
}

func (c *statusChecker) checkStatus(s *cluster.Replica, r *pb.StatusResponse, failf func(string, ...any)) {
	applied := c.run.Checks.AppliedIndex(s.Process)
	roster := c.run.Memberships.At(applied)
	leaderless := slices.Contains(r.GetErrors(), "etcdserver: no leader")
	switch {
	case r.GetRaftTerm() != r.GetHeader().GetRaftTerm():
		failf("its term is %d", r.GetHeader().GetRaftTerm())
	case applied > 0 && r.GetRaftAppliedIndex() != applied:
		failf("it has applied entry %d", applied)
	case r.GetRaftIndex() < r.GetRaftAppliedIndex():
		failf("it has applied more than is committed")
	case r.GetLeader() != 0 && c.leaderByTerm[r.GetRaftTerm()] != r.GetLeader():
		failf("the leader of term %d is %x", r.GetRaftTerm(), c.leaderByTerm[r.GetRaftTerm()])
	case leaderless && r.GetLeader() != 0:
		failf("its errors and its leader contradict each other")
	case r.GetDbSizeQuota() != c.run.Admitter.Limits.QuotaBytes:
		failf("its quota is %d", c.run.Admitter.Limits.QuotaBytes)
	case applied > 0 && r.GetIsLearner() != roster.ListsAsLearner(uint64(s.Peer.ID)):
		failf("its learner flag is wrong")
	}
}

// checkMemberList checks a member list against the membership at index. The list must also reflect
// the client URLs that the member has published.
func (c *statusChecker) checkMemberList(from *cluster.Replica, r *pb.MemberListResponse, index uint64, published int, failf func(string, ...any)) {
	roster := c.run.Memberships.At(index)
	if len(r.GetMembers()) != len(roster.Voters)+len(roster.Learners) {
		failf("after entry %d there are voters %x and learners %x", index, roster.Voters, roster.Learners)
	}
	for _, m := range r.GetMembers() {
		if !roster.Has(m.GetID()) || m.GetIsLearner() != roster.ListsAsLearner(m.GetID()) {
			failf("after entry %d there are voters %x and learners %x", index, roster.Voters, roster.Learners)
		}
	}
	if c.run.MembersChange() {
		return // peer URLs change too
	}
	for _, m := range r.GetMembers() {
		if !slices.ContainsFunc(c.run.Replicas, func(s *cluster.Replica) bool {
			return uint64(s.Peer.ID) == m.GetID() && s.Peer.Name == m.GetName() && (c.run.Setup.DialByAddress || slices.Equal(s.Peer.PeerURLs, m.GetPeerURLs())) && !m.GetIsLearner()
		}) {
			failf("there is no member %v", m)
		}
		if published > 0 && m.GetID() == uint64(from.Peer.ID) && !slices.Equal(m.GetClientURLs(), from.ClientURLs(published)) {
			failf("it has already published the client URLs %v", from.ClientURLs(published))
		}
	}
}
