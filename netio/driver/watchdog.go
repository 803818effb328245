package driver

import (
	"errors"
	"time"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/node"
)

// WatchdogInterval is how often Watchdog.Check must be called.
const WatchdogInterval = time.Second

// maxMissedChecks is generous, as a failed liveness probe kills the member. The longest heartbeat
// interval is 10 s.
const maxMissedChecks = 60

var errStuck = errors.New("the event loop has not run for a minute")

// Watchdog detects an event loop that has stopped ticking. It counts checks instead of time: while
// the whole process is paused there are none, so a pause does not count. The zero value is ready.
type Watchdog struct {
	last   *node.Status // belongs to the caller of Check
	missed atomic.Int64
}

// Check records whether a started driver has ended a turn since the last call. A failed or stopped
// member need not tick, and installing a snapshot may take any time.
func (w *Watchdog) Check(d *Driver) {
	status := d.status.Load() // each turn publishes a new one
	if status != w.last || status.Failed != nil || status.Installing || d.exiting.Load() {
		w.missed.Store(0)
	} else {
		w.missed.Add(1)
	}
	w.last = status
}

// Err returns an error while the event loop is stuck. Any goroutine may call it.
func (w *Watchdog) Err() error {
	if w.missed.Load() >= maxMissedChecks {
		return errStuck
	}
	return nil
}
