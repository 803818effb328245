//go:build !race

package apiserver

import (
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
)

// A client with many leases renews them at once.
func TestCost_KeepAliveBurst(t *testing.T) {
	const burst = 50 // many more would be offloaded
	b := apitest.NewSingle()
	all, l := linesTo(t, b, nil), new(line)
	renew := said(t, &pb.LeaseKeepAliveRequest{ID: b.Grant(7)})
	all.begin(l, pb.Lease_LeaseKeepAlive_FullMethodName, nil)
	allocations, bytes := spent(200, func() {
		all.answers = 0
		l.request = renew
		l.repeats = burst - 1
		l.owner.Wake()
		all.until(func() bool { return all.answers == burst })
	})
	bound{12.4, 660}.hold(t, "a keep-alive", allocations/burst, bytes/burst)
}

// countedAsks counts the turns that calls request.
type countedAsks struct {
	*apitest.Single
	asks *atomic.Int64
}

// Ask implements Backend.
func (c countedAsks) Ask(waits []call.Wait) {
	c.asks.Add(1)
	c.Single.Ask(waits)
}

// The test's goroutine sends all responses, so none is offloaded.
func TestCost_ObserversTakeNoTurns(t *testing.T) {
	const observers = 20
	b := countedAsks{apitest.NewSingle(), new(atomic.Int64)}
	all := linesTo(t, b, nil)
	b.Put("e/1", "first")
	request := said(t, &v3electionpb.LeaderRequest{Name: []byte("e")})
	for range observers {
		all.begin(new(line), v3electionpb.Election_Observe_FullMethodName, request)
	}
	all.until(func() bool { return all.answers == observers })
	b.Put("e/1", "second")
	all.until(func() bool { return all.answers == 2*observers })
	if asks := b.asks.Load(); asks != observers {
		t.Errorf("%d observers have requested %d turns", observers, asks)
	}
}
