package fault

import (
	"encoding/binary"
	"slices"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

// aimed are pieces of snapshots that go astray. They come once more when the same member sends the same
// follower another snapshot, just where that one waits for the piece with the same number. By chance
// alone, two numbers would hardly ever meet like that.
type aimed struct {
	chance *prng.Source
	sent   []chunk // the last ones
}

// chunk is a piece of a snapshot on its way (node/transfer).
type chunk struct {
	by       *cluster.Seat
	to       port.MemberID
	stream   uint64
	sequence uint32
	payload  []byte
}

const (
	chunksKept = 100
	aimedOften = 300 // of 1,000 pieces for which there is one
)

// follow sees a piece leave, and has one of another snapshot follow it at times.
func (a *aimed) follow(m cluster.Message) {
	to, payload := m.To, m.Payload
	now := chunk{by: m.From.Seat, to: to, stream: binary.LittleEndian.Uint64(payload[1:]), sequence: binary.LittleEndian.Uint32(payload[9:]), payload: payload}
	at := slices.IndexFunc(a.sent, func(o chunk) bool {
		return o.by == now.by && o.to == to && o.stream != now.stream && o.sequence == now.sequence+1
	})
	if at >= 0 && a.chance.Permille(aimedOften) {
		m.Payload = a.sent[at].payload
		m.Send()
	}
	if len(a.sent) == chunksKept {
		a.sent = slices.Delete(a.sent, 0, 1)
	}
	a.sent = append(a.sent, now)
}

// newStrays has copies of messages come long after: of a former run of their sender, for a former run
// of their receiver, of a term that is long over. Some come to another member than they were for.
//
// Such a run has no member that may repeat an incarnation: see forgets.
func newStrays(r *Injector) actions {
	if forgets(r) {
		return actions{}
	}
	var chunks *aimed // nil: none go astray
	r.On.Sent.Add(func(m cluster.Message) {
		if chunks != nil && m.Class == port.Bulk && node.MessageKind(m.Payload) == "chunk" {
			chunks.follow(m)
		}
	})
	return actions{strike: func(f *strike) bool {
		permille, most := 1+f.below("more", 200), f.duration()
		r.Story.Highlight("%.1f%% of messages are replayed, up to %v later",
			float64(permille)/10, most)
		r.World.Net().Stray(permille, most, checksReceiver)
		if chunks == nil {
			chunks = &aimed{chance: r.World.Stream("aimed strays")}
		}
		r.Effects.Global("strays", func(on bool) {
			if !on {
				r.World.Net().Stray(0, 0, nil)
				chunks = nil
			}
		})
		return true
	}}
}

// forgets reports whether a member may repeat an incarnation that it has forgotten, and so take a
// late message for one of this run. An old copy may, and before format 13 so may a wiped member.
func forgets(r *Injector) bool {
	wipes := r.Setup.Faults["wipe"] > 0 || r.earlyWipe
	return r.Setup.Faults["old copy"] > 0 || wipes && !r.ledger.HasDiskIDs()
}

// checksReceiver says whether a member looks whom such a message is for, or can't be harmed by one that is for another. Of the rest the network alone knows whom they are for.
func checksReceiver(payload []byte) bool {
	switch node.MessageKind(payload) {
	case "raft", "forward", "chunk", "newborn", "newborn-answer":
		return true
	}
	return false
}
