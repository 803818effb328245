package load

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/watches"
)

const watchClients, watchesOfAClient = 4, 4

// watchers watch the journal: on one stream for a while, then on another, at any member, where
// they go on from what they were told.
type watchers struct {
	*Phase
	ending  context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	records  []*watches.Record
	standing int // streams that stay until the end
}

func startWatchers(p *Phase) *watchers {
	w := &watchers{Phase: p}
	w.ending, w.cancel = context.WithCancel(p.ctx)
	for number := range watchClients {
		c := p.newClient(p.App)
		w.running.Go(func() {
			defer c.hangUp()
			var before [watchesOfAClient]*watches.Record
			for ; w.ending.Err() == nil; sleep(w.ending, time.Duration(c.spread(1e7, 5e8))) {
				s := &watchStream{watchers: w, number: number, records: before}
				err := c.connect()
				if err == nil {
					err = s.live(c)
				}
				c.count(err)
				c.hangUp()
				before = s.records
			}
		})
	}
	return w
}

func (w *watchers) end() {
	w.cancel()
	w.running.Wait()
}

// watchStream is one stream. Its watch with the id n has the record n-1.
type watchStream struct {
	*watchers
	number  int
	stream  pb.Watch_WatchClient
	records [watchesOfAClient]*watches.Record
	created int // watches whose request has been answered
}

// live is the stream's life. Once the phase has stopped, a polite stream stays.
func (s *watchStream) live(c *client) (err error) {
	manners := s.Manners
	if s.stopping.Err() != nil {
		manners = Manners{}
	}
	ctx, _, undo := c.misbehave(s.ending, manners)
	defer undo()
	// To open it must not take for ever, at a member that stands still.
	slow := time.AfterFunc(Patience, c.conn.Close)
	s.stream, err = pb.NewWatchClient(c.conn).Watch(ctx)
	if slow.Stop(); err != nil {
		return err
	}
	s.create(c)
	broken := make(chan error, 1)
	go func() { broken <- s.receive() }()
	// The first client keeps its stream, so that a watch that hangs is noticed.
	until := time.Now().Add(time.Duration(c.spread(1e8, 3e9)))
	for s.stopping.Err() == nil && len(broken) == 0 && (s.number == 0 || time.Now().Before(until)) {
		s.act(c)
		sleep(s.stopping, 20*time.Millisecond)
	}
	if s.stopping.Err() != nil && !c.rude {
		s.stand(1)
		defer s.stand(-1)
	} else if len(broken) == 0 {
		undo()
		<-broken
		return nil
	}
	if err = <-broken; s.ending.Err() != nil {
		return nil
	}
	return err
}

func (s *watchStream) stand(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.standing += n
}

// create asks for watches that go on from those of the last stream, or for new ones.
func (s *watchStream) create(c *client) {
	stream := new(watches.Stream)
	for i, before := range s.records {
		r := &watches.Record{Client: s.number, Stream: stream, Live: true,
			Unsure: true} // whether the member was sent a snapshot
		if before != nil && !canceled(before) && !c.oneIn(10) {
			r.Resumes, r.Request = before, proto.CloneOf(before.Request)
			r.Request.StartRevision = before.Next()
		} else {
			r.Request = s.anyWatch(c)
		}
		r.Request.WatchId = int64(i + 1)
		r.Call = s.stamp()
		s.mu.Lock()
		if i == 0 {
			r.Incarnation = r.Call // a stream meets one life of one member
		} else {
			r.Incarnation = s.records[0].Incarnation
		}
		s.records[i], s.watchers.records = r, append(s.watchers.records, r)
		s.mu.Unlock()
		s.send(creating(r.Request))
	}
}

func canceled(r *watches.Record) bool {
	return len(r.Told) > 0 && r.Told[len(r.Told)-1].Response.Canceled
}

func (s *watchStream) anyWatch(c *client) *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{
		PrevKv:         c.oneIn(2),
		Fragment:       c.oneIn(2),
		ProgressNotify: c.oneIn(2),
	}
	r.Key, r.RangeEnd = s.journal.anySpan(c)
	switch head := s.journal.head.Load(); c.rand.IntN(3) {
	case 0:
		r.StartRevision = max(0, head-c.spread(1, 3000))
	case 1:
		r.StartRevision = head + c.rand.Int64N(20)
	}
	if c.oneIn(4) {
		filter := pick(c, pb.WatchCreateRequest_NOPUT, pb.WatchCreateRequest_NODELETE)
		r.Filters = append(r.Filters, filter)
	}
	return r
}

