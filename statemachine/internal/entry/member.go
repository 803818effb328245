package entry

import (
	"encoding/binary"
	"errors"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
)

// MemberID is a member's Raft ID. It is a plain uint64, as the state machine does not depend on the
// types of package node.
type MemberID = uint64

// MemberInfo is the replicated description of a member.
type MemberInfo struct {
	ID         MemberID
	Name       string // empty until the member has published its attributes
	PeerURLs   []string
	ClientURLs []string // empty until the member has published its attributes
	Learner    bool
}

// AppendMember appends the encoding of m.
func AppendMember(b []byte, m MemberInfo) []byte {
	b = binary.AppendUvarint(b, m.ID)
	b = codec.AppendString(b, m.Name)
	b = codec.AppendStrings(b, m.PeerURLs)
	b = codec.AppendStrings(b, m.ClientURLs)
	return codec.AppendBool(b, m.Learner)
}

// DecodeMember decodes the output of AppendMember.
func DecodeMember(d *codec.Decoder) MemberInfo {
	return MemberInfo{
		ID:         d.Uvarint(),
		Name:       d.Text(),
		PeerURLs:   d.Texts(),
		ClientURLs: d.Texts(),
		Learner:    d.Bool(),
	}
}

// MemberChangeKind is the operation of a MemberChange.
type MemberChangeKind uint8

// Kinds of membership changes. The values are on disk and on the wire.
const (
	AddVoter MemberChangeKind = 1 + iota
	AddLearner
	Promote
	Remove
	UpdatePeerURLs
)

// MemberChange is a membership change.
type MemberChange struct {
	Kind   MemberChangeKind
	Member MemberInfo // Promote and Remove use only the ID; UpdatePeerURLs also the PeerURLs
	// LearnersMax limits the number of learners after an AddLearner; 0 means no limit. The entry
	// carries the proposer's limit, because a change must have the same effect on every member.
	LearnersMax uint64
	// By is the caller. It is encoded in Envelope.Callers, so it is zero in a decoded change.
	By Caller
}

// RaftKind returns the kind of the change as Raft sees it. To Raft, a promotion is an AddVoter.
func (c *MemberChange) RaftKind() MemberChangeKind {
	if c.Kind == Promote {
		return AddVoter
	}
	return c.Kind
}

// ErrChangeDisagrees reports a Raft configuration change that does not match its envelope.
var ErrChangeDisagrees = errors.New(
	"statemachine: a configuration change and its envelope disagree")

// DecodeChange decodes the envelope in the context of a Raft configuration change. kind and id are
// the change's type and node ID; kind is AddVoter, AddLearner, Remove or UpdatePeerURLs.
//
// It returns ErrChangeDisagrees unless the envelope is a membership change with the same RaftKind
// and member ID. Its other errors are those of Decode.
func DecodeChange(
	kind MemberChangeKind, id MemberID, context []byte, known format.Version,
) (*Envelope, error) {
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

func (c *MemberChange) append(b []byte) []byte {
	b = append(b, byte(c.Kind))
	b = AppendMember(b, c.Member)
	return binary.AppendUvarint(b, c.LearnersMax)
}

func decodeMemberChange(d *codec.Decoder) MemberChange {
	c := MemberChange{
		Kind:        MemberChangeKind(d.Byte()),
		Member:      DecodeMember(d),
		LearnersMax: d.Uvarint(),
	}
	if c.Kind < AddVoter || c.Kind > UpdatePeerURLs {
		d.Fail()
	}
	return c
}
