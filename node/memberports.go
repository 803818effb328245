package node

import "github.com/detcd/detcd/node/port"

// membershipPorts are the ports of the membership layer. The functions may be nil; see node.Ports.
type membershipPorts struct {
	Network  port.Network
	Joined   func()
	Serves   func() bool
	TokenKey func() string
}
