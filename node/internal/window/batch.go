package window

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// class says which requests go before which.
type class uint8

const (
	Urgent  class = iota // Rank.First
	InTerm               // by addForTerm
	usual                // all others
	classes = iota
)

// This file is the window, in which requests wait for an answer from elsewhere: from a leader, from a round of reads, from the log.
//
// A request waits until there is room. Requests that wait together travel together: they are one flight, which has a number. A flight is
// sent, and sent again while no answer comes. It ends in one of three ways: it is answered, it has taken too long, or the window stops.
// Every request is answered exactly once, through the function that it came with. What travels, and how, is the owner's: see carrier.
//
// A window knows no leader, no term and nothing else of a member. Its owner uses the methods, and reads the fields that say so.
//
// Concurrency: a window belongs to its owner's turns. It calls no request's done itself: it has that done later, at the end of the turn.

// Request is a request: a question Q that waits for an answer A.
type Request[Q, A any] struct {
	Payload Q
	Bytes   int          // what it counts for in window.bytes
	Start   port.Instant // when it came
	Done    func(A, error)
	line    *line[Q, A] // whose it is
}

// Client returns the client that the request is charged to.
func (r *Request[Q, A]) Client() string { return r.line.client }

func (r *Request[Q, A]) cost() int { return r.Bytes + requestCost }

// Batch is requests that travel together. L is what its owner keeps with it.
type Batch[Q, A, L any] struct {
	// number is not that of any other flight. With windowOptions.renumber it is that of the last sending, and 0 while nothing was sent.
	number   uint64
	requests []Request[Q, A]
	class    class // of the first request
	bytes    int   // of all requests that it began with
	cost     int   // of these; see waiter.cost
	State    L

	sent   bool         // to whoever is to answer now
	landed bool         // see land
	over   bool         // its requests are answered
	tried  port.Instant // when it was sent last, or could not be
	wait   time.Duration
}

// Number identifies the batch. With Options.Renumber, it is that of the last send, or 0 before.
func (f *Batch[Q, A, L]) Number() uint64 { return f.number }

// Requests returns the batch's requests, oldest first.
func (f *Batch[Q, A, L]) Requests() []Request[Q, A] { return f.requests }

// Class returns the priority class of the first request.
func (f *Batch[Q, A, L]) Class() class { return f.class }

// Bytes returns the size of the requests that the batch began with.
func (f *Batch[Q, A, L]) Bytes() int { return f.bytes }

// Done reports whether the batch's requests have been answered.
func (f *Batch[Q, A, L]) Done() bool { return f.over }
