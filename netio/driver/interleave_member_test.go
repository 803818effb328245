//go:build detcd_interleave

package driver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/interleave"
	"github.com/detcd/detcd/internal/interleave/explore"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/requests"
	"github.com/detcd/detcd/linearizability/watches"
	"github.com/detcd/detcd/node"
	calls "github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// whole is a scenario's member with its driver, and what its clients were told. It is the member's network, logger and observer, too.
type whole struct {
	core.NopObserver
	*explore.Schedule
	driver   *Driver
	member   *node.Member
	admitter *calls.Admitter

	mu      sync.Mutex // nobody comes to a point while holding it
	stamps  uint64
	log     []observed.Applied
	first   []observed.Timestamp // of each entry, from index 1 on
	history observed.History
	watches []*watches.Record
}

// open starts a member that is a cluster by itself, and waits until it leads.
func open(s *explore.Schedule) *whole {
	w := &whole{Schedule: s, driver: New(Options{StopLimit: time.Hour}), admitter: &calls.Admitter{Limits: calls.DefaultLimits()}}
	d, log, snapshots := w.driver, world.NewDisk(), world.NewDisk()
	m, err := node.Open(core.Config{ID: 1, ClusterID: 1, RunID: 1, SegmentBytes: 64 << 10, Bootstrap: []core.Peer{{ID: 1, Name: "a", PeerURLs: []string{"http://a"}}}}, node.Ports{
		Clock: d.Clock(), Network: w, WALDisk: log, SnapshotDisk: snapshots, WALLane: d.Lane(), SnapshotLane: d.Lane(), WatermarkLane: d.Lane(), ScrubLane: d.OptionalLane(),
		Logger: w, Observer: w,
	})
	if err != nil {
		panic(err)
	}
	w.member = m
	d.Start(m)
	for !w.ready() {
		time.Sleep(10 * time.Millisecond)
	}
	return w
}

// ready says whether the member leads and the cluster has its version: no entries come by themselves any more.
func (w *whole) ready() bool {
	v := w.driver.View()
	defer v.Release()
	return v.ClusterVersion() != ""
}

// Send, SetPeers and SetFormats make it a port.Network, which nobody is in.
func (w *whole) SendEncoded(port.MemberID, port.Class, int, func([]byte) []byte) {}

func (w *whole) Send(port.MemberID, port.Class, []byte)   {}
func (w *whole) SetPeers([]port.Peer)                     {}
func (w *whole) ConnectedFor(port.MemberID) time.Duration { return 0 }
func (w *whole) SetFormats(port.Formats)                  {}

// Log implements port.Logger.
func (w *whole) Log(level port.Level, msg string, kv ...any) {
	if level > port.Info {
		w.Note("%s %v", msg, kv)
	}
}

func (*whole) Muted() bool { return false }

// Failed implements core.Observer.
func (w *whole) Failed(err error) { w.Errorf("the member failed: %v", err) }

// Committed implements core.Observer.
func (w *whole) Committed(e core.LogEntry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.first = append(w.first, observed.Timestamp{Stamp: w.stamp()})
	b, err := logentry.Decode(e.Data, format.Newest)
	if err != nil {
		return // raft's own, or a change of members
	}
	for i, r := range b.Requests {
		w.log = append(w.log, observed.Applied{Index: e.Index, Position: uint32(i), Request: r})
	}
}

// stamp numbers what happens. w.mu is held.
func (w *whole) stamp() uint64 {
	w.stamps++
	return w.stamps
}

// ask makes a request and notes what comes of it, as the API server does for a client.
func ask[Req proto.Message, Resp any](w *whole, ctx context.Context, client int, u *calls.Unary[Req, Resp], r Req, message func(Resp) proto.Message) (Resp, error) {
	w.Note("asks: %v", observed.FormatMessage(r))
	w.mu.Lock()
	op := len(w.history)
	w.history = append(w.history, observed.Operation{Client: client, Call: w.stamp(), Return: observed.Never, Request: proto.Clone(r),
		Outcome: observed.Unknown, Member: 1, Incarnation: 1})
	w.mu.Unlock()
	var p calls.Pending[Req, Resp]
	reads := false
	p.Begin(w.admitter, w.driver, calls.Caller{}, u, r)
	for need := p.Next(); need.Kind != calls.Finished; need = p.Next() {
		var got calls.Result
		if got.Err = ctx.Err(); got.Err == nil && need.Kind != calls.Work {
			got = w.driver.Wait(ctx, need)
		}
		if errors.Is(got.Err, context.Canceled) {
			got.Err = calls.ErrClientGone
		}
		reads = reads || need.Kind == calls.Linearize
		p.Resume(got)
	}
	resp, o, err := p.Response()
	defer p.Release()
	w.mu.Lock()
	defer w.mu.Unlock()
	h := &w.history[op]
	h.Err, h.Index, h.Position = err, o.Applied.Index, o.Applied.Position
	if o.View != nil && err == nil {
		h.Index, _ = o.View.Applied()
	}
	switch {
	case err == nil:
		h.Outcome, h.Response, h.Return = observed.Succeeded, message(resp), w.stamp()
	case reads || o.Status.ID == 0 || h.Index != 0 || request.CertainlyNotApplied(err):
		h.Outcome, h.Return = observed.Rejected, w.stamp()
	}
	w.Note("is answered: %v %v", h.Response, err)
	return resp, err
}

