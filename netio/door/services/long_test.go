package services

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/door/doortest"
)

const longKeys = 100

// openedLong returns a server with keys that take long to read, while somebody else has all places.
// leave gives these back.
func openedLong(t *testing.T) (d *Server, address string, leave func()) {
	t.Helper()
	b := doortest.NewSingle()
	for i := range longKeys {
		b.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", i), Value: make([]byte, 2*longFrom/longKeys)}})
	}
	d, address = openedServer(t, b, nil)
	t.Cleanup(func() { closed(d, doortest.Bounded(t)) })
	places := max(1, runtime.GOMAXPROCS(0)/2)
	for range places {
		d.long.Enter("somebody else", nil)
	}
	return d, address, sync.OnceFunc(func() {
		for range places {
			d.long.Leave()
		}
	})
}

const here = "127.0.0.1" // whom a client's work is charged to

func TestLong_ReadsWaitForTheirTurn(t *testing.T) {
	d, address, leave := openedLong(t)
	defer leave()
	c, ctx := doortest.Dial(t, address), doortest.Bounded(t)
	got := make(chan *clientv3.GetResponse, 1)
	go func() {
		all, _ := c.Get(ctx, "k", clientv3.WithPrefix())
		got <- all
	}()
	doortest.Until(t, ctx, "the long read waits", func() bool { return d.long.Queued(here) == 1 })
	if _, err := c.Put(ctx, "x", "y"); err != nil {
		t.Error(err)
	}
	if few, err := c.Get(ctx, "k", clientv3.WithPrefix(), clientv3.WithLimit(3)); err != nil || len(few.Kvs) != 3 {
		t.Errorf("a short read beside it: %v, %v", few, err)
	}
	if n, err := c.Get(ctx, "k", clientv3.WithPrefix(), clientv3.WithCountOnly()); err != nil || n.Count != longKeys {
		t.Errorf("a count beside it: %v, %v", n, err)
	}
	leave()
	if all := <-got; all == nil || len(all.Kvs) != longKeys {
		t.Errorf("%v", all)
	}
	if _, err := c.Get(ctx, "k", clientv3.WithPrefix()); err != nil {
		t.Errorf("the next one: %v", err) // the first has given its place back
	}
}

func TestLong_BackupsWaitForTheirTurn(t *testing.T) {
	d, address, leave := openedLong(t)
	defer leave()
	c, ctx := doortest.Dial(t, address), doortest.Bounded(t)
	stream, err := pb.NewMaintenanceClient(c.ActiveConnection()).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		t.Fatal(err)
	}
	doortest.Until(t, ctx, "the backup waits", func() bool { return d.long.Queued(here) == 1 })
	leave()
	// Nobody reads the backup yet, so it holds no place.
	if _, err := c.Get(ctx, "k", clientv3.WithPrefix()); err != nil {
		t.Errorf("a long read beside it: %v", err)
	}
	for err == nil {
		_, err = stream.Recv()
	}
	if err != io.EOF {
		t.Error(err)
	}
}

func TestLong_WhoHasTooManyReadsIsRefused(t *testing.T) {
	d, address, leave := openedLong(t)
	defer leave()
	c := doortest.Dial(t, address)
	ctx, cancel := context.WithCancel(doortest.Bounded(t))
	var all sync.WaitGroup
	for range longMost {
		all.Go(func() { _, _ = c.Get(ctx, "k", clientv3.WithPrefix()) })
	}
	doortest.Until(t, ctx, "as many wait as may", func() bool { return d.long.Queued(here) == longMost })
	if _, err := c.Get(ctx, "k", clientv3.WithPrefix()); err != rpctypes.ErrTooManyRequests {
		t.Errorf("one more: %v", err)
	}
	cancel()
	leave()
	all.Wait()
	if _, err := c.Get(doortest.Bounded(t), "k", clientv3.WithPrefix()); err != nil {
		t.Errorf("once they are gone: %v", err)
	}
}

func TestLong_WatchesThatCatchUpWaitForTheirTurn(t *testing.T) {
	d, address, leave := openedLong(t)
	defer leave()
	c, ctx := doortest.Dial(t, address), doortest.Bounded(t)
	live := clientv3.NewWatcher(c).Watch(ctx, "x", clientv3.WithCreatedNotify())
	<-live
	var told atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for got := range clientv3.NewWatcher(c).Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(1)) {
			if told.Add(int64(len(got.Events))) >= longKeys {
				return
			}
		}
	}()
	doortest.Until(t, ctx, "the watch from the past waits", func() bool { return d.long.Queued(here) == 1 })
	if _, err := c.Put(ctx, "x", "y"); err != nil {
		t.Error(err)
	}
	if got := <-live; len(got.Events) != 1 {
		t.Errorf("a watch beside it: %v", got)
	}
	if n := told.Load(); n != 0 {
		t.Errorf("%d events came out of turn", n)
	}
	leave()
	<-done
	if n := told.Load(); n != longKeys {
		t.Errorf("%d events", n)
	}
}