// send leaves it to receive to notice that the stream has ended.
func (s *watchStream) send(r *pb.WatchRequest) { _ = s.stream.Send(r) }

func (s *watchStream) act(c *client) {
	if c.oneIn(4) {
		s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
			ProgressRequest: &pb.WatchProgressRequest{}}})
	}
	if r := pick(c, s.records[:]...); c.oneIn(100) && s.number > 0 && r.CancelCall == 0 {
		s.mu.Lock()
		r.CancelCall, r.Live = s.stamp(), false
		s.mu.Unlock()
		s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
			CancelRequest: &pb.WatchCancelRequest{WatchId: r.Request.WatchId}}})
	}
}

// receive notes what comes until the stream ends.
func (s *watchStream) receive() error {
	for {
		m, err := s.stream.Recv()
		s.mu.Lock()
		if err == nil {
			s.note(watches.Told{Stamp: s.stamp(), Response: shorten(m)})
		}
		for _, r := range s.records {
			r.Live = r.Live && err == nil
		}
		s.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

func (s *watchStream) note(told watches.Told) {
	m := told.Response
	for i, r := range s.records {
		about := m.WatchId == r.Request.WatchId
		switch {
		case m.Created: // one that is refused has no id
			about = i == s.created
		case m.WatchId == -1:
			about = len(r.Told) > 0 && !canceled(r)
		case about:
			about = !r.Release(told)
		}
		if about {
			r.Told = append(r.Told, told)
			r.Unread = s.Detcd && strings.Contains(m.CancelReason, "the events of revision")
		}
	}
	if m.Created {
		s.created++
	}
}

// judge waits until all streams stand and have told of everything. Then it holds each watch that
// there was to the promises of package watches.
func (w *watchers) judge(log []linearizability.Applied) (events int, _ error) {
	head := w.journal.head.Load()
	// Of other keys' revisions nothing is known, nor when anything has happened.
	log = append(slices.Clip(log), linearizability.Applied{After: math.MaxInt64})
	for _, revision := range w.compactions {
		log = append(log, linearizability.Applied{
			Request: &pb.InternalRaftRequest{
				Compaction: &pb.CompactionRequest{Revision: revision},
			}})
	}
	truth := linearizability.NewTruth(log, func(uint64) (m linearizability.Moment) { return m })
	lags := Eventually(w.ctx, "all watches have told of everything", func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.standing < watchClients {
			return fmt.Errorf("%d of %d streams stand", w.standing, watchClients)
		}
		over := func(r *watches.Record) bool { return !r.Live }
		live := slices.DeleteFunc(slices.Clone(w.records), over)
		if v := watches.CheckCaughtUp(truth, live, head); v != nil {
			return v
		}
		return nil
	})
	w.end()
	for _, r := range w.records {
		if !w.Detcd {
			forgoPrevKV(r)
		}
		for _, told := range r.Told {
			events += len(told.Response.Events)
		}
	}
	if v := watches.Check(truth, w.records); v != nil {
		return events, v
	}
	return events, lags
}

// forgoPrevKV makes a watch one that has not asked for prev_kv, if a response came without any.
// etcd begins to read events for a watch before it notes that prev_kv was asked for.
func forgoPrevKV(r *watches.Record) {
	needs := func(e *mvccpb.Event) bool { return e.Kv.Version != 1 }
	has := func(e *mvccpb.Event) bool { return e.PrevKv != nil }
	bare := func(told watches.Told) bool {
		events := told.Response.Events
		return slices.ContainsFunc(events, needs) && !slices.ContainsFunc(events, has)
	}
	if !r.Request.PrevKv || !slices.ContainsFunc(r.Told, bare) {
		return
	}
	r.Request.PrevKv = false
	for _, told := range r.Told {
		for _, e := range told.Response.Events {
			e.PrevKv = nil
		}
	}
}
