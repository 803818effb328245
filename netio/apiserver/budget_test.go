package apiserver

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/apiserver/web"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/watch"
)

// exhaust reserves all that a share can get, until release is called. With LargeReads that leaves
// the reserve.
func exhaust(t *testing.T, srv *Server, share serve.Share) (release func()) {
	var held [3]serve.Reservation
	_, size := srv.budget.Usage(share)
	reserve := func(i int, share serve.Share, bytes int64) {
		if !srv.budget.Reserve(&held[i], serve.Claim{Share: share, Bytes: bytes, Mode: serve.Wait}) {
			t.Fatal("the pool is in use")
		}
	}
	if len(srv.budget.Waiting()) == 0 {
		reserve(0, serve.Writes, size/16*7)
		reserve(1, serve.Writes, size/16*4)
	}
	if share != serve.LargeReads {
		reserve(2, serve.SmallReads, size/32*3)
	}
	return func() {
		for i := range held {
			held[i].Release()
		}
	}
}

func withLeastBudget(t *testing.T, b Backend) (*Server, string) {
	srv, address := openedServer(t, b, func(c *Config) {
		c.MemoryLimit = func() int64 { return 1 }
		c.stallTimeout = 50 * time.Millisecond
	})
	t.Cleanup(func() { _ = closed(srv, context.Background()) })
	return srv, address
}

func awaitWaiter(t *testing.T, srv *Server) {
	apitest.Until(t, apitest.TimeoutContext(t), "a call waits for memory", func() bool {
		return len(srv.budget.Waiting()) > 0
	})
}

func TestBudget_AWaitingReadPinsNoView(t *testing.T) {
	b := apitest.NewSingle()
	b.Put("a", strings.Repeat("v", 8<<10))
	all, l := linesTo(t, b, nil), new(line)
	release := exhaust(t, all.srv, serve.SmallReads)
	all.begin(l, pb.KV_Range_FullMethodName, said(t, &pb.RangeRequest{Key: []byte("a")}))
	all.until(func() bool { return len(all.due) == 0 })
	b.Put("a", "b")
	b.InTurn(func() {
		if n, _ := b.Machine.PinnedViews(); n != 0 || l.over {
			t.Errorf("%d views are held; the call is over: %v", n, l.over)
		}
	})
	release()
	if err := l.end(nil); err != nil || all.answers != 1 {
		t.Errorf("error %v, %d answers", err, all.answers)
	}
}

func TestBudget_AWriteWaitsBeforeItTakesEffect(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	b.Put("a", strings.Repeat("v", 8<<10))
	srv, address := withLeastBudget(t, b)
	release, before := exhaust(t, srv, serve.Writes), b.Status().Applied
	done := make(chan error)
	kv := pb.NewKVClient(bare(t, address))
	go func() {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("a"), PrevKv: true})
		done <- err
	}()
	if awaitWaiter(t, srv); b.Status().Applied != before {
		t.Error("the write has taken effect")
	}
	release()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// unread begins a call with a small window, and returns how to read its response.
