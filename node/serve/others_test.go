package serve

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/call"
)

// A client that reads slowly misses the oldest, and what it gets keeps its order.
func TestObserve_KeepsTheNewestChanges(t *testing.T) {
	const missed = 10
	o, answered := new(observing), 0
	for i := range uint64(leadersMax + missed) {
		o.see(&call.Leading{Header: &pb.ResponseHeader{RaftTerm: i}})
	}
	o.asker = func() { answered++ }
	if o.answer(); answered != 1 || len(o.told) != leadersMax {
		t.Fatalf("answered %d times, with %d changes", answered, len(o.told))
	}
	for i, l := range o.told {
		if l.Header.RaftTerm != uint64(i+missed) {
			t.Fatalf("number %d is %v", i, l.Header)
		}
	}
}
