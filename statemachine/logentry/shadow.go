package logentry

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/statemachine/codec"
)

// followField is the protobuf field number of a Follow, next to readSetField.
const followField = 9001

// FollowKind is the operation of a Follow. The values are on disk.
type FollowKind uint8

// The kinds, with the fields of Follow that each uses. The leader proposes the first group.
const (
	// FollowBegin makes an empty cluster a shadow of Source.
	FollowBegin FollowKind = 1 + iota
	// FollowChanges replicates Changes from the source. In a copy, Revision is the end of the
	// source's last gap, or 0. From format version GuardedShadows on, it first stores Leases.
	FollowChanges
	// FollowCompact compacts to Revision.
	FollowCompact
	// FollowLeases stores Leases. A lease without a TTL is removed, unless it has keys.
	FollowLeases
	// FollowUsers replaces all users and roles with Auth.
	FollowUsers
	// FollowSurvey records Source.
	FollowSurvey
	// FollowEqual records that the hashes matched at Revision, except for the minority in Text.
	FollowEqual
	// FollowError records Text as the leader's current error.
	FollowError
	// FollowStop stops replication, for the reason in Text.
	FollowStop
	// FollowTransition enters the phase To; for Frozen, at Revision. A transition to the current
	// phase changes nothing, and confirms that this phase is current.
	FollowTransition

	// FollowPromote starts a promotion, with a deadline as in FollowRenew. An operator requests
	// this kind and the next five.
	FollowPromote
	// FollowConfirm confirms that the source stays stopped, as observed in Step.
	FollowConfirm
	// FollowAbort aborts a promotion.
	FollowAbort
	// FollowForce promotes immediately, and skips Revision revisions.
	FollowForce

	// FollowRenew resets the deadline to Revision milliseconds. This kind and the following ones
	// require format version FileNames.
	FollowRenew
	// FollowAttest declares Source.Members stopped, for the promotion that Step belongs to.
	FollowAttest
	// FollowCancel is the leader's abort of Step, for the reason in Text.
	FollowCancel
	// FollowPreflight records the leader's failed preflight checks in Text.
	FollowPreflight

	// FollowRootOnly sets Following.RootOnly if Revision is not 0, and otherwise clears it. It
	// requires format version GuardedShadows.
	FollowRootOnly
)

// Follow is a request that changes the state of a shadow. It travels as an unknown field of etcd's
// request message. All fields are encoded in the order of their declaration, for every kind.
type Follow struct {
	Kind FollowKind
	// Step is the Following.Step in which the leases, users, hash or transition were determined.
	Step     uint64
	To       Phase
	Revision int64
	Text     string
	Source   Source
	Leases   []Lease
	Auth     ImportedAuth
	Changes  Changes
}

// Request returns the request to propose.
func (f *Follow) Request() *pb.InternalRaftRequest {
	b := binary.AppendUvarint([]byte{byte(f.Kind)}, f.Step)
	b = append(b, byte(f.To))
	b = binary.AppendVarint(b, f.Revision)
	b = codec.AppendString(b, f.Text)
	b = AppendSource(b, &f.Source)
	b = binary.AppendUvarint(b, uint64(len(f.Leases)))
	for _, l := range f.Leases {
		b = AppendLease(b, l)
	}
	b = f.Auth.append(b)
	b = f.Changes.append(b)
	r := new(pb.InternalRaftRequest)
	r.ProtoReflect().SetUnknown(
		protowire.AppendBytes(protowire.AppendTag(nil, followField, protowire.BytesType), b))
	return r
}

// FollowOf returns the Follow that r carries, or nil if it has none or a malformed one. The result
// shares r's memory.
func FollowOf(r *pb.InternalRaftRequest) *Follow {
	unknown := r.ProtoReflect().GetUnknown()
	number, wireType, n := protowire.ConsumeTag(unknown)
	if n < 0 || number != followField || wireType != protowire.BytesType {
		return nil
	}
	field := codec.NewDecoder(unknown[n:])
	d := codec.NewDecoder(field.Bytes())
	f := &Follow{
		Kind:     FollowKind(d.Byte()),
		Step:     d.Uvarint(),
		To:       DecodePhase(d),
		Revision: d.Varint(),
		Text:     d.Text(),
		Source:   DecodeSource(d),
	}
	for range d.Count() {
		f.Leases = append(f.Leases, DecodeLease(d))
	}
	f.Auth = decodeImportedAuth(d)
	f.Changes = decodeChanges(d)
	if d.Err() != nil || f.Kind < FollowBegin || f.Kind > FollowRootOnly {
		return nil
	}
	return f
}

// String describes the request, without keys, values or secrets.
func (f *Follow) String() string {
	switch c := &f.Changes; f.Kind {
	case FollowChanges:
		return fmt.Sprintf("follow: %d changes after revision %d, piece %d (copied: %v, more: %v)",
			len(c.List), c.After, c.Piece, c.Copied, c.More)
	case FollowTransition:
		return fmt.Sprintf("follow: from step %d to the phase %v", f.Step, f.To)
	case FollowLeases:
		return fmt.Sprintf("follow: level %d leases", len(f.Leases))
	}
	return "follow: " + followDescriptions[f.Kind] + f.Text
}

var followDescriptions = [...]string{
	FollowBegin:     "begin",
	FollowCompact:   "compact",
	FollowUsers:     "level the users",
	FollowSurvey:    "a survey",
	FollowEqual:     "hashes are equal",
	FollowError:     "trouble: ",
	FollowStop:      "stop: ",
	FollowPromote:   "promote",
	FollowConfirm:   "the source stays stopped",
	FollowAbort:     "call the promotion off",
	FollowForce:     "promote by force",
	FollowRenew:     "renew the deadline",
	FollowAttest:    "members are stopped",
	FollowCancel:    "cancel: ",
	FollowPreflight: "preflight: ",
	FollowRootOnly:  "whether only root is served",
}
