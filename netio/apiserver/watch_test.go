package apiserver

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/watch"
)

// watcher is a bare watch stream.
type watcher struct {
	pb.Watch_WatchClient
	t *testing.T
}

func watched(t *testing.T, ctx context.Context, address string) watcher {
	t.Helper()
	s, err := pb.NewWatchClient(apitest.Dial(t, address).ActiveConnection()).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return watcher{s, t}
}

func (w watcher) create(r *pb.WatchCreateRequest) {
	w.t.Helper()
	if err := w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}); err != nil {
		w.t.Fatal(err)
	}
	if r := w.next(); !r.Created || len(r.Events) != 0 {
		w.t.Fatalf("the first answer is %v", r)
	}
}

func (w watcher) askProgress() {
	w.t.Helper()
	if err := w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}); err != nil {
		w.t.Fatal(err)
	}
}

func (w watcher) next() *pb.WatchResponse {
	w.t.Helper()
	r, err := w.Recv()
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

func TestWatch_WithEtcdsClient(t *testing.T) {
	b := apitest.NewSingle()
	c := apitest.Dial(t, opened(t, b, nil))
	ctx := apitest.TimeoutContext(t)
	b.Put("k/1", "old")
	past := c.Watch(ctx, "k/", clientv3.WithPrefix(), clientv3.WithRev(1), clientv3.WithPrevKV())
	created := c.Watch(ctx, "k/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	if r := <-created; !r.Created || r.Header.Revision != 2 || r.Header.ClusterId != 7 || r.Header.MemberId != 1 || r.Header.RaftTerm != 2 {
		t.Fatalf("created: %+v", r)
	}
	rev := b.Put("k/1", "new")
	if r := <-created; len(r.Events) != 1 || r.Events[0].Kv.ModRevision != rev || r.Header.Revision != rev || r.Events[0].PrevKv != nil {
		t.Errorf("from now on: %+v", r)
	}
	var events []*clientv3.Event
	for len(events) < 2 {
		events = append(events, (<-past).Events...)
	}
	if string(events[0].Kv.Value) != "old" || string(events[1].PrevKv.Value) != "old" || string(events[1].Kv.Value) != "new" {
		t.Errorf("from the past on: %v", events)
	}
	if err := c.RequestProgress(ctx); err != nil {
		t.Fatal(err)
	}
	if r := <-past; !r.IsProgressNotify() || r.Header.Revision != rev {
		t.Errorf("progress: %+v", r)
	}
}

// A client that sends no more requests, as the gateway's, still hears of its watchers.
func TestWatch_GoesOnWhenTheClientHasNoMoreRequests(t *testing.T) {
	b := apitest.NewSingle()
	w := watched(t, apitest.TimeoutContext(t), opened(t, b, nil))
	w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	if err := w.CloseSend(); err != nil {
		t.Fatal(err)
	}
	b.Put("k", "v")
	if r := w.next(); len(r.Events) != 1 {
		t.Errorf("%v", r)
	}
}

// Whoever does not read holds up nobody, and pins nothing that compaction could free.
func TestWatch_SlowClientsHoldUpThemselvesOnly(t *testing.T) {
	b := apitest.NewSingle()
	address := opened(t, b, nil)
	slow, quick := watched(t, apitest.TimeoutContext(t), address), watched(t, apitest.TimeoutContext(t), address)
	for _, w := range []watcher{slow, quick} {
		w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	}
	const puts = 200
	value := strings.Repeat("v", 100<<10) // more than all buffers between
	for i := range puts {
		b.Put("k", fmt.Sprint(i)+value)
		for {
			if r := quick.next(); len(r.Events) > 0 {
				break
			}
		}
	}
	pinned := -1
	b.InTurn(func() { pinned, _ = b.Machine.PinnedViews() })
	if pinned != 0 {
		t.Errorf("%d views are pinned by a client that does not read", pinned)
	}
	seen := 0
	for seen < puts {
		r := slow.next()
		for _, e := range r.Events {
			if want := fmt.Sprint(seen); !strings.HasPrefix(string(e.Kv.Value), want+"v") {
				t.Fatalf("event %d is of another put: %.10s", seen, e.Kv.Value)
			}
			seen++
		}
	}
}

// A write that was acknowledged somewhere before the request for progress is covered by the answer, even where this member has to hear of
// it first.
func TestWatch_ProgressIsLinearized(t *testing.T) {
	b := apitest.NewSingle()
	var rev atomic.Int64
	b.OnLinearize = func() { rev.Store(b.Put("k", "acknowledged by another member")) }
	w := watched(t, apitest.TimeoutContext(t), opened(t, b, nil))
	w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	w.askProgress()
	events := 0
	for {
		r := w.next()
		if events += len(r.Events); len(r.Events) > 0 {
			continue
		}
		if r.WatchId != watch.EveryWatch || r.Header.Revision < rev.Load() {
			t.Errorf("progress %v, but revision %d was acknowledged", r, rev.Load())
		}
		break
	}
	if events != 1 {
		t.Errorf("%d events before the progress that covers one", events)
	}
}

// A member that refuses reads, as too many wait, does not answer with an old revision instead.
func TestWatch_ProgressIsLinearizedWhenReadsAreRefused(t *testing.T) {
	b := apitest.NewSingle()
	b.Full = true
	b.OnLinearize = func() { b.Put("other", "acknowledged by another member") }
	w := watched(t, apitest.TimeoutContext(t), opened(t, b, nil))
	w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	w.askProgress()
	if r := w.next(); r.WatchId != watch.EveryWatch || r.Header.Revision != 2 {
		t.Errorf("progress %v, but revision 2 was acknowledged", r)
	}
}

func TestWatch_ProgressWithoutALeader(t *testing.T) {
	for name, lose := range map[string]func(*apitest.Single){
		"none":      func(b *apitest.Single) { b.Lead(0) },
		"no answer": func(b *apitest.Single) { b.Stuck = make(chan struct{}) },
	} {
		t.Run(name, func(t *testing.T) {
			b := apitest.NewSingle()
			lose(b)
			w := watched(t, apitest.TimeoutContext(t), opened(t, b, func(c *Config) { c.ElectionTimeout = 10 * time.Millisecond }))
			w.create(&pb.WatchCreateRequest{Key: []byte("k")})
			w.askProgress()
			if r := w.next(); r.WatchId != watch.EveryWatch || r.Header.Revision != 1 {
				t.Errorf("%v", r)
			}
		})
	}
}

func TestWatch_TellsProgressFromTimeToTime(t *testing.T) {
	b := apitest.NewSingle()
	w := watched(t, apitest.TimeoutContext(t), opened(t, b, func(c *Config) { c.WatchProgressInterval = time.Millisecond }))
	w.create(&pb.WatchCreateRequest{Key: []byte("k"), ProgressNotify: true})
	rev := b.Put("other", "v")
	for range 2 {
		if r := w.next(); r.WatchId != 0 || len(r.Events) != 0 || r.Header.Revision != rev {
			t.Errorf("%v, want progress to revision %d", r, rev)
		}
	}
}

func TestWatch_EndsWithTheMember(t *testing.T) {
	d, address := openedServer(t, apitest.NewSingle(), nil)
	w := watched(t, apitest.TimeoutContext(t), address)
	w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	if err := closed(d, apitest.TimeoutContext(t)); err != nil {
		t.Error(err)
	}
	if _, err := w.Recv(); status.Convert(err).Message() != rpctypes.ErrorDesc(rpctypes.ErrGRPCStopped) {
		t.Errorf("error %v, want %v", err, rpctypes.ErrGRPCStopped)
	}
	if n := d.frontend.Watches.Watchers.Load() + d.frontend.Watches.Streams.Load() + d.frontend.Watches.Pending.Load(); n != 0 {
		t.Errorf("%d watchers, streams and events are left over in the metrics", n)
	}
}

// python-etcd3 resumes nothing, and its watch_once would take a notification for an event.
func TestWatch_OnlyGoClientsLearnWhereToResume(t *testing.T) {
	for agent, notified := range map[string]bool{
		"grpc-go/1.80.0": true, "grpc-python/1.51.1": false, "grpc-node-js/1.9.0": false,
	} {
		b := apitest.NewSingle()
		d, address := openedServer(t, b, nil)
		ctx := apitest.TimeoutContext(t)
		ctx = metadata.AppendToOutgoingContext(ctx, inspectpb.MetadataClientAgent, agent)
		s, err := pb.NewWatchClient(bare(t, address)).Watch(ctx)
		if err != nil {
			t.Fatal(err)
		}
		b.Put("k", "just before the watch")
		watcher{s, t}.create(&pb.WatchCreateRequest{Key: []byte("k")})
		if err := closed(d, apitest.TimeoutContext(t)); err != nil {
			t.Error(err)
		}
		if r, err := s.Recv(); (err == nil) != notified {
			t.Errorf("%s gets %v, %v", agent, r, err)
		}
	}
}

// A client that does not read does not hold up the end of the member.
func TestWatch_SlowClientsDoNotHoldUpTheEnd(t *testing.T) {
	b := apitest.NewSingle()
	d, address := openedServer(t, b, nil)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	slow := watched(t, ctx, address)
	slow.create(&pb.WatchCreateRequest{Key: []byte("k")})
	value := strings.Repeat("v", 1<<20)
	for range 4 {
		b.Put("k", value)
	}
	apitest.Until(t, apitest.TimeoutContext(t), "something waits for the client", func() bool { return d.frontend.Watches.Pending.Load() > 0 })
	// With all the time there is: only an API server that waits for the client takes it.
	if err := closed(d, apitest.TimeoutContext(t)); err != nil {
		t.Errorf("requests were cut off: %v", err)
	}
}

// Memory of events is used again only when it has been sent: what many watchers share, in whole and in part, arrives as it was, while other
// streams use memory from the same pool.
func TestWatch_MemoryOfEventsIsUsedAgainWhenSent(t *testing.T) {
	b := apitest.NewSingle()
	address := opened(t, b, nil)
	const puts = 400
	for i := range puts {
		b.Put("k", fmt.Sprintf("%d/", i)+strings.Repeat(string(rune('a'+i%26)), 10<<10))
	}
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			w := watched(t, apitest.TimeoutContext(t), address)
			next := map[int64]int{}
			for i, start := range []int64{2, 2, 2, 300} {
				r := &pb.WatchCreateRequest{Key: []byte("k"), WatchId: int64(i + 1), StartRevision: start}
				if err := w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}); err != nil {
					t.Error(err)
					return
				}
				next[r.WatchId] = int(start - 2)
			}
			for left := 3*puts + puts - 298; left > 0; {
				r, err := w.Recv()
				if err != nil {
					t.Error(err)
					return
				}
				for _, e := range r.Events {
					i := next[r.WatchId]
					if want := fmt.Sprintf("%d/", i) + strings.Repeat(string(rune('a'+i%26)), 10<<10); string(e.Kv.Value) != want {
						t.Errorf("watcher %d was told %.20q, want %.20q", r.WatchId, e.Kv.Value, want)
						return
					}
					next[r.WatchId]++
					left--
				}
			}
		})
	}
	all.Wait()
}

