package sim

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// courier takes a member's messages to the network. A fault that turns on what members say to each other sees each of raft's before it leaves, and may keep it:
// for later, or for good. A network may do both.
type courier struct {
	*world.Door
	seat *seat
	life *resident
}

// letter is one of raft's messages on its way.
type letter struct {
	*raftpb.Message
	by      *courier
	class   port.Class
	payload []byte
}

// Send implements port.Network.
func (c *courier) Send(to port.MemberID, class port.Class, payload []byte) {
	c.life.sends(payload)
	if c.seat.run.midChange.loses(c.seat, to, payload) {
		return
	}
	if camera := c.seat.run.camera; camera != nil {
		camera.send(c, to, class, payload)
		return
	}
	if keeps := c.seat.run.keepsLetter; keeps != nil && node.MessageKind(payload) == "raft" {
		m := &raftpb.Message{}
		if proto.Unmarshal(payload[1:], m) == nil && keeps(letter{m, c, class, payload}) {
			return
		}
	}
	c.Door.Send(to, class, payload)
	if aimed := c.seat.run.aimed; aimed != nil && class == port.Bulk && node.MessageKind(payload) == "chunk" {
		aimed.follow(c, to, payload)
	}
}

// SetPeers implements port.Network.
func (c *courier) SetPeers(peers []port.Peer) {
	c.seat.run.checks.sendsAway(c.seat.name, peers)
	c.Door.SetPeers(peers)
}

// send sends a message that was kept. If the member that wrote it has crashed since, it is lost.
func (l letter) send() { l.by.Door.Send(port.MemberID(l.GetTo()), l.class, l.payload) }

// isFor says whether a message is for the member of a seat.
func (l letter) isFor(s *seat) bool { return l.GetTo() == uint64(s.peer.ID) }

// encodeRaft writes one of raft's messages as members do (node/message.go).
func encodeRaft(m *raftpb.Message) []byte {
	const kind = 1
	b, err := proto.MarshalOptions{}.MarshalAppend([]byte{kind}, m)
	if err != nil {
		panic("sim: a message can't be encoded: " + err.Error())
	}
	return b
}
