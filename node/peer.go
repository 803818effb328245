package node

import "github.com/detcd/detcd/node/port"

// peerPorts are the ports of the peer layer.
type peerPorts struct {
	Network port.Network
}
