package world

import "time"

// Who shows a run wants to know what led to what. So an event inherits a number, its cause, from
// the event in which it was scheduled. Timers have none. No decision depends on it.

// Cause is the number that what happens now goes back to; 0: none.
func (w *World) Cause() uint32 { return w.cause }

// Because sets the cause for the rest of this event.
func (w *World) Because(cause uint32) { w.cause = cause }

// Arrives says when the message that was sent last will arrive; 0: it is lost.
func (n *Net) Arrives() time.Duration { return time.Duration(n.lastArrival) }
