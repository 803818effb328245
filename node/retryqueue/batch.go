package retryqueue

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// class is a request's priority. The classes are declared from highest to lowest.
type class uint8

const (
	// Urgent is the class of requests with Rank.First.
	Urgent class = iota
	// InTerm is the class of requests from AddInTerm.
	InTerm
	// normal is the class of all other requests.
	normal

	numClasses = iota
)

// Request is a payload of type Q that waits for a response of type A.
type Request[Q, A any] struct {
	Payload Q
	// Bytes is the size that counts against Options.MaxBytes and Options.MaxCost.
	Bytes int
	// Start is the time of arrival.
	Start port.Instant
	// Done receives the response or an error. It must be called exactly once.
	Done func(A, error)

	client   *clientQueue[Q, A] // of the client that the request is charged to
	position int                // see Position
}

// Position returns the request's index in its batch when that was sealed.
func (r *Request[Q, A]) Position() int { return r.position }

// Client returns the client that the request is charged to.
func (r *Request[Q, A]) Client() string { return r.client.name }

func (r *Request[Q, A]) cost() int { return r.Bytes + requestCost }

// Batch is a group of requests that are sent together.
type Batch[Q, A, S any] struct {
	// number is unique in the window. See Number.
	number   uint64
	requests []Request[Q, A]
	class    class // of the first request
	bytes    int   // of the requests that the batch began with
	cost     int   // of the same requests; see Request.cost
	sealed   int   // the number of requests at the last Seal
	// State belongs to the owner of the window.
	State S

	sent        bool          // to the current recipient
	parked      bool          // see Window.Park
	finished    bool          // the requests are answered
	lastAttempt port.Instant  // time of the last attempt to send
	retryAfter  time.Duration // current retry interval
}

// Number identifies the batch. With Options.Renumber, it is that of the last send, or 0 before.
func (b *Batch[Q, A, S]) Number() uint64 { return b.number }

// Requests returns the batch's requests, in the order in which they were dequeued.
func (b *Batch[Q, A, S]) Requests() []Request[Q, A] { return b.requests }

// Seal records the position of each request. An owner that matches results by position calls it
// when it encodes the batch, because a request that times out later leaves the batch.
func (b *Batch[Q, A, S]) Seal() {
	b.sealed = len(b.requests)
	for i := range b.requests {
		b.requests[i].position = i
	}
}

// Shrunk reports whether a request has left the batch since it was sealed.
func (b *Batch[Q, A, S]) Shrunk() bool { return len(b.requests) < b.sealed }

// Class returns the priority class of the first request.
func (b *Batch[Q, A, S]) Class() class { return b.class }

// Bytes returns the size of the requests that the batch began with.
func (b *Batch[Q, A, S]) Bytes() int { return b.bytes }

// Done reports whether the batch's requests have been answered.
func (b *Batch[Q, A, S]) Done() bool { return b.finished }
