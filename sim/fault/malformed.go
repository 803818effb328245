package fault

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

// newMalformedMessages precedes some messages with a copy that is cut short, or of an unknown kind,
// as a peer with a bug might send. The transport's checksum would not catch it. The receiver must
// drop it, so all invariants still hold.
func newMalformedMessages(in *Injector) actions {
	var rng *prng.Source // nil unless the fault is active
	in.On.Receiving.Add(func(p *cluster.Process, from port.MemberID, payload []byte) []byte {
		// Other kinds are far rarer than Raft's messages.
		if rng != nil && len(payload) > 0 &&
			(rng.Permille(50) || wire.MessageKind(payload) != "raft") {
			p.Member.Receive(from, malform(payload, rng)) // past the listeners, which decode it
		}
		return payload
	})
	return actions{inject: func(f *injection) bool {
		d := f.duration()
		if rng != nil {
			return false
		}
		in.Story.Highlight("members receive malformed messages for %v", d)
		rng = in.World.Stream(fmt.Sprint("malformed messages ", in.World.Now()))
		in.Effects.Global("malformed messages", func(on bool) {
			if !on {
				rng = nil
			}
		}).For(d)
		return true
	}}
}

// malform returns a copy of a message that is certainly invalid, or nil. It keeps the trailer that
// names the sender's history (node/wire).
func malform(payload []byte, rng *prng.Source) []byte {
	const sealedFlag, sealBytes, unknownKind, shortestMessage = 0x80, 9, 0x7f, 8
	body, seal := payload, []byte(nil)
	if payload[0]&sealedFlag != 0 {
		body, seal = payload[:len(payload)-sealBytes], payload[len(payload)-sealBytes:]
	}
	kind := wire.MessageKind(payload)
	switch rare := rng.Intn(50); {
	case rare == 0:
		return []byte{body[0] | sealedFlag}
	case rare == 1 && kind == "raft": // any kind but a probe's tells that its sender has a log
		return slices.Concat([]byte{body[0] | unknownKind}, body[1:], seal)
	}
	if len(body) < 2 {
		return nil
	}
	cut := 1 + rng.Intn(len(body)-1)
	switch kind {
	case "raft":
		if proto.Unmarshal(body[1:cut], new(raftpb.Message)) == nil {
			return nil // it ends between two fields
		}
	case "forward":
		cut = min(cut, 1+rng.Intn(100)) // its header has most of the fields
	default:
		cut = 1 + cut%min(shortestMessage, len(body)-1)
	}
	return slices.Concat(body[:cut], seal)
}
