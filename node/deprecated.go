package node

import "github.com/detcd/detcd/node/internal/recovery"

// Moment has moved.
//
// Deprecated: Use offline.Moment.
type Moment = recovery.Moment

// ErrNoMoment has moved.
//
// Deprecated: Use offline.ErrNoMoment.
var ErrNoMoment = recovery.ErrNoMoment

// ErrNotAlone has moved.
//
// Deprecated: Use offline.ErrNotAlone.
var ErrNotAlone = recovery.ErrNotAlone

// ErrNothingLeft has moved.
//
// Deprecated: Use offline.ErrNothingLeft.
var ErrNothingLeft = recovery.ErrNothingLeft
