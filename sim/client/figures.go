package client

import (
	"fmt"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/story"
)

// figures is what is known of the members, and what they say of themselves is held to.
type figures struct {
	run    *Clients
	leader map[uint64]uint64 // by term; looked up, never ranged
}

const promiseFigures = "a member tells the truth about itself"

// outset is how a member was as a call began.
type outset struct {
	// term is the oldest that a header may have: a call takes several steps, and its header may be
	// of any of them. It is 0 at a member that has yet to join or found its cluster.
	term      uint64
	published int // see cluster.Process
}

// termOfAnswer is an outset's term where the header has to be of the moment of the answer.
const termOfAnswer = math.MaxUint64

func (f *figures) now(res *cluster.Process) outset {
	return outset{res.Member.Status().Term, res.Published}
}

// said sees an answer as a member gives it, in a turn. index is the last entry applied in the state
// that the answer was made from; 0: nobody says.
func (f *figures) said(s *cluster.Seat, value any, index uint64, since outset) {
	m, ok := value.(proto.Message)
	if !ok || s.Process == nil {
		return
	}
	wrong := func(format string, args ...any) {
		f.run.Failf(promiseFigures, "%s answers %v: %s", s.Name, story.Text{Message: m}, fmt.Sprintf(format, args...))
	}
	h, term := HeaderOf(m), s.Process.Member.Status().Term
	switch {
	case h == nil:
		return
	case h.GetClusterId() != f.run.Setup.Node.ClusterID:
		wrong("its header names cluster %x, not %x", h.GetClusterId(), f.run.Setup.Node.ClusterID)
	case h.GetMemberId() != uint64(s.Peer.ID):
		wrong("its header names member %x, not %x", h.GetMemberId(), s.Peer.ID)
	case h.GetRaftTerm() < min(since.term, term) || h.GetRaftTerm() > term:
		wrong("its header has term %d, and it is in %d", h.GetRaftTerm(), term)
	}
	switch r := m.(type) {
	case *pb.StatusResponse:
		f.status(s, r, wrong)
	case *pb.MemberListResponse:
		f.members(s, r, index, since.published, wrong)
	case *pb.HashResponse:
		if hash, known := f.run.Checks.States.At(index); known && r.GetHash() != uint32(hash)^uint32(hash>>32) {
			wrong("the hash of the state after entry %d is %x", index, hash)
		}
	}
}

func (f *figures) status(s *cluster.Seat, r *pb.StatusResponse, wrong func(string, ...any)) {
	applied := f.run.Checks.Reached(s.Process)
	now := f.run.Rosters.At(applied)
	leaderless := slices.Contains(r.GetErrors(), "etcdserver: no leader")
	switch {
	case r.GetRaftTerm() != r.GetHeader().GetRaftTerm():
		wrong("its term is %d", r.GetHeader().GetRaftTerm())
	case applied > 0 && r.GetRaftAppliedIndex() != applied:
		wrong("it has applied entry %d", applied)
	case r.GetRaftIndex() < r.GetRaftAppliedIndex():
		wrong("it has applied more than is committed")
	case r.GetLeader() != 0 && f.leader[r.GetRaftTerm()] != r.GetLeader():
		wrong("the leader of term %d is %x", r.GetRaftTerm(), f.leader[r.GetRaftTerm()])
	case leaderless && r.GetLeader() != 0:
		wrong("its errors and its leader contradict each other")
	case r.GetDbSizeQuota() != f.run.Gate.Limits.QuotaBytes:
		wrong("its quota is %d", f.run.Gate.Limits.QuotaBytes)
	case applied > 0 && r.GetIsLearner() != now.ListsAsLearner(uint64(s.Peer.ID)):
		wrong("it learns or votes")
	}
}

// members holds a list of all members to what is known of them. Its answer is at least as new as what the member has applied, also what it has published itself.
func (f *figures) members(from *cluster.Seat, r *pb.MemberListResponse, index uint64, life int, wrong func(string, ...any)) {
	now := f.run.Rosters.At(index)
	if len(r.GetMembers()) != len(now.Voters)+len(now.Learners) {
		wrong("after entry %d there are voters %x and learners %x", index, now.Voters, now.Learners)
	}
	for _, m := range r.GetMembers() {
		if !now.Has(m.GetID()) || m.GetIsLearner() != now.ListsAsLearner(m.GetID()) {
			wrong("after entry %d there are voters %x and learners %x", index, now.Voters, now.Learners)
		}
	}
	if f.run.MembersChange() {
		return // members are moved, too
	}
	for _, m := range r.GetMembers() {
		if !slices.ContainsFunc(f.run.Seats, func(s *cluster.Seat) bool {
			return uint64(s.Peer.ID) == m.GetID() && s.Peer.Name == m.GetName() && (f.run.Setup.Ways || slices.Equal(s.Peer.PeerURLs, m.GetPeerURLs())) && !m.GetIsLearner()
		}) {
			wrong("there is no member %v", m)
		}
		if life > 0 && m.GetID() == uint64(from.Peer.ID) && !slices.Equal(m.GetClientURLs(), from.ClientURLs(life)) {
			wrong("it has published %v, and was answered", from.ClientURLs(life))
		}
	}
}