func same[R proto.Message](r R) proto.Message { return r }

// act makes a drawn request.
func (w *whole) act(ctx context.Context, client, n int) {
	key := []byte{'a' + byte(w.Draw(3))}
	switch w.Draw(8) {
	case 0:
		_, _ = ask(w, ctx, client, &calls.DeleteRange, &pb.DeleteRangeRequest{Key: key}, same[*pb.DeleteRangeResponse])
	case 1:
		v := w.driver.View()
		r := &pb.CompactionRequest{Revision: v.Revision() - int64(w.Draw(2))}
		v.Release()
		_, _ = ask(w, ctx, client, &calls.Compact, r, same[*pb.CompactionResponse])
	case 2, 3, 4:
		_, _ = ask(w, ctx, client, &calls.Range, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Serializable: w.Draw(4) == 0}, func(a calls.RangeResponse) proto.Message { return a.Response() })
	default:
		_, _ = ask(w, ctx, client, &calls.Put, &pb.PutRequest{Key: key, Value: fmt.Appendf(nil, "%d.%d", client, n)}, same[*pb.PutResponse])
	}
}

// watcher is a client with some watches on one stream, and the stream's side of the API server.
type watcher struct {
	*whole
	id       int
	stream   *watch.Stream
	wake     chan struct{}         // capacity 1
	requests chan *pb.WatchRequest // closed when the client hangs up
	records  []*watches.Record
	byID     map[int64]*watches.Record
	pending  []*watches.Record // creations that are not answered yet
	asked    int64             // the revision at which a progress request was made that is to be answered and was not yet; 0: there is none
}

// Attach implements watch.Port. It notes the watches that may have missed something: a compaction came before they were attached.
func (c *watcher) Attach(i *watch.WatchedRange, from int64) {
	c.driver.Attach(i, from)
	records := c.records
	c.driver.Turn(func(m calls.Replica) {
		v := m.AcquireView()
		defer v.Release()
		if v.CompactRevision() > from {
			for _, r := range records {
				r.MissedUnknown = true
			}
		}
	})
}

// AcquireView and Detach implement watch.Port.
func (c *watcher) AcquireView() *statemachine.View { return c.driver.AcquireView() }
func (c *watcher) Detach(i *watch.WatchedRange)    { c.driver.Detach(i) }

// watch opens a stream. Its goroutine does what the API server's does.
func (w *whole) watch(id int) *watcher {
	c := &watcher{whole: w, id: id, wake: make(chan struct{}, 1), requests: make(chan *pb.WatchRequest), byID: map[int64]*watches.Record{}}
	later := func(fn func()) { w.driver.Turn(func(calls.Replica) { fn() }) }
	c.stream = watch.NewStream(c, watch.Options{ChunkBytes: 1 + w.Draw(400), Later: later, Wake: func() {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}})
	w.Serve(fmt.Sprint("stream ", id), c.serve)
	return c
}

// always is a channel that is ready at any time.
func always() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

func (c *watcher) serve() {
	defer c.stream.Close()
	for {
		out, more := c.stream.Step()
		for i := range out {
			c.told(out[i].Message(&pb.ResponseHeader{}))
		}
		var ready <-chan struct{}
		if more {
			ready = always()
		}
		select {
		case r, open := <-c.requests:
			if !open {
				return
			}
			c.handle(r)
			continue
		default:
		}
		select {
		case <-ready:
		case <-c.wake:
		case r, open := <-c.requests:
			if !open {
				return
			}
			c.handle(r)
		}
	}
}

func (c *watcher) handle(r *pb.WatchRequest) {
	switch {
	case r == nil:
		c.stream.NotifyProgress()
		return
	case r.GetProgressRequest() != nil:
		if c.stream.Watchers() > 0 {
			v := c.AcquireView()
			c.asked = v.Revision()
			v.Release()
		}
	case r.GetCreateRequest() != nil:
		c.mu.Lock()
		rec := &watches.Record{Client: c.id, Member: 1, Incarnation: 1, Request: proto.CloneOf(r.GetCreateRequest()), Call: c.stamp(), Live: true}
		c.whole.watches = append(c.whole.watches, rec)
		c.mu.Unlock()
		c.records, c.pending = append(c.records, rec), append(c.pending, rec)
	}
	c.stream.Handle(r)
}

// told notes a response.
func (c *watcher) told(r *pb.WatchResponse) {
	c.Note("is told: %v", observed.FormatMessage(r))
	c.mu.Lock()
	defer c.mu.Unlock()
	told := watches.Received{Stamp: c.stamp(), Response: r}
	if r.GetCreated() {
		c.byID[r.GetWatchId()], c.pending = c.pending[0], c.pending[1:]
	}
	if r.GetWatchId() == watch.EveryWatch {
		c.asked = 0
		for _, rec := range c.records {
			if len(rec.Responses) > 0 &&
				!rec.Responses[len(rec.Responses)-1].Response.GetCanceled() {
				rec.Responses = append(rec.Responses, told)
			}
		}
		return
	}
	if r.GetCanceled() {
		c.asked = 0 // it may have been the last one
	}
	rec := c.byID[r.GetWatchId()]
	rec.Responses = append(rec.Responses, told)
}

