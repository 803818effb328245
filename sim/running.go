package sim

import (
	"fmt"
	"sync/atomic"

	"github.com/detcd/detcd/sim/world"
)

// Running is a call of Simulate as another goroutine may see it. A run cannot report its own
// endless loop.
type Running struct {
	result Result // only the fields that identify the run
	world  *world.World
}

var current atomic.Pointer[Running]

// Current returns the run in progress, or nil.
func Current() *Running { return current.Load() }

// Event returns the number of the most recently started event.
func (r *Running) Event() uint64 { return r.world.Count() }

// Debug returns the command that stops in a debugger before an event.
func (r *Running) Debug(event uint64) string {
	return r.result.command("debug", fmt.Sprint("-at=", event))
}
