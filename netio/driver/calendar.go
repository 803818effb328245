package driver

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// Calendar is the system's wall clock. It is safe for concurrent use.
type Calendar struct{}

var _ port.Calendar = Calendar{}

// Date implements port.Calendar.
func (Calendar) Date() time.Time { return time.Now() }