// ask has the client make some requests on its stream.
func (c *watcher) ask() {
	for range 2 + c.Draw(4) {
		var r *pb.WatchRequest
		switch c.Draw(4) {
		case 0, 1:
			create := &pb.WatchCreateRequest{Key: []byte{'a' + byte(c.Draw(3))}, ProgressNotify: c.Draw(2) == 0, StartRevision: int64(c.Draw(3))}
			if c.Draw(2) == 0 {
				create.Key, create.RangeEnd = []byte{0}, []byte{0}
			}
			r = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
		case 2:
			if got := c.driver.Wait(context.Background(), calls.Need{Kind: calls.Linearize}); got.Err == nil {
				got.View.Release()
			}
			r = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
		case 3: // its periodic notification is due
		}
		c.requests <- r
	}
}

// judge holds what clients were told to what happened. settled says that everything was done that clients had asked for.
func (w *whole) judge(settled bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	committed := observed.NewCommittedLog(w.log, func(index uint64) observed.Timestamp { return w.first[index-1] })
	broken := []*observed.Violation{requests.CheckWitness(w.log, w.history), requests.CheckRevisions(w.history), watches.Check(committed, w.watches)}
	if settled {
		broken = append(broken, watches.CheckCaughtUp(committed, w.watches, committed.Revision()))
	}
	for _, v := range broken {
		if v != nil {
			w.Errorf("%v", v)
		}
	}
}

// released checks that no view is in use any more: else a compaction could not remove what the view shows.
func (w *whole) released() {
	var revision int64
	for range 2 {
		a, err := w.driver.Propose(context.Background(), &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("last")}})
		if err != nil {
			w.Errorf("the last put: %v", err)
			return
		}
		revision = a.Response.(*pb.PutResponse).GetHeader().GetRevision()
	}
	if _, err := w.driver.Propose(context.Background(), &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision}}); err != nil {
		w.Errorf("the last compaction: %v", err)
	}
	time.Sleep(5 * time.Second)
	do := make(chan int64, 1)
	w.driver.Turn(func(calls.Replica) { do <- w.member.CompactedTo() })
	if to := <-do; to != revision {
		w.Errorf("a view is still in use: nothing above revision %d could be removed, and %d is compacted", to, revision)
	}
}

// clients has some clients at work, each in a goroutine of its own. It returns those who watch.
func (w *whole) clients() (all []*watcher) {
	for id := range 1 + w.Draw(2) {
		c := w.watch(id)
		all = append(all, c)
		w.Go(fmt.Sprint("watcher ", id), c.ask)
	}
	for client := range 2 {
		w.Go(fmt.Sprint("client ", client), func() {
			for n := range 4 {
				ctx, cancel := context.WithCancel(context.Background())
				if w.Draw(4) == 0 {
					w.Go("impatience", cancel)
				}
				w.act(ctx, client, n)
				cancel()
			}
		})
	}
	return all
}

// exploreMember explores a scenario of a real member.
func exploreMember(t *testing.T, n int, scenario func(w *whole)) {
	reader := rand.Reader
	t.Cleanup(func() { rand.Reader = reader })
	explore.Run(t, n, func(s *explore.Schedule) {
		rand.Reader = io.Reader(mathrand.NewChaCha8([32]byte{1})) // raft draws its election timeouts there
		scenario(open(s))
	})
}

// TestInterleave_Member has clients write, read, compact and watch. In the end everybody has been answered and told all, without a timer's help, and no view is in use.
func TestInterleave_Member(t *testing.T) {
	exploreMember(t, 3000, func(w *whole) {
		w.Timeless()
		w.Explore()
		all := w.clients()
		w.Wait()
		w.Rest()
		w.judge(true)
		for _, c := range all {
			if c.asked != 0 {
				w.Errorf("stream %d was asked for progress at revision %d, and does not answer", c.id, c.asked)
			}
		}
		w.Settle()
		for _, c := range all {
			close(c.requests)
		}
		w.released()
		if err := w.driver.Stop(context.Background()); err != nil {
			w.Errorf("stop: %v", err)
		}
	})
}

// TestInterleave_Stop has the member stop while its clients are at work. All are answered, and what they were told holds.
func TestInterleave_Stop(t *testing.T) {
	exploreMember(t, 2000, func(w *whole) {
		w.Explore()
		all := w.clients()
		for range w.Draw(20) {
			interleave.Point()
		}
		if err := w.driver.Stop(context.Background()); err != nil {
			w.Errorf("stop: %v", err)
		}
		w.Wait()
		w.Rest()
		for _, c := range all {
			close(c.requests)
		}
		w.judge(false)
	})
}