// Several revisions come in one response, which stays below what clients take; also where a watcher takes fragments. Large ones come alone.
func TestWatch_PacksRevisions(t *testing.T) {
	for _, c := range []struct{ revisions, bytes, responses int }{
		{560, 7 << 10, 4}, {10, 8 << 10, 10}, {10, 700 << 10, 10},
	} {
		b := apitest.NewSingle()
		address := opened(t, b, func(c *Config) { c.Limits.MaxRequestBytes = 1 << 20 })
		for range c.revisions {
			b.Put("k", strings.Repeat("v", c.bytes))
		}
		for _, fragment := range []bool{false, true} {
			w := watched(t, apitest.TimeoutContext(t), address)
			w.create(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2, Fragment: fragment})
			responses := 0
			for events := 0; events < c.revisions; responses++ {
				r := w.next()
				if n := proto.Size(r); n > watch.PackBytesDefault {
					t.Errorf("a response of %d bytes", n)
				}
				if r.Fragment && !fragment {
					t.Error("fragments though nobody asked for them")
				}
				events += len(r.Events)
			}
			if responses != c.responses {
				t.Errorf("%d revisions of %d bytes, fragments %v: %d responses, want %d", c.revisions, c.bytes, fragment, responses, c.responses)
			}
		}
	}
}

