package window

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// Sender is the owner of a window, who knows what travels and how.
type Sender[Q, A, L any] interface {
	// CanJoin says whether one more request may travel with those that a flight has already.
	CanJoin(f *Batch[Q, A, L], r *Request[Q, A]) bool
	// Send sends a flight. False means that nothing has left, since there is nobody to send it to; it is called again later. send may also take
	// the flight or give it up, and then what it returns does not matter.
	Send(f *Batch[Q, A, L]) bool
	// MayBeLost says whether something that was sent can be lost on its way, or its answer. Where not, nothing is sent twice to the same.
	MayBeLost() bool
	// TimeoutError is the error for requests that came at start and have waited too long. f is nil where they never got into a flight.
	TimeoutError(start port.Instant, f *Batch[Q, A, L]) error
}

// Options are the rules of a window.
type Options struct {
	// MaxInFlight is how many flights may be without an answer. Requests that come meanwhile share the next ones.
	MaxInFlight int
	// MaxSpan bounds how far the numbers of flights under way are apart: less than this. 0: no bound.
	MaxSpan uint64
	// MaxCost bounds what the requests under way cost together. What is more waits here, where clients take
	// turns: further on, each would wait for all that went before it. It holds for the usual ones. 0: no
	// bound.
	MaxCost int
	// MixClasses lets requests of all classes travel together, always. See together.
	MixClasses bool
	// MaxRequests and bytes bound what has no answer. See admits. 0: no bound.
	MaxRequests, MaxBytes int
	// Timeout is how long a request waits for its answer.
	Timeout time.Duration
	// ExpireIndividually has each request time out by itself. Else those of a flight do so together, with the oldest.
	ExpireIndividually bool
	// Retry is after what time a flight without an answer is sent again, and doubling has each such time be twice the one before.
	Retry   time.Duration
	Backoff bool
	// RetryUnsent is after what time a flight that could not be sent is tried again. 0: at the next tick.
	RetryUnsent time.Duration
	// NumberedFrom is the number of the flight before the first.
	NumberedFrom int
	// Renumber gives a flight another number each time it is sent, for owners to whom a late answer to an earlier sending says nothing.
	Renumber bool
}
