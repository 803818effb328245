package entry

import (
	"encoding/binary"
	"errors"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
)

// ErrChangeDisagrees is about a configuration change whose two halves, raft's and the envelope, are not about the same.
var ErrChangeDisagrees = errors.New("statemachine: a configuration change and its envelope disagree")

// DecodeChange reads the envelope that a change of raft's configuration carries. kind and id are what raft's half of it says: AddVoter, AddLearner, Remove or
// UpdatePeerURLs, and whom it concerns. The envelope must say the same, where a promotion is an AddVoter: else, or where its body is another one, it
// fails with ErrChangeDisagrees. Other errors are those of Decode.
func DecodeChange(kind MemberChangeKind, id MemberID, context []byte, known format.Version) (*Envelope, error) {
	if isLegacyChange(context) {
		return decodeLegacyChange(kind, id, context)
	}
	e, err := Decode(context, known)
	if err != nil {
		return nil, err
	}
	if e.Change == nil || e.Change.RaftKind() != kind || e.Change.Member.ID != id {
		return nil, ErrChangeDisagrees
	}
	return e, nil
}

// RaftKind is the kind of change that this one is to raft, which knows no promotions.
func (c *MemberChange) RaftKind() MemberChangeKind {
	if c.Kind == Promote {
		return AddVoter
	}
	return c.Kind
}

// MemberID is a cluster member's id, as raft knows it. The same as uint64: this package knows nothing of node's types.
type MemberID = uint64

// MemberInfo is what the log tells of one member of the cluster.
type MemberInfo struct {
	ID         MemberID
	Name       string // empty until the member has published itself
	PeerURLs   []string
	ClientURLs []string // empty until the member has published itself
	Learner    bool
}

// MemberChangeKind is what a MemberChange does.
type MemberChangeKind uint8

// Kinds of membership changes. The numbers are on disk and on the wire.
const (
	AddVoter MemberChangeKind = 1 + iota
	AddLearner
	Promote
	Remove
	UpdatePeerURLs
)

// MemberChange is a change of the cluster's membership.
type MemberChange struct {
	Kind   MemberChangeKind
	Member MemberInfo // Promote and Remove need the ID only, UpdatePeerURLs also the PeerURLs
	// LearnersMax bounds the learners after an AddLearner; 0 is no bound. It is the proposer's limit: a change must mean
	// the same on every member.
	LearnersMax uint64
	// By is on whose behalf it is proposed. It travels in the envelope: one that was decoded has none here.
	By Caller
}

func (c *MemberChange) append(b []byte) []byte {
	return binary.AppendUvarint(AppendMember(append(b, byte(c.Kind)), c.Member), c.LearnersMax)
}

func decodeMemberChange(d *codec.Decoder) MemberChange {
	c := MemberChange{Kind: MemberChangeKind(d.Byte()), Member: DecodeMember(d), LearnersMax: d.Uvarint()}
	if c.Kind < AddVoter || c.Kind > UpdatePeerURLs {
		d.Fail()
	}
	return c
}

func AppendMember(b []byte, o MemberInfo) []byte {
	b = codec.AppendString(binary.AppendUvarint(b, o.ID), o.Name)
	return codec.AppendBool(codec.AppendStrings(codec.AppendStrings(b, o.PeerURLs), o.ClientURLs), o.Learner)
}

func DecodeMember(d *codec.Decoder) MemberInfo {
	return MemberInfo{ID: d.Uvarint(), Name: d.Text(), PeerURLs: d.Texts(), ClientURLs: d.Texts(), Learner: d.Bool()}
}
