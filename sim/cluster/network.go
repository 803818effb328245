package cluster

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// Message is one that a member sends to another.
type Message struct {
	From    *Process
	To      port.MemberID
	Class   port.Class
	Payload []byte
	door    *world.Door
}

// Send sends the message past all listeners. If its sender has crashed since, it is lost.
func (m Message) Send() { m.door.Send(m.To, m.Class, m.Payload) }

// network takes a member's messages to the world, unless a listener keeps them.
type network struct {
	*world.Door
	of *Process
}

// Send implements port.Network.
func (n *network) Send(to port.MemberID, class port.Class, payload []byte) {
	on, m := &n.of.Seat.Cluster.On, Message{n.of, to, class, payload, n.Door}
	for _, keeps := range on.Sending {
		if keeps(m) {
			return
		}
	}
	m.Send()
	tell(on.Sent, m)
}

// SetPeers implements port.Network.
func (n *network) SetPeers(peers []port.Peer) {
	tell2(n.of.Seat.Cluster.On.Peers, n.of, peers)
	n.Door.SetPeers(peers)
}
