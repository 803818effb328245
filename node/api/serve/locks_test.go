package serve

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
)

type lockOnlyHost struct{ Host }

func (lockOnlyHost) Lock()   {}
func (lockOnlyHost) Unlock() {}

// A client that reads slowly misses the oldest, and what it gets keeps its order.
func TestObserve_KeepsTheNewestChanges(t *testing.T) {
	const missed = 10
	o, c := new(observeJob), &Call{runtime: &Runtime{Config: Config{Host: lockOnlyHost{}}}}
	c.wakeups.Store(1) // it is running, so Wake schedules nothing
	for i := range uint64(maxBufferedChanges + missed) {
		o.onChange(c, &call.LeaderChange{Header: &pb.ResponseHeader{RaftTerm: i}})
	}
	if c.wakeups.Load() == 1 || len(o.buffered) != maxBufferedChanges {
		t.Fatalf("%d wakeups, with %d changes", c.wakeups.Load()-1, len(o.buffered))
	}
	for i, l := range o.buffered {
		if l.Header.RaftTerm != uint64(i+missed) {
			t.Fatalf("number %d is %v", i, l.Header)
		}
	}
}
