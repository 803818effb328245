package fault

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/cluster"
)

// letter is one of raft's messages on its way. A fault that turns on what members say to each other
// may keep it: for later, or for good. A network may do both.
type letter struct {
	*raftpb.Message
	sealed cluster.Message
}

// keeps shows a message to the fault that wants to see them, if one does.
func (r *Injector) keeps(m cluster.Message) bool {
	if r.keepsLetter == nil || node.MessageKind(m.Payload) != "raft" {
		return false
	}
	l := letter{new(raftpb.Message), m}
	return proto.Unmarshal(m.Payload[1:], l.Message) == nil && r.keepsLetter(l)
}

func (l letter) from() *cluster.Seat { return l.sealed.From.Seat }
func (l letter) send()               { l.sealed.Send() }

// isFor says whether a message is for the member of a seat.
func (l letter) isFor(s *cluster.Seat) bool { return l.GetTo() == uint64(s.Peer.ID) }

// encodeRaft encodes a Raft message as a member of a history does (node/internal/wire).
func encodeRaft(m *raftpb.Message, history uint64) []byte {
	const kind = 1
	b, err := proto.MarshalOptions{}.MarshalAppend([]byte{kind}, m)
	if err != nil {
		panic("sim: a message can't be encoded: " + err.Error())
	}
	if history == 0 {
		return b
	}
	const sealed, historyField = 0x80, 15
	b[0] |= sealed
	return protowire.AppendFixed64(protowire.AppendTag(b, historyField, protowire.Fixed64Type), history)
}

// undisturbed says whether all members are there, one of them leads, and no other fault keeps messages.
func undisturbed(r *Injector) bool {
	voters := r.Voters()
	return r.keepsLetter == nil && !r.rigsVotes && len(voters) > 2 && slices.Contains(voters, r.Leader()) &&
		!slices.ContainsFunc(voters, func(s *cluster.Seat) bool { return s.Process == nil || s.Host.Paused() || !sound(s) })
}

// whenUndisturbed does something as soon as it is so, unless that takes too long.
func whenUndisturbed(r *Injector, do func()) {
	const every, tries = 100 * time.Millisecond, 50
	var try func(left int)
	try = func(left int) {
		switch {
		case r.Healed || left == 0:
		case undisturbed(r):
			do()
		default:
			r.After(every, func() { try(left - 1) })
		}
	}
	try(tries)
}
