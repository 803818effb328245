package peer

import (
	"github.com/detcd/detcd/node/port"
)

// Ports are the ports of the peer layer.
type Ports struct {
	Network port.Network
}
