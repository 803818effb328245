package cluster

import (
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// Message is a message between members.
type Message struct {
	From    *Process
	To      port.MemberID
	Class   port.Class
	Payload []byte
	net     *world.NetworkPort
}

// Send sends the message, bypassing all listeners. It is lost if its sender has crashed since.
func (m Message) Send() { m.net.Send(m.To, m.Class, m.Payload) }

// network passes a member's messages to the world, unless a listener intercepts them.
type network struct {
	*world.NetworkPort
	process *Process
}

// Send implements port.Network.
func (n *network) Send(to port.MemberID, class port.Class, payload []byte) {
	on, m := &n.process.Replica.Cluster.On, Message{n.process, to, class, payload, n.NetworkPort}
	for _, intercept := range on.Sending {
		if intercept(m) {
			return
		}
	}
	m.Send()
	notify(on.Sent, m)
}

// SendEncoded implements port.Network.
func (n *network) SendEncoded(
	to port.MemberID, class port.Class, size int, encode func([]byte) []byte,
) {
	n.Send(to, class, n.Encode(size, encode))
}

// SetPeers implements port.Network.
func (n *network) SetPeers(peers []port.Peer) {
	notify2(n.process.Replica.Cluster.On.Peers, n.process, peers)
	n.NetworkPort.SetPeers(peers)
}

// SetFormats implements port.Network.
func (n *network) SetFormats(f port.Formats) {
	notify2(n.process.Replica.Cluster.On.Announcing, n.process, f)
	n.NetworkPort.SetFormats(f)
}
