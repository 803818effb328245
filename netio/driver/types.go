package driver

import (
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
)

// ErrStopped fails the calls that are in flight when the member stops, or arrive later. Their
// outcome is unknown. Later writes get core.ErrNotProposable instead, since they certainly have no
// effect.
var ErrStopped = core.ErrStopped

var _ Driven = (*node.Member)(nil)