func unread(t *testing.T, address, path string, request, response any) (read func() error) {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithInitialWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	s, err := conn.NewStream(apitest.TimeoutContext(t), &grpc.StreamDesc{ServerStreams: true}, path)
	if err == nil {
		err = s.SendMsg(request)
	}
	if err == nil {
		_, err = s.Header()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() error { return s.RecvMsg(response) }
}

func TestBudget_AStalledReadIsEndedAndAStalledWriteIsNot(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	for i := range 3000 {
		b.Put("k"+string(rune(0x100+i)), strings.Repeat("v", 300))
	}
	srv, address := withLeastBudget(t, b)
	from, to := []byte("k"), []byte("l")
	read := unread(t, address, pb.KV_Range_FullMethodName,
		&pb.RangeRequest{Key: from, RangeEnd: to}, new(pb.RangeResponse))
	deleted := new(pb.DeleteRangeResponse)
	write := unread(t, address, pb.KV_DeleteRange_FullMethodName,
		&pb.DeleteRangeRequest{Key: from, RangeEnd: to, PrevKv: true}, deleted)

	lackMemory := func() {
		srv.budget.Reserve(new(serve.Reservation), serve.Claim{Bytes: 1 << 30, Mode: serve.NoWait})
	}
	apitest.Until(t, ctx, "the read is evicted", func() bool {
		lackMemory()
		used, _ := srv.budget.Usage(serve.LargeReads)
		return used == 0
	})
	time.Sleep(4 * srv.config.stallTimeout)
	lackMemory()
	if err := write(); err != nil || len(deleted.PrevKvs) != 3000 {
		t.Errorf("the write has %d values, error %v", len(deleted.PrevKvs), err)
	}
	if err := read(); status.Code(err) != codes.Unavailable {
		t.Errorf("the read has ended with %v", err)
	}
}

// None of these clients retries.
func TestBudget_UnreadResponsesDoNotBlockWrites(t *testing.T) {
	b := apitest.NewSingle()
	value := strings.Repeat("v", 1<<20)
	b.Put("k", value)
	srv, address := withLeastBudget(t, b)
	put := &pb.PutRequest{Key: []byte("k"), Value: []byte(value), PrevKv: true}
	const unreadWrites = 8 // more than the pool holds
	var reads []func() error
	for range unreadWrites {
		read := unread(t, address, pb.KV_Put_FullMethodName, put, new(pb.PutResponse))
		reads = append(reads, read)
	}
	dropped := 0
	resp, err := pb.NewKVClient(bare(t, address)).Put(apitest.TimeoutContext(t), put)
	for _, read := range reads {
		switch code := status.Code(read()); code {
		case codes.OK:
		case codes.DataLoss, codes.Internal: // gRPC reports a truncated message as Internal
			dropped++
		default:
			t.Errorf("an applied write has ended with %v, which clients may retry", code)
		}
	}
	if version := resp.GetPrevKv().GetVersion(); err != nil || version != 1+unreadWrites {
		t.Errorf("the last write follows version %d, error %v", version, err)
	}
	if evicted := srv.budget.Evicted.Load(); dropped == 0 || evicted != int64(dropped) {
		t.Errorf("%d responses were dropped, and %d counted", dropped, evicted)
	}
}

// The stream's other watcher waits for memory to catch up, as behind lists.
func TestBudget_LiveEventsDoNotWaitBehindLists(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	b.Put("old", strings.Repeat("v", 100<<10))
	srv, address := withLeastBudget(t, b)
	release := exhaust(t, srv, serve.LargeReads)
	s, err := pb.NewWatchClient(bare(t, address)).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := watcher{s, t}
	w.create(&pb.WatchCreateRequest{Key: []byte("new")})
	w.create(&pb.WatchCreateRequest{Key: []byte("old"), StartRevision: 1})
	awaitWaiter(t, srv)
	expect := func(key string) {
		if r := w.next(); len(r.Events) != 1 || string(r.Events[0].Kv.Key) != key {
			t.Fatalf("want an event of %s, got %.200v", key, r)
		}
	}
	b.Put("new", strings.Repeat("v", 8<<10))
	expect("new")
	apitest.Until(t, ctx, "the event's memory is released", func() bool {
		used, _ := srv.budget.Usage(serve.SmallReads)
		return used == 0
	})
	defer exhaust(t, srv, serve.SmallReads)()
	b.Put("new", "a small event needs no reservation")
	expect("new")
	release()
	expect("old")
}

// A step for watchers that catch up uses its memory before it comes to the new event.
func TestBudget_ALiveEventThatALongStepLeavesDoesNotWaitBehindLists(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	srv, address := withLeastBudget(t, b)
	var running, queued serve.Reservation
	list := serve.Claim{Share: serve.LargeReads, Bytes: minPoolBytes / 2, Mode: serve.Wait}
	list.Owner = idleOwner{}
	srv.budget.Reserve(&running, list)
	steps := 0
	srv.frontend.WatchStepped = func(_ *watch.Stream, out []watch.Response, _ bool) {
		if len(out) == 0 || out[0].EventCount == 0 {
			return
		}
		switch steps++; steps {
		case 1:
			b.Put("new", strings.Repeat("v", 50<<10))
		case 2:
			srv.budget.Reserve(&queued, list)
		}
	}
	// These also order the assignment above before the stream's steps.
	for range 4 {
		b.Put("old", strings.Repeat("v", 100<<10))
	}
	s, err := pb.NewWatchClient(bare(t, address)).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := watcher{s, t}
	w.create(&pb.WatchCreateRequest{Key: []byte("new")})
	w.create(&pb.WatchCreateRequest{Key: []byte("old"), StartRevision: 1})
	for string(w.next().Events[0].Kv.Key) != "new" {
	}
}

type idleOwner struct{}

func (idleOwner) Wake()  {}
func (idleOwner) Evict() {}

// The gateway gives a call the deadline of the header Grpc-Timeout, but writes on after it.
func TestBudget_AJSONResponseIsChargedUntilItsRequestEnds(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	b.Put("a", strings.Repeat("v", 100<<10))
	srv, _ := withLeastBudget(t, b)
	d, request := web.NewDelivery(ctx, httptest.NewRecorder())
	call, expire := context.WithCancel(request)
	defer expire()
	_, err := pb.NewKVClient(&srv.inProcess).Range(call, &pb.RangeRequest{Key: []byte("a")})
	if err != nil {
		t.Fatal(err)
	}
	released := func() bool {
		used, _ := srv.budget.Usage(serve.LargeReads)
		return used == 0
	}
	expire()
	if time.Sleep(srv.config.stallTimeout); released() {
		t.Error("the memory is released while the response is being written")
	}
	d.Close()
	apitest.Until(t, ctx, "the memory is released", released)
}

// clientv3's locks wait through such a watch.
func TestBudget_AWatchFromThePastIsASmallCall(t *testing.T) {
	b := apitest.NewSingle()
	revision := b.Put("lock", "v")
	srv, address := withLeastBudget(t, b)
	defer exhaust(t, srv, serve.LargeReads)()
	s, err := pb.NewWatchClient(bare(t, address)).Watch(apitest.TimeoutContext(t))
	if err != nil {
		t.Fatal(err)
	}
	w := watcher{s, t}
	w.create(&pb.WatchCreateRequest{Key: []byte("lock"), StartRevision: revision})
	w.wantOnly(revision) // the watcher is now live, so even a large event may use the reserve
	w.wantOnly(b.Put("lock", strings.Repeat("v", 100<<10)))
}

func TestBudget_ALargePastEventWaitsForMemory(t *testing.T) {
	b := apitest.NewSingle()
	small := b.Put("lock", "v")
	large := b.Put("lock", strings.Repeat("v", 100<<10))
	srv, address := withLeastBudget(t, b)
	release := exhaust(t, srv, serve.LargeReads)
	ctx := apitest.TimeoutContext(t)
	s, err := pb.NewWatchClient(bare(t, address)).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := watcher{s, t}
	w.create(&pb.WatchCreateRequest{Key: []byte("lock"), StartRevision: small})
	w.wantOnly(small)
	apitest.Until(t, ctx, "the watch waits", func() bool { return len(srv.budget.Waiting()) > 0 })
	release()
	w.wantOnly(large)
}

// wantOnly fails unless the next response has exactly the event of this revision.
func (w watcher) wantOnly(revision int64) {
	w.t.Helper()
	if events := w.next().Events; len(events) != 1 || events[0].Kv.ModRevision != revision {
		w.t.Fatalf("got %d events, want that of revision %d", len(events), revision)
	}
}

// The client does not retry, has a watch open, and sends more than the pool at once.
func TestBudget_ABurstOfWritesWaits(t *testing.T) {
	ctx := apitest.TimeoutContext(t)
	srv, address := openedServer(t, apitest.NewSingle(), func(c *Config) {
		c.MemoryLimit = func() int64 { return 1 }
	})
	defer closed(srv, ctx)
	conn := bare(t, address)
	if _, err := pb.NewWatchClient(conn).Watch(ctx); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range 40 {
		all.Go(func() {
			r := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}
			if _, err := pb.NewKVClient(conn).Put(ctx, r); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// Large campaigns may hold only an eighth of the pool while they wait. Small ones must not count
// towards that, nor be refused because of it. The client does not retry.
func TestBudget_ContendersAreNotRefused(t *testing.T) {
	const small, large = 200, 8
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	srv, address := openedServer(t, b, func(c *Config) {
		c.MemoryLimit = func() int64 { return 256 << 20 }
	})
	defer closed(srv, ctx)
	elections := v3electionpb.NewElectionClient(bare(t, address))
	queued := make(chan struct{})
	var all sync.WaitGroup
	contenders := 0
	campaign := func(count, bytes int) {
		for range count {
			contenders++
			r := &v3electionpb.CampaignRequest{
				Name: []byte("e"), Lease: b.Grant(int64(contenders)), Value: make([]byte, bytes),
			}
			all.Go(func() {
				won, err := elections.Campaign(ctx, r)
				if err == nil {
					<-queued
					_, err = elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: won.Leader})
				}
				if err != nil {
					t.Errorf("a campaign of %d bytes: %v", bytes, err)
				}
			})
		}
		apitest.Until(t, ctx, "all contenders are queued", func() bool {
			return t.Failed() || b.Keys() == contenders
		})
	}
	campaign(small, 100)
	campaign(large, 512<<10)
	campaign(small, 100)
	close(queued)
	all.Wait()
}

// Kubernetes lists through RangeStream, which clientv3 does not retry.
func TestRangeStream_IsRetriedByGRPCAndOutlastsAStop(t *testing.T) {
	b := apitest.NewSingle()
	for i := range 100 {
		b.Put(fmt.Sprint("k", i), strings.Repeat("v", 10<<10))
	}
	attempts := make(chan error, 2)
	attempts <- core.ErrNotProposable
	attempts <- nil
	srv, address := openedServer(t, b, func(c *Config) {
		c.Admit = func(string) error { return <-attempts }
	})
	defer closed(srv, apitest.TimeoutContext(t))
	chunk := new(pb.RangeStreamResponse)
	read := unread(t, address, pb.KV_RangeStream_FullMethodName,
		&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}, chunk)
	srv.endStreams()
	for keys := 0; keys < 100; keys += len(chunk.RangeResponse.Kvs) {
		if err := read(); err != nil {
			t.Fatalf("after %d keys: %v", keys, err)
		}
	}
}

// Otherwise writes that wait for a quorum would block serializable reads.
func TestBudget_AWaitingWriteHoldsNoMemoryOfReads(t *testing.T) {
	b, ctx := apitest.NewSingle(), apitest.TimeoutContext(t)
	b.Put("a", strings.Repeat("v", 8<<10))
	b.Stuck = make(chan struct{})
	srv, address := withLeastBudget(t, b)
	done := make(chan error)
	kv := pb.NewKVClient(bare(t, address))
	go func() {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("a"), PrevKv: true})
		done <- err
	}()
	var writes, small, large int64
	apitest.Until(t, ctx, "the response is reserved", func() bool {
		writes, _ = srv.budget.Usage(serve.Writes)
		small, _ = srv.budget.Usage(serve.SmallReads)
		large, _ = srv.budget.Usage(serve.LargeReads)
		return writes+small+large >= 8<<10
	})
	close(b.Stuck)
	if err := <-done; err != nil || small+large > 0 {
		t.Errorf("the write held %d bytes of the reads' shares; error %v", small+large, err)
	}
}
