package apiserver

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/watch"
)

const longKeys, longFrom = 100, 256 << 10

// openedLong returns a server with keys that take long to read, while somebody else has all
// permits. leave gives these back.
func openedLong(t *testing.T) (d *Server, address string, leave func()) {
	t.Helper()
	return openedLongOn(t, apitest.NewSingle())
}

func openedLongOn(t *testing.T, b *apitest.Single) (d *Server, address string, leave func()) {
	t.Helper()
	for i := range longKeys {
		b.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", i), Value: make([]byte, 2*longFrom/longKeys)}})
	}
	d, address = openedServer(t, b, nil)
	t.Cleanup(func() { closed(d, apitest.TimeoutContext(t)) })
	return d, address, takePermits(t, d)
}

// takePermits waits until somebody else has all permits. leave gives them back.
func takePermits(t *testing.T, d *Server) (leave func()) { return takePermitsFor(t, d, call.Long) }

func takePermitsFor(t *testing.T, d *Server, effort call.Effort) (leave func()) {
	t.Helper()
	held, left := make(chan struct{}), make(chan struct{})
	endless := call.Range
	endless.Authorize = nil
	endless.Begin = func(call.Limits, *pb.RangeRequest) (call.Step, error) {
		return call.Step{Need: call.Need{Kind: call.Work, Effort: effort}}, nil
	}
	endless.Finish = func(*pb.RangeRequest, call.Outcome) (call.RangeResponse, error) {
		held <- struct{}{}
		<-left
		return call.RangeResponse{}, io.EOF
	}
	for range d.frontend.Permits {
		c := new(serve.Call)
		d.frontend.Runtime.Open(c, serve.Unary(&endless), call.Caller{Copies: 1}, new(emptyRequest))
		d.frontend.Begin([]*serve.Call{c}, nil)
		select {
		case <-held:
		case <-apitest.TimeoutContext(t).Done():
			t.Fatal("a permit for long work is not given back")
		}
	}
	return sync.OnceFunc(func() { close(left) })
}

// queued is how many calls of the test's clients wait for their turn.
func queued(d *Server) int {
	for _, q := range d.frontend.Waiting() {
		if q.Client == here {
			return q.Requests
		}
	}
	return 0
}

const here = "127.0.0.1" // whom a client's work is charged to

func TestLong_ReadsWaitForTheirTurn(t *testing.T) {
	d, address, leave := openedLong(t)
	defer leave()
	c, ctx := apitest.Dial(t, address), apitest.TimeoutContext(t)
	got := make(chan *clientv3.GetResponse, 1)
	go func() {
		all, _ := c.Get(ctx, "k", clientv3.WithPrefix())
		got <- all
	}()
	apitest.Until(t, ctx, "the long read waits", func() bool { return queued(d) == 1 })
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
		t.Errorf("the next one: %v", err) // the first has given its permit back
	}
}

func TestLong_BackupsWaitForTheirTurn(t *testing.T) {
	d, address, leave := openedLong(t)
	leave()
	leave = takePermitsFor(t, d, call.Backup)
	defer leave()
	c, ctx := apitest.Dial(t, address), apitest.TimeoutContext(t)
	stream, err := pb.NewMaintenanceClient(c.ActiveConnection()).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		t.Fatal(err)
	}
	apitest.Until(t, ctx, "the backup waits", func() bool { return queued(d) == 1 })
	leave()
	takePermitsFor(t, d, call.Backup)() // nobody reads the backup yet, so it holds no permit
	for err == nil {
		_, err = stream.Recv()
	}
	if err != io.EOF {
		t.Error(err)
	}
}

// A client may be a whole proxy. However many of its lists wait, each is answered.
func TestLong_ManyReadsOfAClientAllWait(t *testing.T) {
	const lists = 600
	d, address, leave := openedLong(t)
	defer leave()
	c, ctx := apitest.Dial(t, address), apitest.TimeoutContext(t)
	var all sync.WaitGroup
	for range lists {
		all.Go(func() {
			if got, err := c.Get(ctx, "k", clientv3.WithPrefix(), clientv3.WithKeysOnly()); err != nil || got.Count != longKeys {
				t.Errorf("error %v", err)
			}
		})
	}
	apitest.Until(t, ctx, "all wait", func() bool { return queued(d) == lists })
	leave()
	all.Wait()
}