func TestLeader_IsRequiredOfMembersWithout(t *testing.T) {
	b := apitest.NewSingle()
	address := opened(t, b, func(c *Config) { c.ElectionTimeout = 20 * time.Millisecond })
	ctx := clientv3.WithRequireLeader(apitest.TimeoutContext(t))
	demanding, patient := watched(t, ctx, address), watched(t, apitest.TimeoutContext(t), address)
	for _, w := range []watcher{demanding, patient} {
		w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	}
	b.Lead(0)
	is := func(err error) bool {
		return status.Convert(err).Message() == rpctypes.ErrorDesc(rpctypes.ErrGRPCNoLeader)
	}
	if _, err := demanding.Recv(); !is(err) {
		t.Errorf("a running stream ended with %v", err)
	}
	if _, err := pb.NewKVClient(apitest.Dial(t, address).ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("k")}); !is(err) {
		t.Errorf("a unary call: %v", err)
	}
	if _, err := watched(t, ctx, address).Recv(); !is(err) {
		t.Errorf("a new stream: %v", err)
	}
	b.Put("k", "v")
	if r := patient.next(); len(r.Events) != 1 {
		t.Errorf("a stream that does not require a leader: %v", r)
	}
	b.Lead(1)
	again := watched(t, ctx, address)
	again.create(&pb.WatchCreateRequest{Key: []byte("k")})
}

// All events come, in order, also to a client that rests now and then.
func TestWatch_OfAClientThatRests(t *testing.T) {
	b := apitest.NewSingle()
	w := watched(t, apitest.TimeoutContext(t), opened(t, b, nil))
	w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	var told int64
	for _, puts := range []int{1, 500, 1, 1, 500} { // of a kilobyte: more than is sent to a client that does not read
		var last int64
		for range puts {
			last = b.Put("k", strings.Repeat("v", 1000))
		}
		for told < last {
			for _, e := range w.next().Events {
				if told > 0 && e.Kv.ModRevision != told+1 {
					t.Fatalf("revision %d after %d", e.Kv.ModRevision, told)
				}
				told = e.Kv.ModRevision
			}
		}
	}
}

// A watch's header is built apart from all others, so a new field could miss it.
func TestWatch_HasTheHeaderOfOtherCalls(t *testing.T) {
	ctx, address := apitest.TimeoutContext(t), opened(t, apitest.NewSingle(), nil)
	s, err := apitest.Dial(t, address).Status(ctx, address)
	if err != nil {
		t.Fatal(err)
	}
	w := watched(t, ctx, address)
	w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	w.askProgress()
	if got := w.next().GetHeader(); !proto.Equal(got, s.Header) {
		t.Errorf("a watch has the header %v, and Status has %v", got, s.Header)
	}
}
