package logentry

import (
	"encoding/binary"
	"errors"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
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

	// The remaining fields are zero for a member that was added before format.Admission.

	// Pending marks a voter that does not count yet. The API lists it as a voter, and Raft treats it
	// as a learner until it has caught up.
	Pending bool
	// Vacant reports that no disk has been admitted to run this member yet.
	Vacant bool
	// Disk identifies the only disk that may ever run this member.
	Disk uint64
	// Replaces is the member whose place this one took in a repair, or 0.
	Replaces MemberID
}

// Votes reports whether the member counts towards the quorum.
func (m MemberInfo) Votes() bool { return !m.Learner && !m.Pending }

// The flags of an encoded member. Before format.Admission the byte is 0 or flagLearner.
const (
	flagLearner = 1 << iota
	flagPending
	flagVacant
	flagDisk     // a varint follows
	flagReplaces // a varint follows
	flagsEnd
)

// AppendMember appends the encoding of m.
func AppendMember(b []byte, m MemberInfo) []byte {
	b = binary.AppendUvarint(b, m.ID)
	b = codec.AppendString(b, m.Name)
	b = codec.AppendStrings(b, m.PeerURLs)
	b = codec.AppendStrings(b, m.ClientURLs)
	flags := flagIf(m.Learner, flagLearner) | flagIf(m.Pending, flagPending) |
		flagIf(m.Vacant, flagVacant) | flagIf(m.Disk != 0, flagDisk) |
		flagIf(m.Replaces != 0, flagReplaces)
	b = append(b, flags)
	if m.Disk != 0 {
		b = binary.AppendUvarint(b, m.Disk)
	}
	if m.Replaces != 0 {
		b = binary.AppendUvarint(b, m.Replaces)
	}
	return b
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// DecodeMember decodes the output of AppendMember.
func DecodeMember(d *codec.Decoder) MemberInfo {
	m := MemberInfo{
		ID:         d.Uvarint(),
		Name:       d.Text(),
		PeerURLs:   d.Texts(),
		ClientURLs: d.Texts(),
	}
	flags := d.Byte()
	if flags >= flagsEnd {
		d.Fail()
	}
	m.Learner = flags&flagLearner != 0
	m.Pending = flags&flagPending != 0
	m.Vacant = flags&flagVacant != 0
	if flags&flagDisk != 0 {
		m.Disk = d.Uvarint()
	}
	if flags&flagReplaces != 0 {
		m.Replaces = d.Uvarint()
	}
	return m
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

	// The kinds below need format.Admission.

	// Bootstrap records the disk of an initial member at bootstrap. Without a Disk, the member was
	// absent, and becomes vacant and pending.
	Bootstrap
	// Admit assigns a Disk to a vacant member.
	Admit
	// Activate makes a pending voter count.
	Activate
	// Replace removes the member Member.Replaces, and adds Member in its role.
	Replace
)

// MemberChange is a membership change.
type MemberChange struct {
	Kind   MemberChangeKind
	Member MemberInfo // Promote and Remove use only the ID; UpdatePeerURLs also the PeerURLs
	// LearnersMax limits the number of learners after an AddLearner; 0 means no limit. The entry
	// carries the proposer's limit, because a change must have the same effect on every member.
	LearnersMax uint64
	// By is the caller. It is encoded in Proposal.Callers, so it is zero in a decoded change.
	By Caller
}

// RaftKind returns the kind of the change as Raft sees it. It only labels the entry: Raft's
// configuration follows from the members after the change.
func (c *MemberChange) RaftKind() MemberChangeKind {
	switch c.Kind {
	case Promote, Activate:
		return AddVoter
	case Bootstrap, Admit:
		return UpdatePeerURLs
	case Replace:
		return AddLearner
	}
	return c.Kind
}

// ErrChangeDisagrees reports a Raft configuration change that does not match its proposal.
var ErrChangeDisagrees = errors.New(
	"statemachine: a configuration change and its envelope disagree")

// DecodeChange decodes the proposal in the context of a Raft configuration change. kind and id are
// the change's type and node ID; kind is AddVoter, AddLearner, Remove or UpdatePeerURLs.
//
// It returns ErrChangeDisagrees unless the proposal is a membership change with the same RaftKind
// and member ID. Its other errors are those of Decode.
func DecodeChange(
	kind MemberChangeKind, id MemberID, context []byte, known format.Version,
) (*Proposal, error) {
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
	if c.Kind < AddVoter || c.Kind > Replace {
		d.Fail()
	}
	return c
}
