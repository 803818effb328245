package serve

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
)

// A client that reads slowly misses the oldest, and what it gets keeps its order.
func TestObserve_KeepsTheNewestChanges(t *testing.T) {
	const missed = 10
	o, answered := new(observeJob), 0
	for i := range uint64(maxBufferedChanges + missed) {
		o.onChange(&call.LeaderChange{Header: &pb.ResponseHeader{RaftTerm: i}})
	}
	o.waiter = func() { answered++ }
	if o.deliver(); answered != 1 || len(o.delivered) != maxBufferedChanges {
		t.Fatalf("answered %d times, with %d changes", answered, len(o.delivered))
	}
	for i, l := range o.delivered {
		if l.Header.RaftTerm != uint64(i+missed) {
			t.Fatalf("number %d is %v", i, l.Header)
		}
	}
}
