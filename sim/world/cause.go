package world

import "time"

// A visualization needs to know which event led to which. So an event inherits a number, its cause,
// from the event that scheduled it. Timers inherit none. Causes do not affect the run.

// Cause returns the cause of the current event, or 0.
func (w *World) Cause() uint32 { return w.cause }

// SetCause sets the cause for the rest of this event.
func (w *World) SetCause(cause uint32) { w.cause = cause }

// Arrives returns the arrival time of the last message sent, or 0 if it is lost.
func (n *Net) Arrives() time.Duration { return time.Duration(n.lastArrival) }
