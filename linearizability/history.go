// Package linearizability holds what happened in a run, and what its clients saw of it. The folders beside it hold detcd's promises, one
// family each, one promise a file: what clients saw must agree with what happened.
//
// What happened is the committed log: see Truth. What clients saw of their requests is a History; watches, leases, locks and elections have
// records of their own, each in the folder of its promises. Package model says what a request means.
//
//	requests   reads and writes: linearizability, revisions
//	watches    watches
//	leases     leases: none ends early, none late
//	locks      locks and elections
//	access     who may do what
//	space      how much history a leader keeps that compacts by itself
//	replicas   what members say of themselves while a run goes on: equal states, nothing lost
//
// All of it knows the API's types and nothing of the members.
//
// Concurrency: checkers are used by one caller at a time. Only porcupine starts goroutines of its own, and ends them.
package linearizability

import (
	"bytes"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
)

// Outcome is what a client knows of its request.
type Outcome uint8

const (
	// Unknown requests may have happened, may happen yet, or never will.
	Unknown Outcome = iota
	// Answered requests happened.
	Answered
	// Refused requests certainly had no effect.
	Refused
)

func (o Outcome) String() string { return [...]string{"unknown", "answered", "refused"}[o] }

// Never is the Return of a request that was not answered.
const Never = math.MaxUint64

// Operation is one request of one client. Call and Return are stamps: numbers that grow from event to event, so no two are equal. A stamp is the
// true time in nanoseconds, or a little more where several events come at one time.
type Operation struct {
	Client       int
	By           model.Caller // whom the client has proved to be, by the token that it sent along
	Call, Return uint64
	Request      proto.Message // the API's request
	Response     proto.Message // with Answered
	Err          error
	Outcome      Outcome
	// Index and Position say where in the log the member that answered says the request took effect: a write's entry and place in it;
	// for a read, Index is the last entry that the state it read had applied. Index 0: the member did not get that far.
	Index    uint64
	Position uint32
	// Member answered, in the run of it that Incarnation numbers.
	Member, Incarnation uint64
}

// History is all requests of a run, in the order of their calls.
type History []Operation

// Applied is one request in the committed log.
type Applied struct {
	Index    uint64
	Position uint32
	Request  *pb.InternalRaftRequest
	// After is the revision before the request, in a log that has only the writes to some keys.
	// It is 0 in one that has all. Only Truth looks at it.
	After int64
}

// InSpan says whether a key is in a range, as the API has it: [from, end); without an end it is from alone, and the end "\x00" is none.
func InSpan(key, from, end []byte) bool {
	switch {
	case len(end) == 0:
		return bytes.Equal(key, from)
	case len(end) == 1 && end[0] == 0:
		return bytes.Compare(key, from) >= 0
	}
	return bytes.Compare(key, from) >= 0 && bytes.Compare(key, end) < 0
}
