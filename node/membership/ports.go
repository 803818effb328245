package membership

import (
	"github.com/detcd/detcd/node/port"
)

// Ports are the ports of the membership layer. The functions may be nil; see node.Ports.
type Ports struct {
	Network port.Network
	Joined  func()
	Serves  func() bool
}
