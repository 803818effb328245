// Package search decides whether a history of key-value calls and watches is linearizable. It
// needs only the requests, the responses and their times.
//
// A search for an order is exponential in general, but an etcd response names its revision. That
// leaves one order for all answered calls, so porcupine replays them in short segments, each from
// the final state of the one before (timeline.go, model.go). Nothing is lost at a cut.
//
// Only a write without a response has no known place. It took no effect, or it has one of the
// revisions that no response claims, which may also belong to writes outside the history. If a
// response shows its value, that gives its revision, as in Elle (unknown.go). Any other is left out
// until a response does not fit. The model then says which writes could help (needs.go), and the
// search tries those, with conflict-directed backjumping (search.go).
//
// So a pass has a complete linearization, and a violation has a proof that none exists. A search
// that reaches its limit is undecided. The limit counts steps, so a verdict is the same on every
// machine. It is reached if about a hundred unanswered puts took effect, and only later versions
// show it. A watcher or prev_kv avoids that.
//
// The keys must not exist before the history, which must have every write to them. A key with a
// lease may expire at any time.
package search

import (
	"context"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// Operation is a call of Range, Put, DeleteRange, Txn or LeaseRevoke. Others are ignored.
type Operation struct {
	Client string
	// Call and Return are nanoseconds on one clock, and not negative.
	Call, Return int64
	// Without a Response, the outcome is unknown: a write may take effect at any time after Call.
	Request, Response proto.Message
}

// Watch is one watcher, and all that it received.
type Watch struct {
	Client     string
	Request    *pb.WatchCreateRequest
	Deliveries []Delivery
}

// Delivery is a watcher's response, and the time of its arrival.
type Delivery struct {
	At       int64
	Response *pb.WatchResponse
}

// History is what clients sent and received, in any order.
type History struct {
	Operations []Operation
	Watches    []Watch
}

// Options configure Check.
type Options struct {
	// The search may take MaxSteps, and StepsPerOperation more for each operation and event. A
	// step takes a few microseconds.
	MaxSteps, StepsPerOperation int
	// Format returns a request, a response, a KeyValue or an Event as one line.
	Format func(proto.Message) string
}

// Result is a pass if it has no Violation, and Undecided is empty.
type Result struct {
	Violation *Violation
	// Undecided says why there is no verdict.
	Undecided string
	// Reads and Writes count the answered calls, by whether they changed a key. Unknown counts the
	// calls without a response, and Events the events that watchers received.
	Reads, Writes, Unknown, Events int
}

// Violation is a few operations that contradict each other.
type Violation struct {
	// Text is a sentence, followed by a line for each operation.
	Text string
	// Operations are indexes in the history.
	Operations []int
	// Draw writes porcupine's visualization, as an HTML page.
	Draw func(io.Writer) error
}

// Check checks a history, which it does not change. It is undecided if ctx ends first.
func Check(ctx context.Context, h History, o Options) Result {
	c := &checker{ctx: ctx, history: h, format: o.Format, writers: map[int64]*step{}}
	proof := c.buildTimeline()
	if proof == nil {
		c.stepsLeft = o.MaxSteps + o.StepsPerOperation*len(c.timeline)
		proof = c.search()
	}
	switch {
	case proof == nil:
	case proof.abandoned && ctx.Err() != nil:
		c.result.Undecided = "the check was interrupted"
	case proof.abandoned:
		c.result.Undecided = "the search reached its limit, among too many writes of unknown " +
			"outcome. It was trying to explain this:\n" + c.explain(proof).Text
	case proof.last.kv != nil && c.predates(proof.last.kv.GetCreateRevision()):
		c.result.Undecided = fmt.Sprintf("%s is older than the history: record on unused keys",
			c.format(proof.last.kv))
	case c.incomplete && proof.guesses != nil:
		c.result.Undecided = "a transaction of unknown outcome has too many branches to try"
	default:
		c.result.Violation = c.explain(proof)
	}
	return c.result
}

// checker is the state of one check.
type checker struct {
	ctx     context.Context
	history History
	format  func(proto.Message) string
	result  Result

	// timeline has the steps whose revision is certain, in order.
	timeline []*step
	// segments have the same steps, and the current guesses.
	segments []*segment
	// writers has the step that wrote each revision, including guesses.
	writers map[int64]*step
	// written are the revisions that the timeline writes, in order.
	written []int64
	// putAt has, for some other revisions, a key that a response shows to be put at it.
	putAt   map[int64][]byte
	watches []*watch

	// contested are the keys that writes of unknown outcome may change, in order.
	contested []*contestedKey
	// incomplete is set if some candidates were left out.
	incomplete bool

	// replayed is the number of segments that fit, with the current guesses.
	replayed int
	// collected is the value of replayed at the last garbage collection.
	collected int
	guesses   []*step
	// reuse lets a write of unknown outcome take effect more than once: see search.
	reuse     bool
	stepsLeft int
}

// predates reports whether a write's revision is older than every response.
func (c *checker) predates(revision int64) bool {
	for _, s := range c.timeline {
		if !s.past {
			return revision > 1 && s.position() > 2*revision
		}
	}
	return false
}
