// Package observed has the records of a simulated run: its committed log, what its clients
// observed, and the violations that checkers report. Its sibling packages check that the log and
// the observations agree.
//
// CommittedLog is the replayed committed log. History is the clients' operation history. Watches,
// leases, locks and elections have their own records, in the packages that check them. Package
// model defines the semantics of requests.
//
//	requests   reads and writes: linearizability, revisions
//	watches    watches
//	leases     leases expire neither early nor late
//	locks      locks and elections
//	access     authentication and permissions
//	space      auto-compaction, and the reserve under a NOSPACE alarm
//	replicas   member state during a run: equal states, no data loss
//
// These packages use the API's types, and nothing of a member's internals.
//
// A true time is the simulator's clock, which no client or member sees. A stamp is a unique
// timestamp: see Operation. State n is the state after the log's first n requests.
//
// Concurrency: checkers are not safe for concurrent use. Only porcupine starts goroutines, and it
// ends them.
package observed

import (
	"bytes"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
)

// Outcome is the result of a request, as far as its client knows.
type Outcome uint8

const (
	// Unknown requests may have taken effect, may do so later, or never.
	Unknown Outcome = iota
	// Succeeded requests succeeded.
	Succeeded
	// Rejected requests certainly had no effect.
	Rejected
)

func (o Outcome) String() string { return [...]string{"unknown", "answered", "refused"}[o] }

// Never is the Return of a request without a response.
const Never = math.MaxUint64

// Operation is one request of one client. Call and Return are stamps: unique, increasing
// timestamps. A stamp is the true time in nanoseconds, or slightly more if several events are
// simultaneous.
type Operation struct {
	Client       int
	Caller       model.Caller // the identity that the client's token proves
	Call, Return uint64
	Request      proto.Message // the API's request
	Response     proto.Message // set if Succeeded
	Err          error
	Outcome      Outcome
	// Index and Position are where the request took effect, according to the responding member. For
	// a write, they are its entry and its position in it. For a read, Index is the applied index.
	// Index is 0 if the member did not get that far.
	Index    uint64
	Position uint32
	// Member and Incarnation identify the process that responded.
	Member, Incarnation uint64
}

// History is a run's operation history, in call order.
type History []Operation

// Applied is one request in the committed log. Index is its entry, and Position its offset in that
// entry's batch.
type Applied struct {
	Index    uint64
	Position uint32
	Request  *pb.InternalRaftRequest
	// PrevRevision is the revision before the request, if the log holds only the writes to some
	// keys. It is 0 in a complete log. Only CommittedLog uses it.
	PrevRevision int64
	// SkipTo, unless 0, is the revision to which a restored or recovered cluster skips before the
	// request. The revisions in between are a gap.
	SkipTo int64
}

// Apply applies the request, and the gap before it, to a state.
func (a *Applied) Apply(state *model.State) (proto.Message, error) {
	return a.ApplyFor(model.CallerOf(a.Request), state)
}

// ApplyFor is Apply for caller c, ignoring the caller in the request's header.
func (a *Applied) ApplyFor(c model.Caller, state *model.State) (proto.Message, error) {
	if a.SkipTo != 0 {
		state.AddGap(a.SkipTo)
	}
	return state.ApplyFor(c, a.Request)
}

// InRange reports whether key is in the API range [from, end). An empty end means from alone, and
// "\x00" means no upper bound.
func InRange(key, from, end []byte) bool {
	switch {
	case len(end) == 0:
		return bytes.Equal(key, from)
	case len(end) == 1 && end[0] == 0:
		return bytes.Compare(key, from) >= 0
	}
	return bytes.Compare(key, from) >= 0 && bytes.Compare(key, end) < 0
}
