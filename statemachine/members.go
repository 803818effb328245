package statemachine

import (
	"encoding/binary"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// ErrNotEnoughStarted rejects a membership change that would leave too few voters. etcd assigns it
// no status code.
var ErrNotEnoughStarted = status.Error(codes.Unknown, "etcdserver: re-configuration failed due to not enough started members")

// applyMemberChange applies a membership change, and returns the API's response for its kind. After
// an error nothing has changed.
func (m *Machine) applyMemberChange(c *logentry.MemberChange) Result {
	if c.Kind == logentry.Replace && m.isReplaced(c.Member.Replaces) {
		markReplacedAgain.Hit()
		return Result{Response: m.memberResponse(*c)}
	}
	if err := m.checkMember(*c); err != nil {
		return Result{Err: err}
	}
	m.setMember(*c)
	return Result{Response: m.memberResponse(*c)}
}

var markReplacedAgain = mark.Rare("a repair is requested again, and the state has its replacement")

// isReplaced reports whether a member has a replacement that has not started yet. A repeated
// request for that repair succeeds. No other removed member can be replaced.
func (m *Machine) isReplaced(id logentry.MemberID) bool {
	return id != 0 && slices.ContainsFunc(m.members.Rows(), func(o logentry.MemberInfo) bool {
		return o.Replaces == id && !m.HasProposed(o.ID)
	})
}

func (m *Machine) checkMember(c logentry.MemberChange) error {
	if m.removed.Has(c.Member.ID) || c.Kind >= logentry.Bootstrap && m.format < format.Admission {
		return rpctypes.ErrGRPCMemberNotFound
	}
	switch c.Kind {
	case logentry.AddVoter, logentry.AddLearner:
		return m.checkAdd(c)
	case logentry.Replace:
		if err := m.checkMember(removalOf(c.Member.Replaces)); err != nil {
			return err
		}
		return m.checkAdd(c)
	}
	old, exists := m.members.Get(c.Member)
	switch {
	case !exists, c.Kind < logentry.AddVoter, c.Kind > logentry.Replace:
		return rpctypes.ErrGRPCMemberNotFound
	case c.Kind == logentry.Promote && !old.Learner, c.Kind == logentry.Activate && !old.Pending:
		return rpctypes.ErrGRPCMemberNotLearner
	case (c.Kind == logentry.Promote || c.Kind == logentry.Activate) && old.Vacant:
		return rpctypes.ErrGRPCLearnerNotReady
	case c.Kind == logentry.Admit && (!old.Vacant || c.Member.Disk == 0):
		return rpctypes.ErrGRPCMemberExist // one disk for each member, ever
	case c.Kind == logentry.Bootstrap && (old.Vacant || old.Disk != 0):
		return rpctypes.ErrGRPCMemberExist
	case c.Kind == logentry.UpdatePeerURLs && m.peerURLTaken(c.Member):
		return rpctypes.ErrGRPCPeerURLExist
	case c.Kind == logentry.Remove && old.Votes() && m.voters() == 1:
		return ErrNotEnoughStarted // no further change could commit
	}
	return nil
}

func removalOf(id logentry.MemberID) logentry.MemberChange {
	return logentry.MemberChange{Kind: logentry.Remove, Member: logentry.MemberInfo{ID: id}}
}

func (m *Machine) checkAdd(c logentry.MemberChange) error {
	switch {
	case m.members.Has(c.Member):
		return rpctypes.ErrGRPCMemberExist
	case m.peerURLTaken(c.Member):
		return rpctypes.ErrGRPCPeerURLExist
	case c.Kind == logentry.AddLearner && c.LearnersMax > 0 && m.learners() >= c.LearnersMax:
		return rpctypes.ErrGRPCTooManyLearners
	case c.Kind == logentry.AddVoter && m.format < format.Admission && m.term > bootstrapTerm &&
		m.voters() > 1 && m.hasUnstartedVoter():
		return ErrNotEnoughStarted
	}
	return nil
}

// peerURLTaken reports whether another member has one of member's peer URLs.
func (m *Machine) peerURLTaken(member logentry.MemberInfo) (taken bool) {
	m.members.Scan(func(o logentry.MemberInfo) bool {
		taken = o.ID != member.ID && o.ID != member.Replaces &&
			slices.ContainsFunc(member.PeerURLs, func(u string) bool { return slices.Contains(o.PeerURLs, u) })
		return !taken
	})
	return taken
}

func (m *Machine) learners() (n uint64) {
	m.members.Scan(func(o logentry.MemberInfo) bool {
		if o.Learner {
			n++
		}
		return true
	})
	return n
}

// hasUnstartedVoter reports whether a voter has never proposed, which each member does at startup.
// Before format.Admission such a voter already counts, and only a quorum of the others can admit
// it. With two such voters there might be no such quorum.
func (m *Machine) hasUnstartedVoter() bool {
	return slices.ContainsFunc(m.members.Rows(), func(o logentry.MemberInfo) bool {
		return o.Votes() && !m.HasProposed(o.ID)
	})
}

// voters counts the members that count towards the quorum.
func (m *Machine) voters() (n uint64) {
	m.members.Scan(func(o logentry.MemberInfo) bool {
		if o.Votes() {
			n++
		}
		return true
	})
	return n
}

// setMember applies a change that passed checkMember.
func (m *Machine) setMember(c logentry.MemberChange) {
	member, _ := m.members.Get(c.Member)
	switch c.Kind {
	case logentry.AddVoter, logentry.AddLearner:
		member = m.newMember(c.Member, c.Kind == logentry.AddLearner)
	case logentry.Replace:
		old, _ := m.members.Get(logentry.MemberInfo{ID: c.Member.Replaces})
		m.setMember(removalOf(old.ID))
		member = m.newMember(c.Member, old.Learner)
		member.Replaces = old.ID
	case logentry.Bootstrap:
		member.Disk = c.Member.Disk
		member.Vacant = member.Disk == 0
		member.Pending = member.Vacant
	case logentry.Admit:
		member.Disk = c.Member.Disk
		member.Vacant = false
	case logentry.Activate:
		member.Pending = false
	case logentry.Promote:
		member.Learner = false
	case logentry.UpdatePeerURLs:
		member.PeerURLs = slices.Clone(c.Member.PeerURLs)
	case logentry.Remove:
		m.members.Delete(member)
		m.sessions.Delete(session{proposer: member.ID})
		m.signingKeys.Delete(signingKeys{member: member.ID})
		m.removed.Put(member.ID)
		m.beginDeparture(member)
		return
	}
	m.members.Put(member)
}

// newMember returns the row of an added member.
func (m *Machine) newMember(added logentry.MemberInfo, learner bool) logentry.MemberInfo {
	vacant := m.format >= format.Admission
	return logentry.MemberInfo{
		ID:         added.ID,
		Name:       added.Name,
		PeerURLs:   slices.Clone(added.PeerURLs),
		ClientURLs: slices.Clone(added.ClientURLs),
		Learner:    learner,
		Pending:    vacant && !learner,
		Vacant:     vacant,
	}
}

func (m *Machine) memberResponse(c logentry.MemberChange) proto.Message {
	list := pbMembers(m.members.Rows())
	switch c.Kind {
	case logentry.AddVoter, logentry.AddLearner:
		member, _ := m.members.Get(c.Member)
		return &pb.MemberAddResponse{Header: m.header(), Member: pbMember(member), Members: list}
	case logentry.Promote:
		return &pb.MemberPromoteResponse{Header: m.header(), Members: list}
	case logentry.Remove:
		return &pb.MemberRemoveResponse{Header: m.header(), Members: list}
	}
	return &pb.MemberUpdateResponse{Header: m.header(), Members: list}
}

func pbMember(o logentry.MemberInfo) *pb.Member {
	return &pb.Member{ID: o.ID, Name: o.Name, PeerURLs: o.PeerURLs, ClientURLs: o.ClientURLs, IsLearner: o.Learner}
}

func pbMembers(members []logentry.MemberInfo) []*pb.Member {
	list := make([]*pb.Member, len(members))
	for i, o := range members {
		list[i] = pbMember(o)
	}
	return list
}

// publishMember stores a member's attributes. For an unknown member, the request is a
// DepartureDone.
func (m *Machine) publishMember(r *membershippb.ClusterMemberAttrSetRequest) {
	if key, isKey := logentry.SigningKeyOf(r); isKey && m.format >= format.SigningKeys {
		m.addSigningKey(r.GetMember_ID(), key)
		return
	}
	member, ok := m.members.Get(logentry.MemberInfo{ID: r.GetMember_ID()})
	if !ok {
		m.endDeparture(r.GetMember_ID())
		return
	}
	member.Name = r.GetMemberAttributes().GetName()
	member.ClientURLs = slices.Clone(r.GetMemberAttributes().GetClientUrls())
	m.members.Put(member)
}

// SetConfState stores Raft's encoded membership for snapshots. It is opaque here, and not part of
// the state hash.
func (m *Machine) SetConfState(encoded []byte) {
	m.confState = slices.Clone(encoded)
	m.changed = true
}

// ConfState returns the last value given to SetConfState.
func (m *Machine) ConfState() []byte { return m.confState }

// Members returns the members of the cluster, ordered by id.
func (m *Machine) Members() []logentry.MemberInfo { return m.members.Rows() }

// RemovedMembers returns the sorted ids of all removed members. They are never reused.
func (m *Machine) RemovedMembers() []logentry.MemberID { return m.removed.Rows() }

// Removed reports whether the member with this id was removed.
func (m *Machine) Removed(id logentry.MemberID) bool { return m.removed.Has(id) }

// Member returns one member.
func (m *Machine) Member(id logentry.MemberID) (logentry.MemberInfo, bool) {
	return m.members.Get(logentry.MemberInfo{ID: id})
}

// Voters returns the number of voting members.
func (m *Machine) Voters() int { return int(m.voters()) }

// A removed member is departing until its farewell is applied: a request that publishes its
// attributes, and changes nothing else. Until then its vote may be needed
// (node/membership/departures.go). The list is replicated, so that a snapshot conveys it
// as the log does.

// Departing returns the departing members in order of removal. The caller must not modify the
// slice.
func (m *Machine) Departing() []logentry.MemberInfo { return m.departing }

// DepartureDone returns the request that ends a member's departure.
func DepartureDone(id logentry.MemberID) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: id, MemberAttributes: &membershippb.Attributes{}}}
}

func (h *head) beginDeparture(member logentry.MemberInfo) {
	h.departing = append(slices.Clip(h.departing), logentry.MemberInfo{ID: member.ID, PeerURLs: member.PeerURLs})
}

func (h *head) endDeparture(id logentry.MemberID) {
	h.departing = slices.DeleteFunc(slices.Clone(h.departing), func(o logentry.MemberInfo) bool { return o.ID == id })
}

// appendDeparting appends the fields that exist from format.Departures on.
func (h *head) appendDeparting(b []byte) []byte {
	if h.format.Parts().State < format.Departures {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(h.departing)))
	for _, member := range h.departing {
		b = logentry.AppendMember(b, member)
	}
	return b
}

func decodeDeparting(d *codec.Decoder) (list []logentry.MemberInfo) {
	for range d.Count() {
		list = append(list, logentry.DecodeMember(d))
	}
	return list
}
