package entry

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/internal/codec"
)

// FollowKind is what a Follow does. The numbers are on disk.
type FollowKind uint8

// The kinds, each with the fields that it has. The leader asks for these.
const (
	// FollowBegin makes an empty cluster a shadow of Source.
	FollowBegin FollowKind = 1 + iota
	// FollowChanges brings the source's changes: see Changes.
	FollowChanges
	// FollowCompact compacts to Revision.
	FollowCompact
	// FollowLeases enters Leases, and removes those without a TTL, unless they have keys.
	FollowLeases
	// FollowUsers replaces users and roles with Auth.
	FollowUsers
	// FollowSurvey notes Source.
	FollowSurvey
	// FollowEqual notes that the hashes were equal at Revision, but for the minority in Text.
	FollowEqual
	// FollowTrouble notes Text as the leader's trouble.
	FollowTrouble
	// FollowStop ends the following, for the reason in Text.
	FollowStop
	// FollowTurn goes to the phase To; to Frozen at Revision. One to the present phase changes
	// nothing, and proves that it is the present one.
	FollowTurn
	// FollowPromote begins a promotion, with a deadline as in FollowRenew. This and the next five are
	// an operator's.
	FollowPromote
	// FollowConfirm says that the source stays stopped, as it was seen in Step.
	FollowConfirm
	// FollowAbort calls a promotion off.
	FollowAbort
	// FollowForce promotes at once, and skips Revision revisions.
	FollowForce

	// FollowRenew restarts the deadline, of Revision milliseconds. This and the following kinds need
	// format version FileNames.
	FollowRenew
	// FollowAttest declares Source.Members stopped, for the promotion that Step belongs to.
	FollowAttest
	// FollowCancel is the leader's abort of Step, for the reason in Text.
	FollowCancel
	// FollowPreflight notes the leader's obstacles in Text.
	FollowPreflight
)

// Follow is a request about a shadow. etcd's message has no field for it, so it travels in one of
// detcd's own. All fields are encoded in their order here, whatever the kind.
type Follow struct {
	Kind FollowKind
	// Step is that of Following in which leases, users, a hash or a turn were found out.
	Step     uint64
	To       Phase
	Revision int64
	Text     string
	Source   Source
	Leases   []Lease
	Auth     ImportedAuth
	Changes  Changes
}

// followField is the number of that field, beside findingsField.
const followField = 9001

// Request returns what is proposed.
func (f *Follow) Request() *pb.InternalRaftRequest {
	b := append(binary.AppendUvarint([]byte{byte(f.Kind)}, f.Step), byte(f.To))
	b = AppendSource(codec.AppendString(binary.AppendVarint(b, f.Revision), f.Text), &f.Source)
	b = binary.AppendUvarint(b, uint64(len(f.Leases)))
	for _, l := range f.Leases {
		b = AppendLease(b, l)
	}
	b = codec.AppendString(AppendUsersMark(b, UsersMark{f.Auth.Enabled, f.Auth.Revision}), f.Auth.TokenKey)
	b = f.Changes.append(appendMessages(appendMessages(b, f.Auth.Users), f.Auth.Roles))
	r := new(pb.InternalRaftRequest)
	r.ProtoReflect().SetUnknown(
		protowire.AppendBytes(protowire.AppendTag(nil, followField, protowire.BytesType), b))
	return r
}

// FollowOf returns what a request says about a shadow; nil: nothing that can be read. It shares the
// request's memory.
func FollowOf(r *pb.InternalRaftRequest) *Follow {
	unknown := r.ProtoReflect().GetUnknown()
	number, kind, n := protowire.ConsumeTag(unknown)
	if n < 0 || number != followField || kind != protowire.BytesType {
		return nil
	}
	field := codec.NewDecoder(unknown[n:])
	d := codec.NewDecoder(field.Bytes())
	f := &Follow{Kind: FollowKind(d.Byte()), Step: d.Uvarint(), To: DecodePhase(d), Revision: d.Varint(),
		Text: d.Text(), Source: DecodeSource(d)}
	for range d.Count() {
		f.Leases = append(f.Leases, DecodeLease(d))
	}
	mark := DecodeUsersMark(d)
	f.Auth = ImportedAuth{Enabled: mark.Enabled, Revision: mark.Revision, TokenKey: d.Bytes(),
		Users: readMessages[authpb.User](d), Roles: readMessages[authpb.Role](d)}
	if f.Changes = decodeChanges(d); d.Err() != nil || f.Kind < FollowBegin || f.Kind > FollowPreflight {
		return nil
	}
	return f
}

func appendMessages[M proto.Message](b []byte, list []M) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, m := range list {
		encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		if err != nil { // it was decoded, so its strings are UTF-8
			panic(fmt.Sprintf("statemachine: a user or a role cannot be encoded: %v", err))
		}
		b = codec.AppendString(b, encoded)
	}
	return b
}

func readMessages[T any, M interface {
	*T
	proto.Message
}](d *codec.Decoder) (list []M) {
	for range d.Count() {
		m := M(new(T))
		if proto.Unmarshal(d.Bytes(), m) != nil {
			d.Fail()
		}
		list = append(list, m)
	}
	return list
}

// String tells what is asked for, without keys, values or secrets.
func (f *Follow) String() string {
	switch c := &f.Changes; f.Kind {
	case FollowChanges:
		return fmt.Sprintf("follow: %d changes after revision %d, piece %d (copied: %v, more: %v)",
			len(c.List), c.After, c.Piece, c.Copied, c.More)
	case FollowTurn:
		return fmt.Sprintf("follow: from step %d to the phase %v", f.Step, f.To)
	case FollowLeases:
		return fmt.Sprintf("follow: level %d leases", len(f.Leases))
	}
	return "follow: " + [...]string{FollowBegin: "begin", FollowCompact: "compact",
		FollowUsers: "level the users", FollowSurvey: "a survey", FollowEqual: "hashes are equal",
		FollowTrouble: "trouble: ", FollowStop: "stop: ", FollowPromote: "promote",
		FollowConfirm: "the source stays stopped", FollowAbort: "call the promotion off",
		FollowForce: "promote by force", FollowRenew: "renew the deadline",
		FollowAttest: "members are stopped", FollowCancel: "cancel: ",
		FollowPreflight: "preflight: "}[f.Kind] + f.Text
}
