package driver

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// WallClock is the system's wall clock. It is safe for concurrent use.
type WallClock struct{}

var _ port.WallClock = WallClock{}

// Date implements port.WallClock.
func (WallClock) Date() time.Time { return time.Now() }