// A serializable read has waited for nothing before its turn, and its caller is judged only then.
func TestLong_AReadIsGivenUpBeforeItsTurn(t *testing.T) {
	list := clientv3.OpGet("k", clientv3.WithPrefix())
	local := clientv3.OpGet("k", clientv3.WithPrefix(), clientv3.WithSerializable())
	for _, test := range []struct {
		name, method string
		op           clientv3.Op
		auth         bool
	}{
		{"linearizable", pb.KV_Range_FullMethodName, list, false},
		{"serializable", pb.KV_Range_FullMethodName, local, false},
		{"without a token", pb.KV_Range_FullMethodName, local, true},
		{"transaction", pb.KV_Txn_FullMethodName, clientv3.OpTxn(nil, []clientv3.Op{local}, nil), false},
	} {
		t.Run(test.name, func(t *testing.T) {
			b := apitest.NewSingle()
			d, address, leave := openedLongOn(t, b)
			defer leave()
			if test.auth {
				enableAuth(t, b)
			}
			c, ctx := apitest.Dial(t, address), apitest.TimeoutContext(t)
			impatient, cancel := context.WithCancel(ctx)
			var read sync.WaitGroup
			read.Go(func() { _, _ = c.Do(impatient, test.op) })
			apitest.Until(t, ctx, "the read waits", func() bool { return queued(d) == 1 })
			cancel()
			read.Wait()
			// The server has seen the reset once it answers a later call of the same connection.
			if _, err := c.AuthStatus(ctx); err != nil {
				t.Fatal(err)
			}
			leave()
			canceled := &d.methods.byName[test.method].handled[codes.Canceled]
			apitest.Until(t, ctx, "the read ends as canceled", func() bool { return canceled.Load() == 1 })
			takePermits(t, d)()
		})
	}
}

// Each transaction would take minutes. All clients have the same address, and none retries.
func TestLong_ATransactionSharesItsPermitAndEndsWithItsClient(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const keys, width = 20_000, 40
	b := apitest.NewSingle()
	for i := range keys {
		b.Put(fmt.Sprint("k", i), fmt.Sprint(i*7919%keys))
	}
	from, to := []byte("k"), []byte("l")
	sorted := &pb.RangeRequest{Key: from, RangeEnd: to, Limit: 2,
		SortTarget: pb.RangeRequest_MOD, SortOrder: pb.RangeRequest_DESCEND}
	sort := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: sorted}}
	compare := &pb.Compare{Key: from, RangeEnd: to, Result: pb.Compare_GREATER}
	for name, inner := range map[string]*pb.TxnRequest{
		"sorts":    {Success: slices.Repeat([]*pb.RequestOp{sort}, width)},
		"compares": {Compare: slices.Repeat([]*pb.Compare{compare}, width)},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := apitest.TimeoutContext(t)
			d, address := openedServer(t, b, nil)
			defer func() {
				if !t.Failed() { // or it would wait for reads that do not end
					_ = closed(d, ctx)
				}
			}()
			kv := pb.NewKVClient(bare(t, address))
			impatient, cancel := context.WithCancel(ctx)
			defer cancel()
			txns := d.frontend.Permits + 1 // so one of them is always suspended
			for range txns {
				go kv.Txn(impatient, nest(nest(inner, width), width))
			}
			apitest.Until(t, ctx, "all permits are taken", func() bool { return queued(d) == 1 })

			got, err := kv.Range(ctx, sorted)
			if err != nil || string(got.Kvs[0].Key) != fmt.Sprint("k", keys-1) {
				t.Fatalf("a list beside them: %v, %v", got, err)
			}
			chunks, err := kv.RangeStream(ctx, &pb.RangeRequest{Key: from, RangeEnd: to})
			streamed := 0
			for err == nil {
				var chunk *pb.RangeStreamResponse
				chunk, err = chunks.Recv()
				streamed += len(chunk.GetRangeResponse().GetKvs())
			}
			if err != io.EOF || streamed != keys {
				t.Fatalf("a stream beside them: %d keys, %v", streamed, err)
			}
			stream, err := pb.NewWatchClient(bare(t, address)).Watch(impatient)
			if err != nil {
				t.Fatal(err)
			}
			for range 20 {
				watcher{stream, t}.create(&pb.WatchCreateRequest{Key: from})
			}

			cancel()
			canceled := &d.methods.byName[pb.KV_Txn_FullMethodName].handled[codes.Canceled]
			apitest.Until(t, ctx, "the transactions end", func() bool {
				return int(canceled.Load()) == txns && d.frontend.PermitsInUse() == 0
			})
			b.Put("x", "")
			b.InTurn(func() {
				if n, _ := b.Machine.PinnedViews(); n != 0 {
					t.Errorf("%d views are held", n)
				}
			})
		})
	}
}

// nest returns a transaction of n copies of r.
func nest(r *pb.TxnRequest, n int) *pb.TxnRequest {
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}
	return &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{op}, n)}
}

// Lists hold all their permits throughout.
func TestLong_WatchesDoNotWaitForLists(t *testing.T) {
	_, address, leave := openedLong(t)
	defer leave()
	stream, err := pb.NewWatchClient(bare(t, address)).Watch(apitest.TimeoutContext(t))
	if err != nil {
		t.Fatal(err)
	}
	const burst = 500
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("x")}}
	for range burst {
		if err := stream.Send(&pb.WatchRequest{RequestUnion: create}); err != nil {
			t.Fatal(err)
		}
	}
	w := watcher{stream, t}
	for range burst {
		w.next()
	}
	w.create(&pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: 1})
	for events := 0; events < longKeys; {
		events += len(w.next().Events)
	}
}

