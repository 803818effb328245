package fault

import (
	"encoding/binary"
	"slices"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
)

// chunkReplayer are pieces of snapshots that go astray. They come once more when the same member sends the same
// follower another snapshot, just where that one waits for the piece with the same number. By chance
// alone, two numbers would hardly ever meet like that.
type chunkReplayer struct {
	rng    *prng.Source
	recent []chunk // the last ones
}

// chunk is a piece of a snapshot on its way (node/transfer).
type chunk struct {
	from     *cluster.Seat
	to       port.MemberID
	stream   uint64
	sequence uint32
	payload  []byte
}

const (
	maxRecentChunks = 100
	replayPermille  = 300 // of 1,000 pieces for which there is one
)

// handleSent sees a piece leave, and has one of another snapshot follow it at times.
func (r *chunkReplayer) handleSent(m cluster.Message) {
	to, payload := m.To, m.Payload
	c := chunk{from: m.From.Seat, to: to, stream: binary.LittleEndian.Uint64(payload[1:]), sequence: binary.LittleEndian.Uint32(payload[9:]), payload: payload}
	at := slices.IndexFunc(r.recent, func(o chunk) bool {
		return o.from == c.from && o.to == to && o.stream != c.stream && o.sequence == c.sequence+1
	})
	if at >= 0 && r.rng.Permille(replayPermille) {
		m.Payload = r.recent[at].payload
		m.Send()
	}
	if len(r.recent) == maxRecentChunks {
		r.recent = slices.Delete(r.recent, 0, 1)
	}
	r.recent = append(r.recent, c)
}

// newStrays has copies of messages come long after: of a former run of their sender, for a former run
// of their receiver, of a term that is long over. Some come to another member than they were for.
//
// Such a run has no member that may repeat an incarnation: see forgets.
func newStrays(in *Injector) actions {
	if mayRepeatIncarnation(in) {
		return actions{}
	}
	var replayer *chunkReplayer // nil: none go astray
	in.On.Sent.Add(func(m cluster.Message) {
		if replayer != nil && m.Class == port.Bulk && node.MessageKind(m.Payload) == "chunk" {
			replayer.handleSent(m)
		}
	})
	return actions{inject: func(f *injection) bool {
		permille, maxDelay := 1+f.intn("more", 200), f.duration()
		in.Story.Highlight("%.1f%% of messages are replayed, up to %v later",
			float64(permille)/10, maxDelay)
		in.World.Net().Stray(permille, maxDelay, canMisdeliver)
		if replayer == nil {
			replayer = &chunkReplayer{rng: in.World.Stream("aimed strays")}
		}
		in.Effects.Global("strays", func(on bool) {
			if !on {
				in.World.Net().Stray(0, 0, nil)
				replayer = nil
			}
		})
		return true
	}}
}

// mayRepeatIncarnation reports whether a member may repeat an incarnation that it has forgotten, and so take a
// late message for one of this run. An old copy may, and before format 13 so may a wiped member.
func mayRepeatIncarnation(in *Injector) bool {
	wipes := in.Setup.Faults["wipe"] > 0 || in.earlyWipe
	return in.Setup.Faults["old copy"] > 0 || wipes && !in.ledger.HasDiskIDs()
}

// canMisdeliver says whether a member looks whom such a message is for, or can't be harmed by one that is for another. Of the rest the network alone knows whom they are for.
func canMisdeliver(payload []byte) bool {
	switch node.MessageKind(payload) {
	case "raft", "forward", "chunk", "newborn", "newborn-answer":
		return true
	}
	return false
}
