package peer

import "github.com/detcd/detcd/node/port"

// PeerPorts are the ports of the peer layer.
type PeerPorts struct {
	Network port.Network
}