// takeWatchPermits is takePermits for the permits of watches. It must precede all other watches.
func takeWatchPermits(t *testing.T, d *Server) (leave func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(apitest.TimeoutContext(t))
	var held atomic.Int64
	permits := int64(d.frontend.Permits)
	d.frontend.WatchStepped = func(_ *watch.Stream, out []watch.Response, _ bool) {
		if len(out) > 0 && out[0].EventCount > 0 && held.Add(1) <= permits {
			<-ctx.Done()
		}
	}
	for range permits {
		stream, err := pb.NewWatchClient(&d.inProcess).Watch(ctx)
		if err != nil {
			t.Fatal(err)
		}
		all := &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: 1}
		watcher{stream, t}.create(all)
		go stream.Recv()
	}
	apitest.Until(t, ctx, "watches have all permits", func() bool { return held.Load() == permits })
	return cancel
}

func TestLong_WatchesThatCatchUpWaitForTheirTurn(t *testing.T) {
	d, address, leave := openedLong(t)
	leave()
	leave = takeWatchPermits(t, d)
	defer leave()
	c, ctx := apitest.Dial(t, address), apitest.TimeoutContext(t)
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
	apitest.Until(t, ctx, "the watch from the past waits", func() bool { return queued(d) == 1 })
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

// openedWithHistory returns a server on which a watch of the key "old" from revision 1 takes
// several steps to catch up.
func openedWithHistory(t *testing.T) (b *apitest.Single, d *Server, address string) {
	t.Helper()
	b = apitest.NewSingle()
	for range 8 {
		b.Put("old", strings.Repeat("v", watch.ChunkBytesDefault/2))
	}
	d, address = openedServer(t, b, nil)
	t.Cleanup(func() { closed(d, apitest.TimeoutContext(t)) })
	return b, d, address
}

// holdsNoPermit checks a stream of watches whose client reads no more, before and after its end.
func holdsNoPermit(t *testing.T, d *Server, end func()) {
	t.Helper()
	ctx, now := apitest.TimeoutContext(t), &d.frontend.Watches
	apitest.Until(t, ctx, "events wait", func() bool { return now.Pending.Load() > 0 })
	free := func() bool { return d.frontend.PermitsInUse() == 0 }
	apitest.Until(t, ctx, "the waiting stream holds no permit", free)
	end()
	apitest.Until(t, ctx, "the stream ends", func() bool { return now.Streams.Load() == 0 })
	apitest.Until(t, ctx, "the ended stream holds no permit", free)
}

func TestLong_AWatchOfTheGatewayHoldsNoPermitWhileItWaits(t *testing.T) {
	_, d, _ := openedWithHistory(t)
	ctx, cancel := context.WithCancel(apitest.TimeoutContext(t))
	defer cancel()
	stream, err := pb.NewWatchClient(&d.inProcess).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := watcher{stream, t}
	w.create(&pb.WatchCreateRequest{Key: []byte("old"), StartRevision: 1})
	w.next()
	holdsNoPermit(t, d, cancel)
}

// The stream has taken turns for the watch that caught up, and then has only a live one to serve.
func TestLong_AStreamHoldsNoPermitOnceNoWatchCatchesUp(t *testing.T) {
	const window = 64 << 10
	b, d, address := openedWithHistory(t)
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithInitialWindowSize(window))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// It is by chance whether a stream takes the next request or the next step first.
	for range 16 {
		ctx, cancel := context.WithCancel(apitest.TimeoutContext(t))
		defer cancel()
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		if err != nil {
			t.Fatal(err)
		}
		w := watcher{stream, t}
		w.create(&pb.WatchCreateRequest{WatchId: 1, Key: []byte("new")})
		w.create(&pb.WatchCreateRequest{WatchId: 2, Key: []byte("old"), StartRevision: 1})
		apitest.Until(t, ctx, "events wait", func() bool { return d.frontend.Watches.Pending.Load() > 0 })
		b.Put("new", strings.Repeat("v", 4*window))
		stop := &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 2}}
		if err := w.Send(&pb.WatchRequest{RequestUnion: stop}); err != nil {
			t.Fatal(err)
		}
		for !w.next().Canceled {
		}
		b.Put("new", strings.Repeat("v", 4*window)) // the first one may have been sent
		holdsNoPermit(t, d, cancel)
	}
}

// emptyRequest is the transport of a call that fails, and has no client.
type emptyRequest struct{ frontend.CallTransport }

func (*emptyRequest) Receive(proto.Message) (bool, error)     { return true, nil }
func (*emptyRequest) Request() (_ int64, _ serve.Reservation) { return }
func (*emptyRequest) Ended() error                            { return nil }
func (*emptyRequest) TimeLeft() time.Duration                 { return 0 }
func (*emptyRequest) Flush()                                  {}
func (*emptyRequest) Finish(error)                            {}
