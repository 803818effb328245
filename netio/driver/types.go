package driver

import (
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/statemachine"
)

// Aliases of the member's types, for the API server.
type (
	// Applied is the result of an applied proposal.
	Applied = node.Applied
	// Status is a member's current status.
	Status = node.Status
	// LeaseTTL is the leader's report on a lease.
	LeaseTTL = node.LeaseTTL
	// View is an immutable MVCC snapshot.
	View = statemachine.View
)

// ErrStopped fails the calls that are in flight when the member stops, or arrive later. Their
// outcome is unknown. Later writes get node.ErrElsewhere instead, since they certainly have no
// effect.
var ErrStopped = node.ErrStopped

var _ Driven = (*node.Member)(nil)
