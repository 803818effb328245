package fault

import (
	"encoding/binary"
	"slices"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

// chunkReplayer replays a chunk of an earlier snapshot when the same sender's next transfer to that
// follower expects its sequence number. Such collisions hardly ever happen by chance.
type chunkReplayer struct {
	rng    *prng.Source
	recent []chunk // oldest first
}

// chunk is a message of a snapshot transfer (node/storage/transfer).
type chunk struct {
	from     *cluster.Replica
	to       port.MemberID
	stream   uint64
	sequence uint32
	payload  []byte
}

const (
	maxRecentChunks = 100
	replayPermille  = 300 // of the chunks that have a match
)

// handleSent records a chunk, and sometimes sends one of another snapshot after it.
func (r *chunkReplayer) handleSent(m cluster.Message) {
	to, payload := m.To, m.Payload
	c := chunk{from: m.From.Replica, to: to, stream: binary.LittleEndian.Uint64(payload[1:]), sequence: binary.LittleEndian.Uint32(payload[9:]), payload: payload}
	i := slices.IndexFunc(r.recent, func(o chunk) bool {
		return o.from == c.from && o.to == to && o.stream != c.stream && o.sequence == c.sequence+1
	})
	if i >= 0 && r.rng.Permille(replayPermille) {
		m.Payload = r.recent[i].payload
		m.Send()
	}
	if len(r.recent) == maxRecentChunks {
		r.recent = slices.Delete(r.recent, 0, 1)
	}
	r.recent = append(r.recent, c)
}

// newStrays delivers copies of messages much later: after the sender or receiver has restarted, or
// the term has ended. Some copies go to the wrong member.
//
// It is disabled if a member may repeat an incarnation.
func newStrays(in *Injector) actions {
	if mayRepeatIncarnation(in) {
		return actions{}
	}
	var replayer *chunkReplayer // nil unless the fault is active
	in.On.Sent.Add(func(m cluster.Message) {
		if replayer != nil && m.Class == port.Bulk && wire.MessageKind(m.Payload) == "chunk" {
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

// mayRepeatIncarnation reports whether a member may reuse an incarnation, and so accept a stale
// message. One that runs on an old copy of its disks may, and before data format 13 so may a wiped
// one.
func mayRepeatIncarnation(in *Injector) bool {
	wipes := in.Setup.Faults["wipe"]+in.Setup.Faults["wiped learner"] > 0 || in.earlyWipe
	return in.Setup.Faults["old copy"] > 0 || wipes && !in.ledger.HasDiskIDs()
}

// canMisdeliver reports whether a message may go to the wrong member, because the receiver checks
// its destination or cannot be harmed. Other messages rely on the transport's addressing.
func canMisdeliver(payload []byte) bool {
	switch wire.MessageKind(payload) {
	case "raft", "forward", "chunk", "newborn", "newborn-answer":
		return true
	}
	return false
}
