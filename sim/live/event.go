package live

import (
	"fmt"
	"time"
)

// EventKind classifies an Event, so that a short timeline can keep some of each kind.
type EventKind int

// The kinds of events.
const (
	FaultEvent   EventKind = iota // a fault is injected or healed
	ClusterEvent                  // a leader is elected
	ErrorEvent                    // a call fails, or a watch is canceled
	CallEvent                     // a call succeeds
	NoteEvent                     // Logf
	ExpiryEvent                   // a lease expires
)

// Event is one line of a timeline.
type Event struct {
	At   time.Duration
	Kind EventKind
	Text string
	// Host has made the call, or held the lease. Key is the first key that a call writes.
	Host, Key string
	// Unacknowledged marks a write of Key that took effect, but whose response a fault has replaced,
	// lost or held back.
	Unacknowledged bool
}

var eventLabels = [...]string{"FAULT", "raft", "error", "call", "log", "error"}

// String formats the event without a newline.
func (e Event) String() string {
	return fmt.Sprintf("%8.3fs  %-5s  %s", e.At.Seconds(), eventLabels[e.Kind], e.Text)
}

// Logf emits a NoteEvent.
func (c *Cluster) Logf(format string, args ...any) {
	text := fmt.Sprintf(format, args...) // a String method may block, so this is outside the lock
	c.do(func() { c.emit(NoteEvent, "%s", text) })
}

func (c *Cluster) emit(kind EventKind, format string, args ...any) {
	c.observe(Event{Kind: kind, Text: fmt.Sprintf(format, args...)})
}

// observe reports an event as happening now.
func (c *Cluster) observe(e Event) {
	e.At = c.sim.World.Now() - c.worldStart
	c.config.Observe(e)
}
